//! The experiments of the pull-request check, and the regressions that a team accepts.

use std::time::Duration;

use serde::Serialize;

/// An experiment of the pull-request check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    /// Applies the current manifests to the running earlier ones.
    Deploy,
    /// Deploys a new image tag.
    Rollout,
    /// Kills one pod's main container.
    Kill,
    /// Drains one pod's worker.
    Drain,
    /// Powers one pod's worker off for the whole window.
    PowerOff,
}

impl Operation {
    /// All experiments.
    pub const ALL: [Self; 5] =
        [Self::Deploy, Self::Rollout, Self::Kill, Self::Drain, Self::PowerOff];
    /// Those that each workload gets, in the order of a table's columns.
    pub const OF_WORKLOAD: [Self; 4] = [Self::Rollout, Self::Kill, Self::Drain, Self::PowerOff];

    /// Returns its name in the output and in scenario files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Deploy => "deploy",
            Self::Rollout => "rollout",
            Self::Kill => "pod killed",
            Self::Drain => "node drained",
            Self::PowerOff => "node lost",
        }
    }
}

/// A regression that does not fail the check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acceptance {
    /// The experiment.
    pub operation: Operation,
    /// Its workload. The deploy has none.
    pub workload: Option<String>,
    /// The worst result that is accepted.
    pub limit: AcceptedResult,
    /// Why the team accepts it.
    pub reason: String,
}

/// The worst result that an [`Acceptance`] covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcceptedResult {
    /// A mean loss.
    Loss(Duration),
    /// The operation does not finish.
    Stuck,
    /// The apiserver rejects this object, such as `deployment/web`.
    Rejected(String),
}

impl AcceptedResult {
    /// Returns whether a result is no worse than this one.
    pub fn covers(&self, result: &Self) -> bool {
        match (self, result) {
            (Self::Loss(limit), Self::Loss(loss)) => loss <= limit,
            _ => self == result,
        }
    }
}
