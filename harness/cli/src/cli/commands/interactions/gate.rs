//! Turns a search into a CI check: `--against`, `--fail-on` and `--junit`.

use clap::ValueEnum;
use harness_explore::interactions::{Earlier, Interactions, Status};
use harness_report::interactions as render;
use harness_report::terminal::counted;

use super::args::InteractionsArgs;
use crate::cli::commands::junit::{self, Case, xml};
use crate::cli::error::CliError;
use crate::cli::output;

const SUITE: &str = "anatomy interactions";

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Any,
    New,
}

impl FailOn {
    /// Returns why a result fails the check, if it does.
    pub fn failure(self, found: &Interactions) -> Option<String> {
        match found.statuses().filter(|it| self.rejects(*it)).count() {
            0 if self == FailOn::New => None,
            0 => found.inconclusive().map(|why| format!("a run is inconclusive: {why}")),
            count => Some(format!("--fail-on rejects {}", counted(count, "finding"))),
        }
    }

    /// Whether a finding fails the check. One that was not compared has no status.
    fn rejects(self, status: Option<Status>) -> bool {
        match status {
            Some(Status::New) => true,
            None | Some(Status::StillFailing | Status::Inconclusive) => self == FailOn::Any,
            Some(Status::Fixed | Status::Blocked | Status::CannotRun) => false,
        }
    }
}

/// Reads the result that `--against` names, for a search of `scenario`.
pub fn earlier(args: &InteractionsArgs, scenario: &str) -> Result<Option<Earlier>, CliError> {
    let Some(path) = &args.against else { return Ok(None) };
    let invalid = |why: String| CliError::Usage(format!("--against {}: {why}", path.display()));
    let text = harness_scenario::read_text(path).map_err(|it| invalid(it.to_string()))?;
    let earlier = Earlier::parse(&text).map_err(invalid)?;
    if args.fail_on == Some(FailOn::New) && !earlier.has_scenario() {
        let why = "this result embeds no manifests, which --fail-on new needs; repeat that search";
        return Err(invalid(why.to_owned()));
    }
    // The file may only have been renamed, so this is not an error.
    if let Some(other) = earlier.scenario.as_ref().filter(|it| *it != scenario) {
        let text =
            format!("--against {}: this result is for `{other}`, not `{scenario}`", path.display());
        output::print_labelled("warning", &text);
    }
    Ok(Some(earlier))
}

/// Returns one test case for the search and one for each finding. Tolerated findings are skipped.
pub fn junit(found: &Interactions, fail_on: FailOn, seconds: f64) -> String {
    let name = |title: &str| format!("{}: {title}", found.scenario);
    let page = anstream::adapter::strip_str(&render::terminal(found)).to_string();
    let mut cases = vec![Case(name("search"), "system-out", String::new(), page)];
    for it in &found.weaknesses {
        cases.push(case(name(&it.case.title), it.status, fail_on, render::plain(it)));
    }
    for it in found.earlier_only() {
        cases.push(case(name(&it.case.title), Some(it.status), fail_on, render::recheck(it)));
    }
    if let Some(why) = found.inconclusive() {
        cases.push(case(name("screening"), Some(Status::Inconclusive), fail_on, why.clone()));
    }
    junit::suite(SUITE, &cases, seconds)
}

fn case(name: String, status: Option<Status>, fail_on: FailOn, text: String) -> Case {
    if status == Some(Status::Fixed) {
        return Case(name, "system-out", String::new(), text);
    }
    let element = if fail_on.rejects(status) { "failure" } else { "skipped" };
    let label = status.map_or("failing", render::status);
    let summary = xml(text.lines().next().unwrap_or_default());
    Case(name, element, format!(r#" message="{label}: {summary}""#), text)
}

/// Returns the JUnit file that stands in until the search completes, so that CI never shows a stale pass.
pub fn unfinished_junit(scenario: &str) -> String {
    let text = "the search did not complete; see its output".to_owned();
    let case = Case(format!("{scenario}: search"), "error", format!(r#" message="{text}""#), text);
    junit::suite(SUITE, &[case], 0.0)
}
