//! Publishes the result of `--fail-on worse`.

use std::path::Path;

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
    comparison: Comparison,
    seconds: f64,
) -> Result<u8, CliError> {
    if let Some(path) = &args.junit {
        output::save("--junit", path, junit(&comparison, seconds).as_bytes());
    }
    if let Some(path) = &args.markdown {
        output::save("--markdown", path, mark::markdown(&render::markdown(&comparison)).as_bytes());
    }
    let json = analysis::json(&INTERACTIONS.stamp(&comparison))?;
    // Loading the scenario has printed the other warnings.
    for warning in &comparison.unused_acceptances {
        output::print_labelled("warning", &escape::terminal(warning));
    }
    args.analysis.json.print(&json, || render::terminal(&comparison));
    if !comparison.fails() {
        return Ok(0);
    }
    output::print_labelled("check failed", &render::headline(&comparison));
    Ok(1)
}

/// Saves a scenario for each regression, and notes the command that runs it.
pub fn save_worst_runs(
    options: &Options,
    directory: &Path,
    comparison: &mut Comparison,
) -> Result<(), CliError> {
    let experiments =
        comparison.workloads.iter_mut().flat_map(|workload| &mut workload.experiments);
    for contrast in comparison.deploy.iter_mut().chain(experiments) {
        let Some(run) = &contrast.worst_run else { continue };
        // A deploy also embeds the earlier manifests, which can have a Secret that the current ones lack.
        analysis::protect_secrets(directory, &run.scenario)?;
        let usual = options.path(&run.source);
        let file = saved_scenario::save(&usual, &run.source.text)
            .map_err(|error| request::unwritable("--cache", &usual, &error))?;
        let file = escape::shell(&file.to_string_lossy());
        contrast.replay = Some(format!("anatomy run {file} {}", run.arguments));
    }
    Ok(())
}

/// Returns one test case for the whole comparison, the deploy, each workload and the other objects. What
/// was not fully tested is skipped.
fn junit(comparison: &Comparison, seconds: f64) -> String {
    let mut page = anstream::adapter::strip_str(&render::terminal(comparison)).to_string();
    for warning in comparison.warnings.iter().chain(&comparison.unused_acceptances) {
        page += &format!("\nwarning: {warning}\n");
    }
    let name = format!("{}: comparison", comparison.scenario);
    let mut cases = vec![match comparison.broken.as_ref().or(comparison.restart_hazard.as_ref()) {
        Some(_) => Case::failed(&name, &render::headline(comparison), &page),
        None => Case::passed(&name, &page),
    }];
    if let Some(deploy) = &comparison.deploy {
        let name = format!("{}: deploy", comparison.scenario);
        let text = render::plain_deploy(deploy);
        let first_line = text.lines().next().unwrap_or_default();
        cases.push(if deploy.is_worse {
            Case::failed(&name, first_line, &text)
        } else if deploy.accepted.is_some() || deploy.is_unmeasured() {
            Case::skipped(&name, first_line, &text)
        } else {
            Case::passed(&name, &text)
        });
    }
    // Broken manifests leave no result for any workload.
    for workload in comparison.workloads.iter().filter(|_| comparison.broken.is_none()) {
        let name = format!("{}: workload {}", comparison.scenario, workload.name);
        let text = render::plain_workload(workload);
        let first_line = text.lines().next().unwrap_or_default();
        cases.push(match workload.verdict {
            Verdict::Worse => Case::failed(&name, first_line, &text),
            Verdict::Ok => Case::passed(&name, &text),
            _ => Case::skipped(&name, &render::verdict(workload), &text),
        });
    }
    if comparison.other_changes.iter().any(|change| change.untested.is_some()) {
        let name = format!("{}: other objects", comparison.scenario);
        cases.push(Case::skipped(&name, "not tested", &render::plain_other_changes(comparison)));
    }
    junit::suite(SUITE, cases, seconds)
}
