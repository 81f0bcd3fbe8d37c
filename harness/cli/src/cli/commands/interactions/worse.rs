//! Publishes the result of `--fail-on worse`.

use harness_explore::formats::INTERACTIONS;
use harness_explore::interactions::comparison::{Comparison, Verdict};
use harness_explore::interactions::{Options, SearchError};
use harness_explore::saved_scenario;
use harness_report::interactions::comparison as render;
use harness_scenario::{escape, mark};

use super::args::InteractionsArgs;
use super::gate::SUITE;
use crate::cli::commands::junit::{self, Case};
use crate::cli::error::CliError;
use crate::cli::{analysis, output, request};

pub fn error(error: SearchError) -> CliError {
    match error {
        SearchError::Unhealthy(why) => CliError::Usage(format!(
            "nothing was compared, because the earlier manifests are unhealthy in this scenario: {why}"
        )),
        SearchError::Invalid(why) => CliError::Usage(why),
        SearchError::Failed(why) => CliError::Failed(why),
    }
}

/// Writes the reports, prints the comparison, and returns the exit status.
pub fn publish(
    args: &InteractionsArgs,
    options: &Options,
    mut comparison: Comparison,
    seconds: f64,
) -> Result<u8, CliError> {
    output::defer(save_worst_runs(options, &mut comparison));
    if let Some(path) = &args.junit {
        output::save("--junit", path, junit(&comparison, seconds).as_bytes());
    }
    if let Some(path) = &args.markdown {
        output::save("--markdown", path, mark::markdown(&render::markdown(&comparison)).as_bytes());
    }
    let json = analysis::json(&INTERACTIONS.stamp(&comparison))?;
    args.analysis.json.print(&json, || render::terminal(&comparison));
    if comparison.broken.is_none() && comparison.with(Verdict::Worse).next().is_none() {
        return Ok(0);
    }
    output::print_labelled("check failed", &render::headline(&comparison));
    Ok(1)
}

/// Saves a scenario for each regression, and notes the command that runs it.
fn save_worst_runs(options: &Options, comparison: &mut Comparison) -> Result<(), CliError> {
    for contrast in comparison.workloads.iter_mut().flat_map(|workload| &mut workload.experiments) {
        let Some(run) = &contrast.worst_run else { continue };
        let usual = options.path(&run.source);
        let file = saved_scenario::save(&usual, &run.source.text)
            .map_err(|error| request::unwritable("--cache", &usual, &error))?;
        let file = escape::shell(&file.to_string_lossy());
        contrast.replay = Some(format!("anatomy run {file} {}", run.arguments));
    }
    Ok(())
}

/// Returns one test case for the whole comparison, and one for each workload. Unchecked ones are skipped.
fn junit(comparison: &Comparison, seconds: f64) -> String {
    let mut page = anstream::adapter::strip_str(&render::terminal(comparison)).to_string();
    for warning in &comparison.warnings {
        page += &format!("\nwarning: {warning}\n");
    }
    let name = format!("{}: comparison", comparison.scenario);
    let mut cases = vec![match comparison.broken {
        Some(_) => Case::failed(&name, &render::headline(comparison), &page),
        None => Case::passed(&name, &page),
    }];
    for workload in &comparison.workloads {
        let name = format!("{}: workload {}", comparison.scenario, workload.name);
        let text = render::plain(workload);
        let first_line = text.lines().next().unwrap_or_default();
        cases.push(match workload.verdict {
            Verdict::Worse => Case::failed(&name, first_line, &text),
            Verdict::Ok => Case::passed(&name, &text),
            _ => Case::skipped(&name, &render::verdict(workload), &text),
        });
    }
    junit::suite(SUITE, cases, seconds)
}
