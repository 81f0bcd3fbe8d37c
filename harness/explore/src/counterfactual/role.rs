//! The role of a step or factor in a run, from the runs without it.

use serde::{Deserialize, Serialize};

/// What the change of a step or factor shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Its removal prevents the severity.
    Cause,
    /// Its removal prevents the severity only together with that of others.
    RedundantCause,
    /// Its removal prevents the severity in this run, and other seeds do not exclude chance.
    Undecided,
    /// The run does not have it, and adding it prevents the severity.
    Barrier,
    /// The change keeps the severity to explain, and makes the outage shorter or less severe.
    Improves,
    /// The change makes the outage longer or more severe. A removed repair has this role.
    Worsens,
    /// The severity stays, and the lost time stays within the noise.
    #[default]
    Unchanged,
    /// The run with the change is inconclusive, so it does not show that the change helps.
    Inconclusive,
}

impl Role {
    /// Returns whether the step or factor may be called a cause.
    pub fn is_cause(self) -> bool {
        matches!(self, Role::Cause | Role::RedundantCause)
    }
}
