//! What became of a step.

use serde::{Deserialize, Serialize};

/// Identifies a step of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StepId {
    /// The act.
    pub act: String,
    /// The number in the act, from 0.
    pub index: usize,
}

/// The result of a step that was due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepResult {
    /// The outcome was stored by a release that did not record results.
    #[default]
    Unknown,
    /// It changed the system.
    Effect,
    /// It ran and changed nothing.
    NoEffect,
    /// It ran, and its action only observes: `report`, `put`, `get` or `audit`.
    Observed,
    /// It did not run.
    Skipped,
    /// It ended with an error, possibly after it had changed the system.
    Failed,
    /// It was still running when the scenario ended.
    Unfinished,
}

impl StepResult {
    /// Whether a step with this result can have changed the system.
    pub fn may_matter(self) -> bool {
        !matches!(self, StepResult::NoEffect | StepResult::Observed | StepResult::Skipped)
    }
}
