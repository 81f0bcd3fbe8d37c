//! The whole result of a test.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::time::Duration;

use serde_json::Value;

use super::coverage::{Coverage, describe_gaps};
use super::failure::Failure;
use crate::search::record::violation::HOST;
use crate::text::counted;

/// The result of [`OperatorTest::findings`](crate::OperatorTest::findings). Displays as the report that
/// [`OperatorTest::test`](crate::OperatorTest::test) prints.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Findings {
    /// The findings that fail the test, ordered by strength of evidence and then by first occurrence.
    pub new: Vec<Failure>,
    /// The accepted findings that occurred.
    pub accepted: Vec<Failure>,
    /// The accepted findings that no longer occur, each described by its differences.
    pub gone: Vec<String>,
    /// What was tested. `None` after a replay, or if a baseline run failed.
    pub coverage: Option<Coverage>,
    /// The timeline of a replay that had no new finding.
    pub timeline: Option<String>,
    /// Signs that the program does not work even in the baseline.
    pub warnings: Vec<String>,
    /// Notes about accepted findings, the cache and the budget.
    pub notes: Vec<String>,
    /// The objects that the run wrote, by key. Requires [`OperatorTest::show_state`](crate::OperatorTest::show_state).
    pub state: Option<BTreeMap<String, Value>>,
    /// Whether the test has left out schedules because of a finding.
    pub(crate) has_stopped: bool,
    pub(crate) took: Option<Duration>,
}

impl From<Failure> for Findings {
    fn from(mut failure: Failure) -> Self {
        let (state, warnings) = (failure.0.state.take(), failure.0.doubts.clone());
        Findings { new: vec![failure], state, warnings, ..Findings::default() }
    }
}

impl Findings {
    /// Returns the first new finding, or else the coverage.
    pub(crate) fn into_result(self) -> Result<Coverage, Failure> {
        let first = self.new.into_iter().next();
        first.map_or_else(|| Ok(self.coverage.expect("a search without a finding has one")), Err)
    }

    /// Returns the text. `report` appends the report of a finding to it, and `option` words a setting such as `keep-going`.
    #[doc(hidden)]
    pub fn describe(
        &self,
        mut report: impl FnMut(&Failure, &mut String),
        option: impl Fn(&str) -> String,
        is_verbose: bool,
    ) -> String {
        let (errors, new): (Vec<_>, Vec<_>) = self.new.iter().partition(|it| it.is_test_error());
        let mut text = self.state.iter().map(|it| describe_state(it) + "\n").collect::<String>();
        text.extend(self.warnings.iter().map(|it| format!("warning: {it}\n")));
        if !self.warnings.is_empty() {
            let _ = writeln!(text, "{} prints the end state\n", option("show-state"));
        }
        for (number, failure) in (1..).zip(&new) {
            if new.len() > 1 {
                let _ = writeln!(text, "── finding {number} of {} ──", new.len());
            }
            report(failure, &mut text);
            text.push('\n');
        }
        text.extend(self.timeline.clone());
        if self.new.is_empty() && !self.accepted.is_empty() {
            let _ =
                writeln!(text, "passed, with {}", counted(self.accepted.len(), "accepted finding"));
        } else if self.timeline.is_some() {
            text += "no violation\n";
        }
        if self.has_stopped {
            let gaps =
                self.coverage.iter().flat_map(|it| describe_gaps(&it.availability, is_verbose));
            text.extend(gaps.map(|it| it + "\n"));
            // No option continues after an error.
            if new.iter().all(|it| it.check() != HOST) {
                let option = option("keep-going");
                let _ =
                    writeln!(text, "the test stopped at this finding; use {option} to find more");
            }
        } else if let Some(coverage) = &self.coverage {
            text += &coverage.describe(self.took, is_verbose);
            if !is_verbose && coverage.has_lists() {
                let _ = writeln!(text, "{} lists them", option("verbose"));
            }
        }
        text.extend(self.notes.iter().map(|it| format!("{it}\n")));
        for failure in self.accepted.iter().filter(|_| is_verbose) {
            let _ = writeln!(text, "  accepted: {}", failure.headline());
        }
        for gone in &self.gone {
            let _ = writeln!(text, "an accepted finding no longer occurs: {gone}");
        }
        if new.len() > 1 {
            let _ = writeln!(text, "\n{}", counted(new.len(), "new finding"));
            for (number, failure) in (1..).zip(&new) {
                let _ = writeln!(text, "{number:>3}. {}", failure.headline());
            }
        }
        errors.into_iter().for_each(|error| report(error, &mut text));
        text.trim_end().to_owned() + "\n"
    }
}

/// Returns the objects as documents of YAML.
fn describe_state(objects: &BTreeMap<String, Value>) -> String {
    if objects.is_empty() {
        return "# none of the objects that the run wrote still exists\n".to_owned();
    }
    let document = |(key, object)| format!("--- # {key}\n{}", apimachinery::yaml::write(object));
    objects.iter().map(document).collect()
}

/// Returns the first of some differences, and the number of the others.
pub(super) fn summarize<'a>(mut differences: impl ExactSizeIterator<Item = &'a String>) -> String {
    let first = differences.next().cloned().unwrap_or_default();
    match differences.len() {
        0 => first,
        more => format!("{first} (and {more} more)"),
    }
}

impl Failure {
    /// Returns the finding in one line.
    #[doc(hidden)]
    pub fn headline(&self) -> String {
        let (mut differences, violation) = (self.differences(), &self.0.violation);
        let lead = violation.lead.as_ref();
        let leads = [lead, lead.and_then(|it| violation.object_symptoms.get(it))];
        differences.sort_by_key(|it| !leads.contains(&Some(it)));
        match self.schedule() {
            schedule if schedule.is_empty() || self.0.is_incomplete_replay => {
                self.title().to_owned()
            }
            schedule if self.check() == HOST => {
                format!("{}, after {schedule}", self.title())
            }
            schedule => format!("{}, after {schedule}", summarize(differences.iter())),
        }
    }
}

/// `{:#}` also lists what is not compared, the requests without a fault and the unused permissions.
impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let option = |name: &str| format!("{}=1", variable(name));
        let report = |it: &Failure, text: &mut String| text.push_str(&it.report_of_library());
        f.write_str(&self.describe(report, option, f.alternate()))
    }
}

/// Returns the environment variable of a setting such as `keep-going`.
pub(crate) fn variable(name: &str) -> String {
    format!("ANATOMY_{}", name.to_uppercase().replace('-', "_"))
}
