//! The result of `anatomy search`, as text, JSON and JUnit XML.

use anatomy::sim::command::{Meaning, Report, Tried};
use harness_report::terminal::counted;
use harness_scenario::{Format, mark};
use serde::Serialize;

use crate::cli::commands::junit::{self, Case};

pub const FORMAT: Format = Format::new("result of anatomy search", 1);
pub const SUITE: &str = "anatomy search";

#[derive(Clone, Serialize)]
pub struct Finding {
    /// Its first line, without what varies between runs.
    pub title: String,
    pub message: String,
    pub schedule: String,
    pub faults: Vec<&'static str>,
    pub replay: String,
    pub report: String,
    /// Why it is accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(skip)]
    pub meaning: Meaning,
}

impl Finding {
    pub fn new(report: &Report, replay: impl Fn(&str) -> String) -> Self {
        let schedule = Vec::from_iter(report.schedule.to_string().lines()).join("; ");
        Finding {
            title: report.title.clone(),
            message: report.message.clone(),
            faults: report.schedule.kinds().into_iter().map(|kind| kind.option_name()).collect(),
            replay: replay(&schedule),
            report: report.text.clone(),
            reason: None,
            meaning: report.meaning,
            schedule,
        }
    }

    fn first_line(&self) -> &str {
        self.message.lines().next().unwrap_or_default()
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
    #[serde(flatten)]
    pub tried: Tried,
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
        text += &match self.findings.first() {
            // Such a run is not one of the search.
            Some(first) if self.runs == 0 && first.meaning == Meaning::Pinned => {
                format!("{found} with a given schedule")
            }
            _ => format!("{found} in {}", counted(self.runs, "run")),
        };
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
            (_, Some(problem)) => Case::error(name, problem.first_line(), &problem.report),
            _ => Case::passed(name, &self.summary()),
        }];
        cases.extend(self.pins.iter().map(|pin| Case::passed(&format!("{name}: {pin}"), "")));
        for finding in self.findings.iter().chain(&self.accepted) {
            let name = format!("{name}: {}", finding.schedule);
            cases.push(match &finding.reason {
                Some(reason) => {
                    Case::skipped(&name, &format!("accepted: {reason}"), &finding.report)
                }
                None => Case::failed(&name, finding.first_line(), &finding.report),
            });
        }
        junit::suite(SUITE, cases, seconds)
    }
}
