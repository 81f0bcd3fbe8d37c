//! `anatomy export`.

use std::path::Path;

use super::args::{ExportArgs, ExportCommand};
use super::error::CliError;
use super::recorded_run;
use harness_report::export::{self, Run};
use harness_scenario::Runner;

/// Runs a scenario and writes it in the format of another tool.
pub fn export(command: &ExportCommand, runner: Runner) -> Result<u8, CliError> {
    let (ExportCommand::Trace(args) | ExportCommand::Ctk(args)) = command;
    let format = Format::of(command, args)?;
    recorded_run::check_writable("--out", &args.out)?;
    let run = recorded_run::record(&args.scenario, &args.options, args.seed, runner)?;
    let shown = Run { scenario: &run.scenario, outcome: &run.outcome, events: &run.events };
    let bytes = match format {
        Format::Perfetto => export::perfetto(&shown),
        Format::Chrome => export::chrome(&shown).to_string().into_bytes(),
        Format::Journal => format!("{:#}\n", export::journal(&shown)).into_bytes(),
    };
    recorded_run::write("--out", &args.out, &bytes)?;
    if args.json {
        recorded_run::print_summary(&run, &[&args.out])?;
    }
    Ok(u8::from(!run.outcome.violations.is_empty()))
}

enum Format {
    Perfetto,
    Chrome,
    Journal,
}

impl Format {
    fn of(command: &ExportCommand, args: &ExportArgs) -> Result<Self, CliError> {
        let extension = args.out.extension().and_then(|extension| extension.to_str());
        match (command, extension) {
            (ExportCommand::Trace(_), Some("pftrace")) => Ok(Format::Perfetto),
            (ExportCommand::Trace(_), Some("json")) => Ok(Format::Chrome),
            (ExportCommand::Ctk(_), Some("json")) => Ok(Format::Journal),
            (ExportCommand::Trace(_), _) => Err(wrong_extension(&args.out, ".pftrace or .json")),
            (ExportCommand::Ctk(_), _) => Err(wrong_extension(&args.out, ".json")),
        }
    }
}

fn wrong_extension(path: &Path, allowed: &str) -> CliError {
    CliError::Usage(format!("--out {}: the name must end in {allowed}", path.display()))
}
