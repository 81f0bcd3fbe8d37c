//! Records the outcomes of steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::Lock;
use harness_scenario::outcome::{StepId, StepOutcome};

/// The outcomes of steps. Clones share them. No simulated program reads them.
#[derive(Clone, Default)]
pub struct StepLog(Arc<Lock<State>>);

#[derive(Default)]
struct State {
    decided: Vec<StepOutcome>,
    /// Steps whose engineer is still looking for the symptom.
    expected: BTreeMap<StepId, StepOutcome>,
    is_closed: bool,
}

impl StepLog {
    /// Notes the outcome of a step that is due, for the case that no other is added.
    pub(super) fn expect(&self, outcome: StepOutcome) {
        self.0.lock().expected.insert(outcome.id(), outcome);
    }

    /// Adds an outcome and returns its number.
    pub fn add(&self, outcome: StepOutcome) -> usize {
        let mut state = self.0.lock();
        state.expected.remove(&outcome.id());
        state.decided.push(outcome);
        state.decided.len() - 1
    }

    /// Replaces an outcome.
    pub fn replace(&self, number: usize, outcome: StepOutcome) {
        self.0.lock().decided[number] = outcome;
    }

    /// Records how often a step has injected its fault.
    pub fn record_times(&self, number: usize, times: u32) {
        self.0.lock().decided[number].times = Some(times);
    }

    /// Records when a step ended, in seconds from the scenario's zero, and its error.
    pub fn record_end(&self, number: usize, at: f64, error: Option<String>) {
        let step = &mut self.0.lock().decided[number];
        (step.ended, step.error) = (Some(at), error);
    }

    /// Lets no further step begin. Returns the outcomes of all steps that were due.
    pub fn close(&self) -> Vec<StepOutcome> {
        let mut state = self.0.lock();
        state.is_closed = true;
        state.decided.iter().chain(state.expected.values()).cloned().collect()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.lock().is_closed
    }
}
