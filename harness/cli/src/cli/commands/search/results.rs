//! The result of `anatomy search`, as text, JSON and JUnit XML.

use anatomy::sim::command::{KINDS, Report};
use harness_report::terminal::counted;
use harness_scenario::{Format, mark};
use serde::Serialize;

use super::args::kind_name;
use crate::cli::commands::junit::{self, Case};

pub const FORMAT: Format = Format::new("result of anatomy search", 1);
pub const SUITE: &str = "anatomy search";

/// What the library calls things, and what the command does.
const WORDING: [(&str, &str); 17] = [
    ("the test returned an error: ", ""),
    ("the baseline fails without any injected fault: ", "without any fault, "),
    ("raise `budget` or ANATOMY_SCHEDULES", "raise --schedules"),
    (
        "Call `sim.chaos(target, kinds)` before the target does its work, and allow",
        "Choose other --faults, and allow",
    ),
    ("no `chaos` call allows the fault there", "the service is spared"),
    ("search again without the schedule", "move it to a moment that still occurs, or remove it"),
    ("the test passes without any one", "it passes without any one"),
    (" (set RUST_LOG for more)", " (--artifacts saves all)"),
    ("`real_time_limit`", "--max-time"),
    ("`only_at`", "--only-at"),
    ("`cpu_limit`", "--busy-limit"),
    ("`allow_worker_crashes`", "--allow-worker-crashes"),
    ("`Suite::repeat`", "--repeat"),
    ("`Suite::check`", "--check"),
    ("`Suite::plain`", "--plain"),
    ("`Suite::timeout`", "--timeout"),
    ("use `prepare`", "use --prepare"),
];

/// Rewrites a message of the library for a user of the command.
pub fn reword(text: &str) -> String {
    WORDING.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
}

/// The same for the lines that say what was tried, which also name kinds of faults.
pub fn reword_coverage(text: &str) -> String {
    let kinds = |line: &str| {
        let word = |word: &str| {
            let kind = KINDS.iter().find(|kind| word.trim_end_matches(',') == format!("{kind:?}"));
            kind.map_or(word.to_owned(), |kind| {
                word.replace(&format!("{kind:?}"), &kind_name(*kind))
            })
        };
        Vec::from_iter(line.split(' ').map(word)).join(" ")
    };
    Vec::from_iter(reword(text).split('\n').map(kinds)).join("\n")
}

#[derive(Clone, Serialize)]
pub struct Finding {
    /// Its first line, without what varies between runs.
    pub title: String,
    pub message: String,
    pub schedule: String,
    pub faults: Vec<String>,
    pub replay: String,
    pub report: String,
    /// Why it is accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Finding {
    pub fn new(report: &Report, replay: impl Fn(&str) -> String) -> Self {
        let schedule = Vec::from_iter(report.schedule.to_string().lines()).join("; ");
        Finding {
            title: reword(&report.symptom),
            message: reword(&report.message),
            faults: report.schedule.kinds().into_iter().map(kind_name).collect(),
            replay: replay(&schedule),
            report: reword(&report.text),
            reason: None,
            schedule,
        }
    }

    /// Returns its faults as an accepted finding has them.
    pub fn kinds(&self) -> String {
        if self.faults.is_empty() { "none".to_owned() } else { self.faults.join(", ") }
    }
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Passed,
    Failed,
    Inconclusive,
    Interrupted,
}

#[derive(Default, Serialize)]
pub struct Results {
    pub findings: Vec<Finding>,
    pub accepted: Vec<Finding>,
    /// Why the search could say nothing.
    pub problem: Option<Finding>,
    /// The name of the signal.
    pub interrupted: Option<&'static str>,
    /// The regression tests that have passed.
    pub pins: Vec<String>,
    pub runs: usize,
    pub excused: usize,
    pub coverage: String,
    pub warnings: Vec<String>,
}

impl Results {
    pub fn verdict(&self) -> Verdict {
        match self {
            _ if !self.findings.is_empty() => Verdict::Failed,
            Results { interrupted: Some(_), .. } => Verdict::Interrupted,
            Results { problem: Some(_), .. } => Verdict::Inconclusive,
            _ => Verdict::Passed,
        }
    }

    pub fn summary(&self) -> String {
        let found = match self.findings.len() {
            0 if self.accepted.is_empty() => "no finding".to_owned(),
            0 => "no new finding".to_owned(),
            count => counted(count, "finding"),
        };
        let mut text =
            self.interrupted.map_or_default(|signal| format!("interrupted by {signal}: "));
        text += &format!("{found} in {}", counted(self.runs, "run"));
        text.extend(
            (!self.pins.is_empty())
                .then(|| format!("; {} passed", counted(self.pins.len(), "pin"))),
        );
        text.extend(
            (!self.accepted.is_empty()).then(|| format!("; {} accepted", self.accepted.len())),
        );
        text + &self.coverage + "\n"
    }

    pub fn json(&self) -> String {
        #[derive(Serialize)]
        struct Document<'a> {
            format: u32,
            verdict: Verdict,
            #[serde(flatten)]
            results: &'a Results,
        }
        let document = Document { format: FORMAT.latest(), verdict: self.verdict(), results: self };
        serde_json::to_string_pretty(&mark::json(&document)).expect("it has only text and numbers")
            + "\n"
    }

    pub fn junit(&self, name: &str, seconds: f64) -> String {
        let mut cases = vec![match (self.interrupted, &self.problem) {
            (Some(signal), _) => {
                Case::error(name, &format!("{signal} has interrupted the search"), &self.summary())
            }
            (_, Some(problem)) => Case::error(name, &problem.title, &problem.report),
            _ => Case::passed(name, &self.summary()),
        }];
        cases.extend(self.pins.iter().map(|pin| Case::passed(&format!("{name}: {pin}"), "")));
        for finding in self.findings.iter().chain(&self.accepted) {
            let name = format!("{name}: {}", finding.schedule);
            cases.push(match &finding.reason {
                Some(reason) => {
                    Case::skipped(&name, &format!("accepted: {reason}"), &finding.report)
                }
                None => Case::failed(&name, &finding.title, &finding.report),
            });
        }
        junit::suite(SUITE, cases, seconds)
    }
}
