//! What a run records about its real programs.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::history::History;

/// The beginning of the error of a run whose real programs cannot run. That is wrong use, and no result.
pub const CANNOT_RUN: &str = "cannot run a real program";

/// The real programs of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RealPrograms {
    /// Why real time has decided something, so that the same seed can give another run; none if it has not.
    pub not_exact: Option<String>,
    /// What anatomy has set for them, and what it could not follow.
    pub notes: Vec<String>,
    /// The output of those that have crashed or failed.
    pub logs: Vec<ProgramLog>,
    /// The assertions of the programs that some run of a search should meet.
    #[doc(hidden)]
    #[serde(default, rename = "assertions", skip_serializing_if = "Vec::is_empty")]
    pub goals: Vec<Goal>,
    /// Why the printed operations on a register or a set could not be checked.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<String>,
    /// The operations that clients have printed. A stored outcome lacks them.
    #[doc(hidden)]
    #[serde(skip)]
    pub history: Arc<History>,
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
