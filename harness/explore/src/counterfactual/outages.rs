//! The causes of each outage of a run. A step that comes after its beginning is none of them.

use super::but_for::{ButFor, is_less, is_removal};
use super::cause_search::{find_causes, run_without};
use super::causes::Cause;
use super::explanation::{Explanation, OutageCauses};
use super::removal::planned;
use crate::runs::{Focus, RunSummary, Runs};
use harness_analysis::stats::Verdict;
use harness_scenario::Scenario;
use harness_scenario::outcome::OutagePeriod;

/// A change must prolong an outage by more seconds than this to count as its end.
const PROLONGED_MIN: i64 = 20;

/// The causes of smaller outages than so many are tested only with the first batch of other seeds.
const THOROUGH_MAX: usize = 2;

/// Explains each outage of `base`, with the changes that `found` has tried.
pub(crate) fn explain_outages(
    runs: &Runs,
    base: &RunSummary,
    found: &Explanation,
) -> Result<Vec<OutageCauses>, String> {
    let scenario = runs.scenario();
    let explain = |number: usize| {
        let focus = Focus::of(scenario, base, number)?;
        let (mut changes, mut barriers, mut ended_by) = (Vec::new(), Vec::new(), Vec::new());
        let (decided, mut worsened_by) = (focus.outage.decided_at(scenario), Vec::new());
        for change in found.changes() {
            let row = run_without(runs, base, &[change])?;
            let period = focus.period_in(&row);
            let verdict = runs.judge_by(&row, period.is_some());
            let is_longer =
                period.as_ref().is_some_and(|it| is_prolonged(&focus.outage, it.end, &row));
            if is_removal(scenario, change)
                && !change.rare_event_differs
                && !is_later(scenario, base, &change.factor, focus.outage.end as f64)
                && is_less(focus.lost_in(&row), focus.outage.lost_seconds)
                && is_less(change.lost_seconds, base.lost_seconds())
                && runs.is_conclusive(&row)
            {
                worsened_by.push(change.factor.clone());
            }
            if change.to == "off" && focus.outage.has_ended && is_longer {
                ended_by.push(change.factor.clone());
            }
            if change.from == "off" && verdict == Verdict::Safe {
                barriers.extend(
                    row.remaining_of(&focus.outage).is_none().then(|| change.factor.clone()),
                );
            } else if !is_later(scenario, base, &change.factor, decided) {
                changes.push(change.with_verdict(verdict));
            }
        }
        let changes: Vec<&ButFor> = changes.iter().collect();
        let (mut causes, redundancy_searched) = match shares_causes(base, found, &changes) {
            true => (found.causes.clone(), found.redundancy_searched),
            false => {
                let batches = if number <= THOROUGH_MAX { usize::MAX } else { 1 };
                runs.with_focus(&focus, || find_causes(runs, base, found, &changes, batches))?
            }
        };
        causes.retain(|one| one.tested || !is_later(scenario, base, &one.conditions[0], decided));
        count_remaining(runs, (base, &focus.outage), found, &mut causes)?;
        worsened_by.retain(|name| causes.iter().all(|cause| !cause.conditions.contains(name)));
        Ok(OutageCauses {
            outage: focus.outage,
            causes,
            redundancy_searched,
            barriers,
            ended_by,
            worsened_by,
        })
    };
    (1..=base.outages.len()).map(explain).collect()
}

/// Whether an outage is clearly longer in another run, in which it lasts until `end`.
pub(crate) fn is_prolonged(outage: &OutagePeriod, end: i64, other: &RunSummary) -> bool {
    let outlasts_run = end > outage.end && end as f64 >= other.ended().floor();
    outlasts_run || end > outage.end + PROLONGED_MIN
}

/// Notes for each cause of an outage how many requests of its period fail without it.
pub(crate) fn count_remaining(
    runs: &Runs,
    (base, outage): (&RunSummary, &OutagePeriod),
    found: &Explanation,
    causes: &mut [Cause],
) -> Result<(), String> {
    for cause in causes.iter_mut().filter(|cause| cause.tested) {
        let changes = found.changes_named(&cause.conditions);
        cause.remaining = run_without(runs, base, &changes)?.remaining_of(outage);
    }
    Ok(())
}

/// Whether the only outage of a run has the causes of the target, so that no further run is needed:
/// each is a single removal, and the same `changes` prevent both.
fn shares_causes(base: &RunSummary, found: &Explanation, changes: &[&ButFor]) -> bool {
    let of_outage = changes.iter().filter(|one| one.passes()).map(|one| &one.factor);
    let of_target = found.changes().filter(|one| one.from != "off" && one.passes());
    base.outages.len() == 1
        && found.reaches
        && !found.causes.is_empty()
        && found.causes.iter().all(|cause| cause.conditions.len() == 1)
        && of_outage.eq(of_target.map(|one| &one.factor))
}

/// Whether a factor or a switch only decides steps, and the run took none of them before `at`.
fn is_later(scenario: &Scenario, base: &RunSummary, name: &str, at: f64) -> bool {
    let mut before = base.steps.iter().filter(|step| step.taken && step.decided_at() < at);
    scenario.decides_only_steps(name)
        && !before.any(|step| planned(scenario, step).is_some_and(|it| it.is_switched_by(name)))
}
