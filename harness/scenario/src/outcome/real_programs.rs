//! What a run records about its real programs.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::history::{Ending, History};

/// The real programs of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RealPrograms {
    /// Why real time has decided something, so that the same seed can give another run; none if it has not.
    pub not_exact: Option<String>,
    /// What anatomy has set for them, and what it could not follow.
    pub notes: Vec<String>,
    /// The output of those that have crashed or failed.
    pub logs: Vec<ProgramLog>,
    /// The servers that have exited and are down at the end of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub down: Vec<DownServer>,
    /// The assertions of the programs that some run of a search should meet.
    #[serde(default, rename = "assertions", skip_serializing_if = "Vec::is_empty")]
    pub goals: Vec<Goal>,
    /// Why the printed operations on a register or a set could not be checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<String>,
    /// What makes the run inconclusive. A stored outcome has only the texts.
    #[serde(skip)]
    pub gaps: Vec<Gap>,
    /// The results of the printed operations, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<OperationSummary>,
    /// The operations that clients have printed. A stored outcome lacks them.
    #[serde(skip)]
    pub history: Arc<History>,
}

impl RealPrograms {
    /// Turns some gaps into notes, so that they do not fail the run.
    pub fn waive(&mut self, is_waived: impl Fn(GapKind) -> bool) {
        self.notes.extend(self.gaps.extract_if(.., |it| is_waived(it.kind)).map(|it| it.text));
    }
}

/// A server that is down at the end of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DownServer {
    /// Its program and machine, as in the `server` field of timeline entries.
    pub server: String,
    /// Describes its last exit.
    pub text: String,
    /// The time and identity of that exit.
    pub exit: crate::ViolationDetail,
    /// Whether it stopped for good with status 0, which is not a crash, although its disk is undamaged.
    pub silent: bool,
}

/// Something that should have been checked and was not.
#[derive(Clone, Debug, PartialEq)]
pub struct Gap {
    /// Decides whether another checker can fill it.
    pub kind: GapKind,
    /// What is unchecked, and why.
    pub text: String,
}

/// The cause of a [`Gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GapKind {
    /// An operation or an assertion was not recorded, so no checker can see it.
    Unreadable,
    /// The built-in checkers have no model for the operations.
    Unsupported,
    /// A built-in checker applies, but has no result.
    Undecided,
}

/// The results of the operations that clients printed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct OperationSummary {
    /// The number that succeeded.
    pub ok: usize,
    /// The number that certainly had no effect.
    pub failed: usize,
    /// The number that ended with `info`, or not at all.
    pub unknown: usize,
    /// The number of set reads that lacked an element which came back later.
    pub stale_reads: usize,
    /// Describes writes that never recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalled_writes: Option<String>,
}

impl OperationSummary {
    /// Counts the operations by their result.
    pub fn count(history: &History) -> Self {
        let count = |kind| history.operations.iter().filter(|it| it.ending() == kind).count();
        let [ok, failed, unknown] = Ending::ALL.map(count);
        OperationSummary { ok, failed, unknown, ..OperationSummary::default() }
    }

    /// Describes the counts.
    pub fn describe(&self) -> String {
        let counts = format!("{} ok, {} failed, {} unknown", self.ok, self.failed, self.unknown);
        match self.stale_reads {
            0 => counts,
            stale => format!("{counts}; stale reads that recovered: {stale}"),
        }
    }
}

/// An assertion that some run should meet: a `sometimes` is true, or another kind is reached.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Goal {
    /// Its kind and its message.
    pub assertion: String,
    /// Its file, line and function.
    pub place: String,
    /// Whether a run has met it.
    pub met: bool,
}

impl Goal {
    /// Returns each assertion of several runs once. It is met if one of them has met it.
    pub fn merge<'g>(all: impl IntoIterator<Item = &'g Goal>) -> Vec<Goal> {
        let mut merged = BTreeMap::<&str, Goal>::new();
        for goal in all {
            merged.entry(&goal.assertion).or_insert_with(|| goal.clone()).met |= goal.met;
        }
        merged.into_values().collect()
    }
}

/// Lines of a program, each with its time in seconds from the scenario's zero.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProgramLog {
    /// The program and its machine.
    pub of: String,
    /// The lines.
    pub lines: Vec<(f64, String)>,
}
