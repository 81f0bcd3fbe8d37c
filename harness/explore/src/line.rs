//! One line of a story, as data for the terminal and the report.

use serde::{Deserialize, Serialize};

use crate::wording::Basis;
pub use harness_scenario::causes::NodeKind as LineKind;

/// A step, a state or a remark.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Line {
    /// What the line is about.
    pub kind: LineKind,
    /// The time in seconds from the scenario's zero. A time before the first act is in the warm-up.
    pub at: Option<f64>,
    /// Unless it is 0, the line follows from the nearest line above with a smaller depth.
    /// `causes` has all its links.
    pub depth: usize,
    /// One clause, without the time and without a full stop.
    pub text: String,
    /// The evidence for it.
    pub basis: Basis,
    /// The step that it reports, as an index into the run's steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<usize>,
    /// The state that it reports, as an index into the run's states.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<usize>,
    /// The lines that lead to this one, as indexes into the same list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<usize>,
    /// Whether the state is part of a feedback loop.
    #[serde(default)]
    pub in_loop: bool,
}

impl Line {
    /// Returns a line that refers to no step or state.
    pub fn new(kind: LineKind, at: Option<f64>, depth: usize, text: String, basis: Basis) -> Self {
        let causes = Vec::new();
        Line { kind, at, depth, text, basis, step: None, state: None, causes, in_loop: false }
    }

    /// Whether it tells a step of the scenario, or the end of one.
    pub fn is_input(&self) -> bool {
        self.step.is_some() || matches!(self.kind, LineKind::Step | LineKind::InForce)
    }

    /// Returns its mark in the output.
    pub fn mark(&self) -> &'static str {
        self.basis.mark(self.is_input())
    }
}
