//! The result of `anatomy test` as JUnit XML: a case for each finding.
//!
//! CI systems keep only the first of several cases with one name, so a name has the test, its shard and the finding.

use std::path::Path;

use harness_scenario::mark;

use super::settings::STANDARD_STREAM;
use super::verdict::{Finding, Verdict};
use crate::cli::commands::junit::{Case, opening_tag, suite};

const SUITE: &str = "anatomy test";

/// Returns the result of the test with this name.
pub fn of(verdict: &Verdict, name: &str, seconds: f64) -> String {
    let case = |finding: &Finding| {
        let warnings = verdict.result.warnings.iter().map(|it| format!("warning: {it}\n"));
        let text = warnings.collect::<String>() + &finding.report;
        let name = format!("{name}: {}", finding.headline);
        match &finding.reason {
            Some(reason) => Case::skipped(&name, &format!("accepted: {reason}"), &text),
            None if finding.is_wrong_use() => {
                Case::error(&name, &finding.title, &text).of_type(&finding.check)
            }
            None => Case::failed(&name, &finding.title, &text).of_type(&finding.check),
        }
    };
    let mut cases: Vec<_> = verdict.findings.iter().chain(&verdict.accepted).map(case).collect();
    if let Some(signal) = &verdict.interrupted {
        let message = format!("{signal} has interrupted the test");
        cases.insert(0, Case::error(name, &message, &verdict.text).of_type("interrupted"));
    } else if verdict.findings.is_empty() {
        cases.insert(0, Case::passed(name, &verdict.text));
    }
    suite(SUITE, cases, seconds)
}

/// Replaces the result of an earlier test by this error, if the command line names its file.
pub fn replace_earlier(words: &[String], error: &str) {
    let options = Vec::from_iter(words.iter().skip(1).take_while(|it| *it != "--"));
    let mut paths = options.iter().enumerate().filter_map(|(index, word)| match word.as_str() {
        "--junit" => options.get(index + 1).map(|it| it.as_str()),
        word => word.strip_prefix("--junit="),
    });
    let is_result = |path: &&str| {
        *path != STANDARD_STREAM
            && Path::new(path).is_file()
            && std::fs::read_to_string(path).is_ok_and(|text| {
                mark::is_in(text.as_bytes()) && text.contains(&opening_tag(SUITE))
            })
    };
    if let Some(path) = paths.next_back().filter(is_result) {
        let message = error.lines().next().unwrap_or_default();
        let case = Case::error(&words.join(" "), message, error).of_type("usage");
        // The message and the exit status say that the test has failed.
        let _ = super::earlier_result::replace(Path::new(path), &suite(SUITE, vec![case], 0.0));
    }
}
