//! `anatomy export`: writes a run in another tool's format.

pub mod args;

use std::path::Path;

use crate::cli::engine::Runner;
use crate::cli::error::CliError;
use crate::cli::{analysis, recorded_run, request};
use args::ExportCommand::{Ctk, CtkExperiment, Trace};
use args::{ExportArgs, ExportCommand};
use harness_report::export::{self, Run};
use harness_scenario::mark;

/// Runs a scenario and writes it in the format of another tool.
pub fn export(command: &ExportCommand, runner: Runner) -> Result<u8, CliError> {
    let (Trace(args) | Ctk(args) | CtkExperiment(args)) = command;
    let format = Format::of(command, args)?;
    let scenario = request::scenario(&args.scenario)?;
    recorded_run::check_writable("--out", &args.out)?;
    args.json.check_summary()?;
    let run = recorded_run::record(scenario, &args.options, args.seed, runner)?;
    let shown = Run { scenario: &run.scenario, outcome: &run.outcome, events: &run.events };
    let bytes = match format {
        Format::Perfetto => export::perfetto(&shown),
        Format::Chrome => {
            serde_json::to_vec(&mark::json(&export::chrome(&shown))).expect("all keys are strings")
        }
        Format::Journal => analysis::json(&mark::json(&export::journal(&shown)))?.into_bytes(),
        Format::Experiment => {
            analysis::json(&mark::json(&export::experiment(&shown)))?.into_bytes()
        }
    };
    let file = recorded_run::write("--out", &args.out, &bytes);
    recorded_run::print_summary(&run, file.as_slice(), &args.json)?;
    Ok(u8::from(!run.outcome.has_passed()))
}

enum Format {
    Perfetto,
    Chrome,
    Journal,
    Experiment,
}

impl Format {
    fn of(command: &ExportCommand, args: &ExportArgs) -> Result<Self, CliError> {
        let extension = args.out.extension().unwrap_or_default().to_ascii_lowercase();
        match (command, extension.to_str()) {
            (Trace(_), Some("pftrace")) => Ok(Format::Perfetto),
            (Trace(_), Some("json")) => Ok(Format::Chrome),
            (Ctk(_), Some("json")) => Ok(Format::Journal),
            (CtkExperiment(_), Some("json")) => Ok(Format::Experiment),
            (Trace(_), _) => Err(wrong_extension(&args.out, ".pftrace or .json")),
            (Ctk(_) | CtkExperiment(_), _) => Err(wrong_extension(&args.out, ".json")),
        }
    }
}

fn wrong_extension(path: &Path, allowed: &str) -> CliError {
    CliError::Usage(format!("--out {}: the name must end in {allowed}", path.display()))
}
