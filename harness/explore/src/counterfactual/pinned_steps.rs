//! Repeats the operator steps of a run under other settings, whatever the symptoms are.
//!
//! Removing a condition changes the symptoms and therefore what operators do. With the same steps,
//! only the direct effect of the condition remains (Halpern and Pearl's contingency at actual
//! values). The difference from the total effect is caused by the operators.
//!
//! A level controls all steps of its factor. If only some of these steps ran, if they were late by
//! different times, if a canary stopped a restart, or if a reactive step has no factor, then no
//! level expresses what the operators did, and there are no such settings.

use crate::runs::RunSummary;
use harness_scenario::outcome::Severity;
use harness_scenario::{Action, Kind, Scenario, Settings, Step};

/// The steps of a factor that ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepsTaken {
    /// No step was due.
    NotDue,
    /// No step ran.
    Skipped,
    /// Some steps ran.
    Partly,
    /// All steps ran.
    All,
}

/// Returns which steps of `factor` ran.
pub(super) fn steps_taken(scenario: &Scenario, row: &RunSummary, factor: &str) -> StepsTaken {
    let controlled = scenario.steps().filter(|step| step.factor.as_deref() == Some(factor)).count();
    let decided = row.steps.iter().filter(|step| step.factor.as_deref() == Some(factor));
    let taken = decided.clone().filter(|step| step.taken).count();
    match (decided.count(), taken) {
        (0, _) => StepsTaken::NotDue,
        (_, 0) => StepsTaken::Skipped,
        (_, taken) if taken < controlled => StepsTaken::Partly,
        _ => StepsTaken::All,
    }
}

/// Returns `settings` with the levels that repeat the operator steps of a run. The factor `except`
/// keeps its level. None if no levels express the steps.
pub fn pin_steps(
    scenario: &Scenario,
    row: &RunSummary,
    settings: &Settings,
    except: Option<&str>,
) -> Option<Settings> {
    if scenario.steps().any(has_no_factor) {
        return None;
    }
    let (mut pinned, original) = (settings.clone(), &row.key.settings);
    let human = scenario.factors.iter().filter(|factor| factor.kind == Kind::Human);
    for factor in human.filter(|factor| Some(factor.name.as_str()) != except) {
        let level = match steps_taken(scenario, row, &factor.name) {
            StepsTaken::NotDue => continue,
            StepsTaken::Skipped => "off".to_owned(),
            StepsTaken::Partly => return None,
            StepsTaken::All if original.level(&factor.name) == "canary" => return None,
            StepsTaken::All => {
                match (start_delay(row, &factor.name)?, original.start_override(&factor.name)) {
                    (Some(at), _) => format!("forced@{}", scenario.calendar.time(at)),
                    (None, Some(time)) => format!("forced@{time}"),
                    (None, None) => "forced".to_owned(),
                }
            }
        };
        pinned.set(scenario, &format!("{}={level}", factor.name)).ok()?;
    }
    Some(pinned)
}

/// Returns the run without the factors whose steps all come after it has reached `target`. They cannot
/// have led to it, and if only they differ, the counterfactual needs no second run.
pub(super) fn until_severity(row: &RunSummary, target: Severity) -> RunSummary {
    /// A severity is dated at the start of the minute for which it has to last.
    const MINUTE: f64 = 60.0;
    let end = row.since(target).map_or(f64::MAX, |at| at as f64 + MINUTE);
    let mut early = row.clone();
    early.steps.retain(|step| row.steps.iter().any(|it| it.factor == step.factor && it.due < end));
    early
}

/// Returns the start of a factor's first step if it was late, in seconds from the scenario's zero.
/// The outer option is none if the steps were late by different times, because a level moves all of
/// them.
fn start_delay(row: &RunSummary, factor: &str) -> Option<Option<f64>> {
    let mut steps = row.steps.iter().filter(|step| step.factor.as_deref() == Some(factor));
    let first = steps.next()?;
    let equally = steps.all(|step| step.waited == first.waited);
    equally.then(|| (first.waited > 0.0).then(|| first.decided_at()))
}

/// Returns whether a step depends on a symptom and no factor controls it. A report changes nothing.
fn has_no_factor(step: &Step) -> bool {
    step.factor.is_none() && step.symptom.is_some() && step.action != Action::Report
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::sweep::RunKey;
    use harness_scenario::Request;
    use harness_scenario::outcome::{StepOutcome, fixtures};
    use harness_scenario::{self as scenario, Source};

    /// A run with the reactive steps of `factor` in `taken`; further ones were not due. Reactive
    /// steps of other factors were not taken.
    fn run(source: &Source, set: &[&str], factor: &str, taken: &[bool]) -> (Scenario, RunSummary) {
        let scenario = Arc::new(source.parse().expect("a valid scenario"));
        let mut settings = scenario.defaults();
        set.iter().for_each(|given| settings.set(&scenario, given).expect("a setting"));
        let request = Request::new(scenario.clone(), settings, 1);
        let (mut outcome, mut taken) = (fixtures::outcome(&request), taken.iter());
        outcome.steps.clear();
        for act in &scenario.acts {
            for (index, step) in act.steps.iter().enumerate().filter(|(_, s)| s.symptom.is_some()) {
                let asked = step.factor.as_deref() == Some(factor);
                let Some(taken) = (if asked { taken.next().copied() } else { Some(false) }) else {
                    continue;
                };
                let (act, factor) = (act.name.clone(), step.factor.clone());
                outcome.steps.push(StepOutcome { act, index, factor, taken, ..Default::default() });
            }
        }
        let row = RunSummary::of(&scenario, RunKey::of(&request, "build"), &outcome, None);
        (Arc::unwrap_or_clone(scenario), row)
    }

    /// The pinned levels of the two human factors of zone-loss-9, which control two steps each.
    fn pinned(set: &[&str], taken: &[bool]) -> Option<(String, String)> {
        let source = scenario::source("zone-loss-9").expect("a built-in scenario");
        let (scenario, row) = run(&source, set, "remove-silent", taken);
        let pinned = pin_steps(&scenario, &row, &row.key.settings, None)?;
        let level = |factor: &str| {
            let at = pinned.start_override(factor).map_or_default(|time| format!("@{time}"));
            format!("{}{at}", pinned.level(factor))
        };
        Some((level("remove-silent"), level("replace-silent")))
    }

    fn levels(remove: &str, replace: &str) -> Option<(String, String)> {
        Some((remove.to_owned(), replace.to_owned()))
    }

    #[test]
    fn taken_steps_are_forced_at_their_time_and_others_are_off() {
        let reactive = ["remove-silent=reactive", "replace-silent=reactive"];
        assert_eq!(pinned(&reactive, &[true, true]), levels("forced", "off"));
        assert_eq!(pinned(&reactive, &[false, false]), levels("off", "off"));
        assert_eq!(
            pinned(&["remove-silent=reactive@+65s"], &[true, true]),
            levels("forced@+65s", "off")
        );
    }

    #[test]
    fn late_step_is_pinned_to_its_real_start_unless_delays_differ() {
        let source = scenario::source("monzo-2017").expect("a built-in scenario");
        let (scenario, mut row) = run(&source, &[], "mesh-restart", &[true]);
        let mesh = |row: &mut RunSummary, due, waited| {
            let step = row.steps.iter_mut().find(|s| s.factor.as_deref() == Some("mesh-restart"));
            let step = step.expect("it was taken");
            (step.due, step.waited) = (due, waited);
        };
        let pin = |row: &RunSummary| pin_steps(&scenario, row, &row.key.settings, None);
        mesh(&mut row, 960.0, 90.0);
        assert_eq!(pin(&row).expect("a pin").start_override("mesh-restart"), Some("14:27:30"));
        let again = StepOutcome { waited: 0.0, ..row.steps.last().expect("a step").clone() };
        let again = StepOutcome { factor: Some("mesh-restart".to_owned()), taken: true, ..again };
        row.steps.push(again);
        assert_eq!(pin(&row), None);
    }

    #[test]
    fn partly_taken_steps_have_no_pinned_settings() {
        let reactive = ["remove-silent=reactive"];
        assert_eq!(pinned(&reactive, &[true, false]), None);
        assert_eq!(pinned(&reactive, &[false, true]), None);
    }

    #[test]
    fn steps_that_were_not_due_keep_their_level() {
        let reactive = ["remove-silent=reactive"];
        assert_eq!(pinned(&reactive, &[]), levels("reactive", "off"));
        assert_eq!(pinned(&reactive, &[true]), None);
        assert_eq!(pinned(&reactive, &[false]), levels("off", "off"));
    }

    #[test]
    fn excepted_factor_keeps_its_level() {
        let source = scenario::source("zone-loss-9").expect("a built-in scenario");
        let (scenario, row) = run(&source, &[], "remove-silent", &[true, false]);
        let mut settings = row.key.settings.clone();
        settings.set(&scenario, "remove-silent=forced").expect("a level");
        let pinned = pin_steps(&scenario, &row, &settings, Some("remove-silent"));
        assert_eq!(pinned, Some(settings));
    }

    #[test]
    fn restart_with_a_canary_has_no_pinned_settings() {
        let source = scenario::source("monzo-2017").expect("a built-in scenario");
        let canary = ["mesh-restart=canary"];
        let (scenario, row) = run(&source, &canary, "mesh-restart", &[true]);
        assert_eq!(pin_steps(&scenario, &row, &row.key.settings, None), None);
        let (scenario, row) = run(&source, &canary, "mesh-restart", &[false]);
        let pinned = pin_steps(&scenario, &row, &row.key.settings, None).expect("settings");
        assert_eq!(pinned.level("mesh-restart"), "off");
    }

    #[test]
    fn reactive_step_without_a_factor_prevents_pinned_settings() {
        let mut source = scenario::source("zone-loss-9").expect("a built-in scenario");
        let controlled = "symptom = \"members-silent\"\nfactor = \"remove-silent\"\n";
        source.text = source.text.replacen(controlled, "symptom = \"members-silent\"\n", 1);
        let (scenario, row) = run(&source, &[], "remove-silent", &[false]);
        let free = scenario.acts[0].steps.iter().filter(|step| has_no_factor(step));
        assert_eq!(free.count(), 1);
        assert_eq!(pin_steps(&scenario, &row, &row.key.settings, None), None);
    }
}
