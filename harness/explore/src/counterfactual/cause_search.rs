//! Finds the single and redundant causes of a severity, an outage or a violation.

use std::sync::Arc;

use super::but_for::{ButFor, by_impact, is_removal, rare_event_differs};
use super::causes::{self, Cause};
use super::explanation::Explanation;
use super::own_factor::mark_twins;
use super::redundancy::{apply, redundant_sets};
use super::removal::{is_repair, taken_steps};
use super::role::Role;
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_scenario::{Scenario, Step};

/// Returns the complete run without these conditions.
pub(crate) fn run_without(
    runs: &Runs,
    base: &RunSummary,
    changes: &[&ButFor],
) -> Result<Arc<RunSummary>, String> {
    let settings = apply(runs.scenario(), &base.key.settings, changes);
    let query = RunQuery::new(settings, base.seed, Extent::FullRun);
    Ok(runs.execute("without several conditions", &[query])?.remove(0))
}

/// Returns the single and the redundant causes of a run that reaches its target, then the untested
/// steps; and whether the search for redundant causes was complete. Only `changes` can be causes.
pub(crate) fn find_causes(
    runs: &Runs,
    base: &RunSummary,
    found: &Explanation,
    changes: &[&ButFor],
    batches_max: usize,
) -> Result<(Vec<Cause>, bool), String> {
    let scenario = runs.scenario();
    let removals = changes.iter().copied().filter(|one| is_removal(scenario, one));
    let (preventing, mut others): (Vec<_>, Vec<_>) = removals.partition(|one| one.passes());
    let taken = taken_steps(scenario, base);
    others.retain(|one| may_be_redundant(scenario, base, changes, &taken, one));
    // An inconclusive removal might be enough alone, so it cannot be called redundant.
    let is_conclusive = others.iter().all(|one| one.reaches);
    others.retain(|one| one.reaches);
    let redundancy = redundant_sets(runs, base, found.target, &others)?;

    let mut tested: Vec<(Cause, Vec<&ButFor>)> =
        preventing.into_iter().map(|one| (Cause::single(one), vec![one])).collect();
    for set in redundancy.sets {
        let Some(first) = set.first() else { continue };
        let row = run_without(runs, base, &set)?;
        let cause = Cause {
            conditions: set.iter().map(|one| one.factor.clone()).collect(),
            severity: Some(row.severity),
            rare_event_differs: rare_event_differs(scenario, base, &row),
            replay: row.replay.clone(),
            ..Cause::single(first)
        };
        tested.push((cause, set));
    }
    let selected = found.seeds.as_ref().map_or(&[][..], |seeds| &seeds.seeds);
    let mut batches = causes::other_seeds(runs, base.seed, selected);
    batches.truncate(batches_max);
    causes::repeat_with_other_seeds(runs, base, found.target, &batches, &mut tested)?;

    let untested = taken.iter().filter(|step| found.removal_of(step).is_none());
    let untested = untested.map(|step| Cause::untested(step.switch()));
    let all = tested.into_iter().map(|(cause, _)| cause).chain(untested);
    let mut all = Vec::from_iter(all);
    mark_twins(scenario, found, &mut all);
    Ok((all, redundancy.is_complete && is_conclusive))
}

/// Returns whether a removal that keeps the severity belongs in the search for redundant causes.
/// Without a repair, a harmless fault could become an outage and hide the effect of the others.
fn may_be_redundant(
    scenario: &Scenario,
    base: &RunSummary,
    changes: &[&ButFor],
    taken: &[&Step],
    change: &ButFor,
) -> bool {
    let of_factor = taken.iter().filter(|step| step.factor.as_ref() == Some(&change.factor));
    let own = scenario.switched_step(&change.factor).map(|(_, step)| step);
    let steps: Vec<&Step> = of_factor.copied().chain(own).collect();
    // Its factor is a cause already, and removes it together with the other steps.
    let is_part_of_cause = own.is_some_and(|step| {
        changes.iter().any(|one| Some(&one.factor) == step.factor.as_ref() && one.passes())
    });
    // The steps of a factor with several are candidates one by one.
    steps.len() <= 1
        && !steps.iter().any(|step| is_repair(step))
        && !is_part_of_cause
        && by_impact(change, base.severity, base.lost_seconds()) != Role::Worsens
}
