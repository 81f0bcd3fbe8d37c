//! Finds other settings that would have produced the same run, so that its result can be reused.
//!
//! The simulator reads the level of a step's factor only when the step is due and the operator has
//! checked for its symptom. If the run ended earlier, or the other level leads to the same
//! decision, the two runs are identical. The run itself reports other factors without an effect
//! ([`RunSummary::irrelevant_factors`]). Versions and numbers are read from the start and must be
//! equal.

use super::summary::RunSummary;
use harness_scenario::recipe::Change;
use harness_scenario::{Act, RolloutMode, Scenario, Settings, Step, StepTrigger, known_names};

/// Whether `settings` would have produced the same run as the summarized one, event by event.
pub fn is_equivalent(scenario: &Scenario, row: &RunSummary, settings: &Settings) -> bool {
    let executed = &row.key.settings;
    if executed.iter().count() != settings.iter().count() {
        return false;
    }
    let mut pairs = executed.iter().zip(settings.iter());
    pairs.all(|((name, was), (other, is))| {
        let is_reported = || row.irrelevant_factors.iter().any(|one| one == name);
        name == other
            && (was == is || is_reported() || is_irrelevant(scenario, row, settings, name))
    })
}

/// Whether a run with one of two settings may turn out to be equivalent to the other.
pub(crate) fn may_be_equivalent(scenario: &Scenario, one: &Settings, other: &Settings) -> bool {
    let controls_steps =
        |name: &str| scenario.steps().any(|step| step.factor.as_deref() == Some(name));
    let mut pairs = one.iter().zip(other.iter());
    pairs.all(|((name, one), (_, other))| {
        one == other || known_names::may_be_unused(name) || controls_steps(name)
    })
}

/// Returns the factors that have another level with the same run.
pub fn irrelevant_factors<'a>(scenario: &'a Scenario, row: &RunSummary) -> Vec<&'a str> {
    let is_irrelevant = |factor: &&harness_scenario::Factor| {
        factor.levels.iter().any(|level| {
            let mut settings = row.key.settings.clone();
            settings.level(&factor.name) != level
                && settings.set(scenario, &format!("{}={level}", factor.name)).is_ok()
                && is_equivalent(scenario, row, &settings)
        })
    };
    scenario.factors.iter().filter(is_irrelevant).map(|factor| factor.name.as_str()).collect()
}

/// Whether `factor` controls steps and all of them have the same outcome with `settings`.
fn is_irrelevant(scenario: &Scenario, row: &RunSummary, settings: &Settings, factor: &str) -> bool {
    let mut controls_steps = false;
    let same = scenario.acts.iter().all(|act| {
        act.steps.iter().enumerate().all(|(index, step)| {
            if step.factor.as_deref() != Some(factor) {
                return true;
            }
            controls_steps = true;
            same_outcome(scenario, row, settings, (act, index, step))
        })
    });
    // The comparison has read the levels of the settings, which a recipe can replace.
    let has_only_luck = |recipe: Vec<Change>| recipe.iter().all(Change::is_luck);
    controls_steps && same && settings.recipe(scenario).is_ok_and(has_only_luck)
}

fn same_outcome(
    scenario: &Scenario,
    row: &RunSummary,
    settings: &Settings,
    (act, index, step): (&Act, usize, &Step),
) -> bool {
    let executed = &row.key.settings;
    let (was, is) =
        (scenario.step_time(act, step, executed), scenario.step_time(act, step, settings));
    let outcome = row.steps.iter().find(|one| one.act == act.name && one.index == index);
    let Some(outcome) = outcome else {
        // The step was not due, or the operator was still checking for the symptom. The check does
        // not depend on the level.
        let due = scenario.calendar.offset_of(act.starts.plus(is));
        return was == is || due > row.ended();
    };
    // Unconditional steps run on schedule. A step that waits for a symptom can start late.
    let is_prompt = |settings| step.trigger(settings) == StepTrigger::Always;
    let is_late = outcome.waited > 0.0 || settings.number("reaction") > 0.0;
    let same_time = was == is && (is_prompt(executed) == is_prompt(settings) || !is_late);
    let action = |settings| chosen_action(step, settings, &outcome.seen);
    same_time && action(executed) == action(settings)
}

/// Returns how the operator executes a step after these observations, or `None` if it skips the
/// step.
fn chosen_action(step: &Step, settings: &Settings, seen: &[String]) -> Option<RolloutMode> {
    step.trigger(settings).is_met(seen).then(|| step.rollout_mode(settings))
}
