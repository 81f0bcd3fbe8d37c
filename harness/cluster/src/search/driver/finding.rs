//! A failure that a search reports, and its text.

use serde::{Deserialize, Serialize};

use crate::model::config::Config;
use crate::model::outcome::{Failure, Reason};
use crate::model::schedule::Schedule;
use crate::model::symptom::Symptom;
use crate::model::wording::Phrase;
use harness_wire::Secrets;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Finding {
    pub kind: Kind,
    pub schedule: Schedule,
    /// It has its secrets, so it is only for comparisons. The other texts lack them.
    pub reason: Reason,
    pub title: String,
    pub message: String,
    pub timeline: String,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Kind {
    Baseline,
    Found {
        run: usize,
    },
    /// Like `Found`, but the schedule is not known to be minimal.
    NotShrunk {
        run: usize,
        by: Limit,
    },
    Pinned,
    /// The search cannot say anything about this test.
    Unusable,
}

/// What has ended a shrinking.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Limit {
    Signal,
    Time,
    Runs,
}

impl Finding {
    pub fn new(
        kind: Kind,
        schedule: Schedule,
        reason: Reason,
        timeline: &str,
        secrets: &Secrets,
    ) -> Self {
        let [title, message, timeline] =
            [&*Symptom::of(&reason).title, &reason.message, timeline].map(|it| secrets.mask(it));
        Finding { kind, schedule, reason, title, message, timeline }
    }

    /// `pin` and `replay` are the lines that keep it and repeat it.
    pub fn into_failure(self, config: &Config, pin: &str, replay: &str) -> Failure {
        let Finding { kind, schedule, mut message, timeline, .. } = self;
        // The timeline starts with the values of the inputs.
        let items =
            Schedule { inputs: Default::default(), ..schedule.clone() }.items().join("\n  ");
        let mut sections = Vec::new();
        match kind {
            Kind::Baseline => message.insert_str(0, config.wording.say(Phrase::WithoutFaults)),
            Kind::Pinned => sections.push(format!("schedule:\n  {items}\n")),
            Kind::Unusable => {}
            Kind::NotShrunk { run, by } => {
                let limit = match by {
                    Limit::Signal => "a signal",
                    Limit::Time => config.wording.say(Phrase::RealTimeLimit),
                    Limit::Runs => "its limit of runs",
                };
                sections.push(format!(
                    "schedule (found in run {run}; {limit} stopped the shrinking):\n  {items}\n"
                ));
            }
            Kind::Found { run } => {
                let (count, note) = match schedule.fault_count() {
                    0 => ("no faults".to_owned(), ""),
                    1 => ("1 fault".to_owned(), ""),
                    2 => ("2 faults".to_owned(), "neither fault fails alone\n"),
                    count => (format!("{count} faults"), "it passes without any one of them\n"),
                };
                sections.push(format!(
                    "minimal schedule ({count}, found in run {run}):\n  {items}\n{note}"
                ));
            }
        }
        let pin = match kind {
            Kind::Found { .. } | Kind::NotShrunk { .. } => format!("{pin}\n"),
            _ => String::new(),
        };
        sections.extend(Some(timeline).filter(|text| !text.is_empty()));
        sections.push(format!("{pin}replay with: {replay}"));
        let seed = schedule.seed.unwrap_or(config.seed);
        Failure {
            seed,
            message,
            schedule: Box::new(schedule),
            details: sections.join("\n"),
            others: Vec::new(),
            steps: Box::default(),
            is_random: false,
        }
    }
}

#[test]
fn schedule_is_not_called_minimal_if_time_ran_out() {
    let kind = Kind::NotShrunk { run: 7, by: Limit::Time };
    let schedule = "kill a at the start of chaos, for 1s".parse().unwrap();
    let finding = Finding::new(kind, schedule, "lost".to_owned().into(), "", &Secrets::default());
    let report = finding.into_failure(&Config::default(), "pin with", "").to_string();
    assert!(report.contains("stopped the shrinking") && report.contains("pin with"), "{report}");
    assert!(!report.contains("minimal schedule"), "{report}");
}
