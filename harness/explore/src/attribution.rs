//! What the experiments of `explain` show about a run, as data for the terminal and the report.

use serde::{Deserialize, Serialize};

use crate::causes::mechanism::Mechanism;
use crate::line::Line;
use harness_scenario::outcome::Severity;

/// The story of a run with its tested links, and the changes that help.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Attribution {
    /// The steps, states, ends and notes, in order of time.
    pub lines: Vec<Line>,
    /// How pairs of causes interact.
    pub interactions: Vec<Interaction>,
    /// The failed requests of the whole run.
    pub failed: u64,
    /// The changes that prevent or reduce a failure, the most effective first.
    pub changes: Vec<ChangeRow>,
    /// The `--set` values that also alter the rare event, and that no directed run has decided.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undecided: Vec<String>,
}

// No time of a line is NaN.
impl Eq for Attribution {}

/// Two causes of one failure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Interaction {
    /// Their factors or step switches.
    pub conditions: [String; 2],
    /// How the run with both differs from the runs with one.
    pub mechanism: Mechanism,
}

/// A change to the scenario, and the run with that change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRow {
    /// The change: `with retries = 0 for edge (retries=0)`.
    pub text: String,
    /// The values of `--set` that make it.
    pub set: Vec<String>,
    /// The failed requests of the whole run.
    pub failed: u64,
    /// The severity of the run.
    pub severity: Severity,
    /// What the change does: `prevents it`, `reduces the later outage`.
    pub effect: String,
    /// The other seeds for which the change works, and those that have the failure. `None` if no
    /// other seed was run.
    pub seeds: Option<(u64, u64)>,
    /// Whether the run also has `race=directed`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub directed: bool,
}

impl ChangeRow {
    /// Returns the effect together with the seeds that it holds for.
    pub fn result(&self) -> String {
        let effect = &self.effect;
        match self.seeds {
            None if self.directed => format!("{effect} (race=directed)"),
            None => format!("{effect} with this seed"),
            Some((_, 0)) => format!("{effect} with this seed; no other seed fails"),
            Some((hits, all)) if hits == all => {
                format!("{effect}, also with {hits} of {all} other seeds")
            }
            Some((hits, all)) => format!("{effect}, but with only {hits} of {all} other seeds"),
        }
    }
}
