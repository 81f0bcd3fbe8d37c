//! The result of `anatomy test` as JUnit XML: a case for each finding.
//!
//! CI systems keep only the first of several cases with one name, so a name has the test, its shard and the finding.

use std::path::Path;

use harness_scenario::escape;

use super::settings::STANDARD_STREAM;
use super::verdict::{Finding, Verdict};

/// The number of bytes at each end of a text that a case keeps. GitLab reads no file above 30 MB.
const TEXT_END_MAX: usize = 64 << 10;
const SUITE: &str = r#"<testsuite name="anatomy test""#;

/// A case: its name, its element, the attributes of that, and its text.
struct Case(String, &'static str, String, String);

/// Returns the result of the test with this name.
pub fn of(verdict: &Verdict, name: &str, seconds: f64) -> String {
    let case = |finding: &Finding| {
        let (check, title) = (xml(&finding.check), xml(&finding.title));
        let (element, attributes) = match &finding.reason {
            Some(reason) => ("skipped", format!(r#" message="accepted: {}""#, xml(reason))),
            None if finding.is_wrong_use() => {
                ("error", format!(r#" type="{check}" message="{title}""#))
            }
            None => ("failure", format!(r#" type="{check}" message="{title}""#)),
        };
        let warnings = verdict.result.warnings.iter().map(|it| format!("warning: {it}\n"));
        let text = warnings.collect::<String>() + &finding.report;
        Case(format!("{name}: {}", finding.headline), element, attributes, text)
    };
    let mut cases: Vec<_> = verdict.findings.iter().chain(&verdict.accepted).map(case).collect();
    if let Some(signal) = &verdict.interrupted {
        let attributes =
            format!(r#" type="interrupted" message="{signal} has interrupted the test""#);
        cases.insert(0, Case(name.to_owned(), "error", attributes, verdict.text.clone()));
    } else if verdict.findings.is_empty() {
        cases.insert(0, Case(name.to_owned(), "system-out", String::new(), verdict.text.clone()));
    }
    suite(&cases, seconds)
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
            && std::fs::read_to_string(path).is_ok_and(|text| text.contains(SUITE))
    };
    if let Some(path) = paths.next_back().filter(is_result) {
        let attributes =
            format!(r#" type="usage" message="{}""#, xml(error.lines().next().unwrap_or_default()));
        let case = Case(words.join(" "), "error", attributes, error.to_owned());
        // The message and the exit status say that the test has failed.
        let _ = super::earlier_result::replace(Path::new(path), &suite(&[case], 0.0));
    }
}

fn suite(cases: &[Case], seconds: f64) -> String {
    let [failures, errors, skipped] = ["failure", "error", "skipped"]
        .map(|element| cases.iter().filter(|it| it.1 == element).count());
    let totals = format!(r#"tests="{}" failures="{failures}" errors="{errors}""#, cases.len());
    let time = seconds / cases.len() as f64;
    let cases = cases.iter().map(|Case(name, element, attributes, text)| {
        let (name, text) = (xml(name), xml(&ends(text)));
        format!(
            r#"    <testcase classname="anatomy" name="{name}" time="{time:.3}">
      <{element}{attributes}>{text}</{element}>
    </testcase>
"#
        )
    });
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites {totals} time="{seconds:.3}">
  {SUITE} {totals} skipped="{skipped}" time="{seconds:.3}">
{}  </testsuite>
</testsuites>
"#,
        cases.collect::<String>()
    )
}

/// Leaves out the middle of a long text.
fn ends(text: &str) -> String {
    let head = (TEXT_END_MAX..text.len()).find(|it| text.is_char_boundary(*it));
    let tail =
        (text.len().saturating_sub(TEXT_END_MAX)..text.len()).find(|it| text.is_char_boundary(*it));
    match head.zip(tail).filter(|(head, tail)| head < tail) {
        Some((head, tail)) => {
            format!("{}\n… {} more bytes\n{}", &text[..head], tail - head, &text[tail..])
        }
        None => text.to_owned(),
    }
}

fn xml(text: &str) -> String {
    let text: String =
        text.chars().map(|c| if c == '\n' { c } else { escape::visible(c) }).collect();
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[test]
fn long_log_keeps_its_ends() {
    let text = ends(&format!("first{}last", "é".repeat(1 << 20)));
    assert!(text.len() < 3 * TEXT_END_MAX && text.starts_with("first") && text.ends_with("last"));
    assert_eq!(ends("short"), "short");
}
