//! Turns a search into a CI check: `--against`, `--fail-on` and `--junit`.

use std::path::Path;

use clap::ValueEnum;
use harness_explore::interactions::{Earlier, Interactions, Stage, Status};
use harness_report::interactions as render;
use harness_report::terminal::counted;
use harness_scenario::{Source, mark};

use super::args::InteractionsArgs;
use crate::cli::commands::junit::{self, Case};
use crate::cli::error::CliError;
use crate::cli::output;

pub const SUITE: &str = "anatomy interactions";

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Any,
    Worse,
}

/// Returns why a search fails `--fail-on any`, if it does.
pub fn failure(found: &Interactions) -> Option<String> {
    match found.statuses().filter(|status| is_rejected(*status)).count() {
        0 if found.restart_hazard.is_some() => {
            Some("the application would not come back after a restart".to_owned())
        }
        0 => found.inconclusive().map(|why| format!("a run is inconclusive: {why}")),
        count => Some(format!("--fail-on rejects {}", counted(count, "finding"))),
    }
}

/// Whether a finding fails the check. One that was not compared has no status.
fn is_rejected(status: Option<Status>) -> bool {
    match status {
        None | Some(Status::New | Status::StillFailing | Status::Inconclusive) => true,
        Some(Status::Fixed | Status::Blocked | Status::CannotRun) => false,
    }
}

/// Reads what `--against` names. `source` is the scenario file of `stage`.
pub fn earlier(
    args: &InteractionsArgs,
    source: &Source,
    stage: &Stage,
) -> Result<Option<Earlier>, CliError> {
    let Some(path) = &args.against else { return Ok(None) };
    let invalid = |why: String| CliError::Usage(format!("--against {}: {why}", path.display()));
    let earlier = read_earlier(path, &args.set, source, stage).map_err(invalid)?;
    if args.fail_on == Some(FailOn::Worse) && !earlier.has_scenario() {
        let why = "this result embeds no manifests, which `--fail-on worse` needs; pass the earlier \
                   manifests instead";
        return Err(invalid(why.to_owned()));
    }
    let scenario = &source.name;
    // The file may only have been renamed, so this is not an error.
    if let Some(other) = earlier.scenario.as_ref().filter(|it| *it != scenario) {
        let text =
            format!("--against {}: this result is for `{other}`, not `{scenario}`", path.display());
        output::print_labelled("warning", &text);
    }
    Ok(Some(earlier))
}

pub fn is_valid_with_earlier_manifests(args: &InteractionsArgs, source: &Source) -> bool {
    let path = args.against.as_ref().and_then(|path| std::path::absolute(path).ok());
    path.is_some_and(|path| {
        harness_explore::interactions::is_valid_with(&path.to_string_lossy(), source)
    })
}

/// Reads a result, a scenario or manifests. Their content tells them apart, because a pipe has no name.
fn read_earlier(
    path: &Path,
    set: &[String],
    source: &Source,
    stage: &Stage,
) -> Result<Earlier, String> {
    let absolute = std::path::absolute(path).map_err(|error| error.to_string())?;
    if path.is_dir() {
        return Earlier::of_manifests(&absolute.to_string_lossy(), source, stage);
    }
    let text = harness_scenario::read_text(path).map_err(|error| error.to_string())?;
    let has_extension =
        |wanted: &str| path.extension().is_some_and(|own| own.eq_ignore_ascii_case(wanted));
    let not_a_result = match Earlier::parse(&text) {
        Ok(earlier) => return Ok(earlier),
        Err(why) => why,
    };
    if has_extension("toml") {
        let file = path.to_string_lossy().into_owned();
        return Earlier::of_scenario(&Source { file, text, ..source.clone() }, set);
    }
    let has_objects =
        apimachinery::manifest::objects(&text).is_ok_and(|objects| !objects.is_empty());
    if !(has_objects || has_extension("yaml") || has_extension("yml")) {
        return Err(format!("{not_a_result}; nor is it a manifest or a .toml scenario"));
    }
    let replaced = Earlier::replaced_paths(source);
    if replaced.len() > 1 {
        let warning = format!(
            "--against {} replaces all of {}; if it lacks any of them, pass the earlier scenario file instead",
            path.display(),
            replaced.join(", ")
        );
        output::print_labelled("warning", &warning);
    }
    let given = if path.is_file() { absolute.to_string_lossy().into_owned() } else { text + "\n" };
    Earlier::of_manifests(&given, source, stage)
}

/// Returns one test case for the search and one for each finding. Tolerated findings are skipped.
pub fn junit(found: &Interactions, seconds: f64) -> String {
    let name = |title: &str| format!("{}: {title}", found.scenario);
    let page = anstream::adapter::strip_str(&render::terminal(found)).to_string();
    let mut cases = vec![Case::passed(&name("search"), &page)];
    for it in &found.weaknesses {
        cases.push(case(&name(&it.case.title), it.status, &render::plain(it)));
    }
    for it in found.earlier_only() {
        cases.push(case(&name(&it.case.title), Some(it.status), &render::recheck(it)));
    }
    cases.extend(found.restart_hazard.iter().map(|why| case(&name("restart"), None, why)));
    if let Some(why) = found.inconclusive() {
        cases.push(case(&name("screening"), Some(Status::Inconclusive), why));
    }
    junit::suite(SUITE, cases, seconds)
}

fn case(name: &str, status: Option<Status>, text: &str) -> Case {
    let label = status.map_or("failing", render::status);
    let message = format!("{label}: {}", text.lines().next().unwrap_or_default());
    match status {
        Some(Status::Fixed) => Case::passed(name, text),
        _ if is_rejected(status) => Case::failed(name, &message, text),
        _ => Case::skipped(name, &message, text),
    }
}

/// Replaces the reports of an earlier check with the reason why this one has no result, so that CI never shows
/// a stale pass. The final result also creates them.
pub fn invalidate_reports(args: &InteractionsArgs, reason: &str, is_final: bool) {
    // A pipe must get only one document.
    let is_file = |path: &&Path| {
        (path.is_file()
            || (is_final
                && !path.exists()
                && path.parent().is_some_and(|it| it.is_empty() || it.is_dir())))
            && !path.is_symlink()
    };
    if let Some(path) = args.junit.as_deref().filter(is_file) {
        let case = Case::error(
            &format!("{}: search", args.scenario),
            "the check did not complete",
            reason,
        );
        output::save("--junit", path, junit::suite(SUITE, vec![case], 0.0).as_bytes());
    }
    if let Some(path) = args.markdown.as_deref().filter(is_file) {
        let page = mark::markdown(&render::comparison::unfinished(reason));
        output::save("--markdown", path, page.as_bytes());
    }
}
