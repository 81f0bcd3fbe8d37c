//! The result of a search, and its text.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use super::{Replay, Schedule};
use crate::Failure;

/// A [search](crate::Builder::search) that found no failure. `Display` says what it tried and what it did not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Search {
    /// The number of runs.
    pub runs: usize,
    pub(super) calls: usize,
    pub(super) points: usize,
    pub(super) variations: usize,
    pub(super) singles: Coverage,
    pub(super) pairs: Coverage,
    pub(super) random: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Coverage {
    pub tried: usize,
    pub candidates: usize,
}

impl Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.tried, self.candidates)
    }
}

impl Display for Search {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Search { runs, calls, points, variations, singles, pairs, random } = self;
        if *points == 0 {
            return f.write_str("the pinned schedule passed");
        }
        writeln!(f, "no failure in {runs} runs")?;
        writeln!(
            f,
            "  reads, writes and syncs in the baseline: {calls}; fault points without repeats: {points}"
        )?;
        writeln!(f, "  single faults: {singles}; pairs: {pairs}; random schedules: {random}")?;
        write!(f, "  without faults, but with split reads and yields at locks: {variations}")?;
        match singles.candidates + pairs.candidates - singles.tried - pairs.tried {
            0 => Ok(()),
            untried => {
                write!(f, "\n  not tried: {untried}; raise `budget` or ANATOMY_SCHEDULES for more")
            }
        }
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Finding {
    pub kind: Kind,
    pub schedule: Schedule,
    pub message: String,
    pub timeline: String,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Kind {
    Baseline,
    Found {
        run: usize,
    },
    Pinned,
    /// The search cannot say anything about this test.
    Unusable,
}

impl Finding {
    pub fn into_failure(self, default_seed: u64, replay: &Replay) -> Failure {
        let Finding { kind, schedule, mut message, timeline } = self;
        let items = schedule.items().join("\n  ");
        let mut sections = Vec::new();
        let mut pin = String::new();
        match kind {
            Kind::Baseline => {
                message.insert_str(0, "the baseline fails without any injected fault: ")
            }
            Kind::Pinned => sections.push(format!("schedule:\n  {items}\n")),
            Kind::Unusable => {}
            Kind::Found { run } => {
                let (count, note) = match schedule.fault_count() {
                    0 => ("no faults".to_owned(), ""),
                    1 => ("1 fault".to_owned(), ""),
                    2 => ("2 faults".to_owned(), "neither fault fails alone\n"),
                    count => {
                        (format!("{count} faults"), "the test passes without any one of them\n")
                    }
                };
                sections.push(format!(
                    "minimal schedule ({count}, found in run {run}):\n  {items}\n{note}"
                ));
                pin = format!("pin with: .schedule({:?})\n", schedule.one_line());
            }
        }
        sections.extend(Some(timeline).filter(|it| !it.is_empty()));
        sections.push(format!("{pin}replay with: {}", replay.command(&schedule)));
        let seed = schedule.seed.unwrap_or(default_seed);
        Failure { seed, message, schedule: Box::new(schedule), details: sections.join("\n") }
    }
}
