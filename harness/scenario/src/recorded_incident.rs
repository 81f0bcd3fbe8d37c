//! The recorded incident that a scenario reproduces, to compare runs with it.

use std::collections::BTreeMap;

use harness_env::WallTime;

use crate::outcome::StepOutcome;
use crate::{Scenario, Settings};

/// A phase of the recorded incident.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedPhase {
    /// `partial`, `total` or `recovered`.
    pub name: String,
    /// Its beginning.
    pub starts: WallTime,
    /// The document that states it.
    pub source: String,
}

/// A moment of the recorded incident.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// Its time.
    pub at: WallTime,
    /// A description.
    pub text: String,
    /// The document that states it.
    pub source: String,
    /// The `kind` of the corresponding timeline entry in a run.
    pub kind: Option<String>,
}

/// A condition that the scenario's author names as a root cause. It is an input, which no run has tested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedCause {
    /// A short name.
    pub title: String,
    /// One sentence.
    pub text: String,
    /// The factors that it consists of, each with the levels at which it is present.
    pub factors: BTreeMap<String, Vec<String>>,
}

impl NamedCause {
    /// Returns whether a run has it: its factors have their levels, and those with steps took one.
    pub fn is_present(
        &self,
        scenario: &Scenario,
        settings: &Settings,
        steps: &[StepOutcome],
    ) -> bool {
        self.factors.iter().all(|(name, levels)| {
            let level = settings.level(name);
            let needs_step =
                level != "off" && scenario.steps().any(|step| step.is_switched_by(name));
            let is_taken = |step: &StepOutcome| step.taken && step.factor.as_ref() == Some(name);
            levels.iter().any(|known| known == level) && (!needs_step || steps.iter().any(is_taken))
        })
    }
}
