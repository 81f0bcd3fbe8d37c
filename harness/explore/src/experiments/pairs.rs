//! Tells how the last cause of a failure interacts with each of the others.

use super::Experiments;
use super::failure::{Failure, TestedStep};
use super::findings::Findings;
use crate::attribution::Interaction;
use crate::causes::mechanism::Mechanism;
use crate::counterfactual::but_for::{ButFor, rare_event_differs};
use crate::counterfactual::own_factor::step_of_factor;
use crate::counterfactual::redundancy::apply;

/// The number of pairs for one failure. Each costs one more run.
const PAIRS_MAX: usize = 2;

/// A step or a setting that one change removes.
struct Condition<'a> {
    name: String,
    change: &'a ButFor,
    is_cause: bool,
    /// The time of a step.
    at: Option<f64>,
}

/// Adds a note and an interaction for each pair.
pub(super) fn add(
    on: &Experiments,
    failure: &Failure,
    findings: &mut Findings,
    all: &mut Vec<Interaction>,
) -> Result<(), String> {
    let conditions = conditions(on, failure);
    let Some((last, others)) = conditions.split_first() else { return Ok(()) };
    for other in others.iter().take(PAIRS_MAX) {
        let (first, second) = if other.at <= last.at { (other, last) } else { (last, other) };
        let (changes, names) = ([first.change, second.change], [&*first.name, &*second.name]);
        let conditions = changes.map(|it| it.factor.clone());
        let settings = apply(&on.scenario, &on.base.key.settings, &changes);
        if on.base.states.is_none()
            || all.iter().any(|it| it.conditions == conditions)
            || !on.runs.allows(&format!("without {}", conditions.join(" and ")), &settings)
        {
            continue;
        }
        let neither = on.run_with(&changes)?;
        let alone = [on.run_with(&[second.change])?, on.run_with(&[first.change])?];
        let start = on.base.acts.first().map_or(0.0, |act| act.start);
        let window = start..failure.latest(on).min(on.base.ended());
        let mechanism = Mechanism::within([&neither, &alone[0], &alone[1], on.base], window)
            .filter(|_| !rare_event_differs(&on.scenario, on.base, &neither))
            .filter(|_| on.runs.is_conclusive(&neither))
            // Two losses that only add up do not interact.
            .filter(|it| other.is_cause || *it != Mechanism::default());
        if let Some(mut mechanism) = mechanism {
            mechanism.only_with_both.sort_by_key(|state| !failure.depends_on(on, state));
            let how = mechanism.describe(["the first", "the second"]).join("; ");
            findings.add_note(format!("{} combine in this run; {how}", names.join(" and ")));
            all.push(Interaction { conditions, mechanism });
        }
    }
    Ok(())
}

/// Returns the last step that is a cause, and then its partners: other steps, or else one setting.
fn conditions<'a>(on: &Experiments<'a>, failure: &Failure<'a>) -> Vec<Condition<'a>> {
    let mut steps = Vec::from_iter(failure.steps.iter().rev().filter(|it| it.changes.len() == 1));
    steps.sort_by_key(|it| it.cause.is_none());
    if let Some(&last) = steps.first() {
        // If one step provokes the other, no run has the other alone.
        let is_independent = |it: &TestedStep| {
            it.changes[0].factor != last.changes[0].factor
                && !it.provokes(on, last)
                && !last.provokes(on, it)
        };
        steps.retain(|it| it.index == last.index || is_independent(it));
    }
    let is_setting = |change: &&ButFor| {
        step_of_factor(&on.scenario, &change.factor).is_none()
            && on.scenario.steps().all(|step| !step.is_switched_by(&change.factor))
            && steps.first().is_none_or(|last| {
                on.planned(last.index).is_some_and(|it| !change.omitted.contains(&it.switch()))
            })
    };
    let single = failure.causes.iter().filter(|it| it.conditions.len() == 1);
    let settings = single.flat_map(|it| on.found.changes_named(&it.conditions)).filter(is_setting);
    let settings = settings.take(2_usize.saturating_sub(steps.len())).map(|change| Condition {
        name: format!("the setting {}={}", change.factor, change.from),
        change,
        is_cause: true,
        at: None,
    });
    let of_steps = steps.iter().map(|step| Condition {
        name: step.name.clone(),
        change: step.changes[0],
        is_cause: step.cause.is_some(),
        at: Some(step.at),
    });
    of_steps.chain(settings).collect()
}
