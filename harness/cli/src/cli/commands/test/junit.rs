//! The result of `anatomy test` as JUnit XML: a case for each finding.
//!
//! CI systems keep only the first of several cases with one name, so a name has the test, its shard and the finding.

use anatomy::sim::command::Secrets;

use super::verdict::{Finding, Verdict};
use crate::cli::commands::junit::{Case, opening_tag, suite};
use crate::cli::commands::search;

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

/// Returns the result of a command line that has ended with this error.
pub fn of_error(words: &[String], error: &str) -> String {
    let mut secrets = Secrets::default();
    secrets.learn_command(words);
    let (words, error) = (secrets.mask_command(words), &secrets.mask(error));
    let message = error.lines().next().unwrap_or_default();
    let name = format!("anatomy {}", words[1]);
    suite(&name, vec![Case::error(&words.join(" "), message, error).of_type("usage")], 0.0)
}

/// Returns whether a marked file is such a result, or one of `anatomy search`.
pub fn is_result(text: &str) -> bool {
    [SUITE, search::results::SUITE].iter().any(|name| text.contains(&opening_tag(name)))
}
