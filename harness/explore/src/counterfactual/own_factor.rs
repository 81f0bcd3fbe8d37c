//! Recognizes a factor that only sets a value of one step, as in `set = { timeout = "{limit}" }`.
//! Such a factor and its step are one cause.

use super::causes::Cause;
use super::explanation::Explanation;
use harness_scenario::{Editor, Scenario};

/// Returns the number of the step that has `factor` in braces, if nothing else has.
pub(crate) fn step_of_factor(scenario: &Scenario, factor: &str) -> Option<usize> {
    if !scenario.parameters.contains(factor) {
        return None;
    }
    Editor::of(scenario).only_step_with(factor)
}

/// Sets [`Cause::same_as`] for each step whose own factor is an established cause too.
pub(crate) fn mark_twins(scenario: &Scenario, found: &Explanation, causes: &mut [Cause]) {
    let twin = |cause: &Cause| {
        let [factor] = &cause.conditions[..] else { return None };
        let number = step_of_factor(scenario, factor).filter(|_| cause.is_established())?;
        let removal = found.removal_of(scenario.steps().find(|it| it.number == number)?)?;
        Some(([removal.factor.clone()], factor.clone(), cause.severity))
    };
    let twins = Vec::from_iter(causes.iter().filter_map(twin));
    for cause in causes {
        // If leaving out the step helps more than the other level does, it is a finding of its own.
        let own = twins.iter().find(|it| cause.conditions == it.0 && it.2 <= cause.severity);
        cause.same_as = own.map(|it| it.1.clone());
    }
}
