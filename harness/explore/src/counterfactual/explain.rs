//! Runs all analyses of one run.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::but_for::{ButFor, but_for, but_for_steps, by_impact, is_removal, rare_event_differs};
use super::causes::{self, Cause};
use super::latent_timeline::{LatentCondition, Removal, tested_latent_conditions};
use super::necessity::{Necessity, necessity};
use super::outages::{OutageCauses, explain_outages};
use super::redundancy::{apply, redundant_sets};
use super::removal::{is_repair, planned, taken_steps};
use super::role::Role;
use super::step_order::{Swap, order};
use super::violations::{ViolationCauses, explain_violations};
use super::windows::{Window, windows};
use crate::assumptions::assumptions;
use crate::runs::summary::Impact;
use crate::runs::{Extent, RunQuery, RunStats, RunSummary, Runs, Seeds};
use crate::story::{Sentence, story};
use harness_scenario::outcome::{Severity, StepOutcome};
use harness_scenario::{Scenario, Settings, Step};

/// The run to explain, and the extent of the analysis.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The settings of the run.
    pub settings: Settings,
    /// The seed.
    pub seed: u64,
    /// The severity to explain; none for that of the run.
    pub target: Option<Severity>,
    /// The number of seeds for necessity and sufficiency; 0 to leave them out.
    pub pairs: usize,
    /// Whether to search for the time windows of steps.
    pub timing: bool,
}

/// The explanation of a run. Times are seconds from the scenario's zero.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Explanation {
    /// The scenario's name.
    pub scenario: String,
    /// A hash of its text.
    pub text: String,
    /// A hash of the program that executed the runs.
    pub build: String,
    /// The seed.
    pub seed: u64,
    /// Every setting.
    pub settings: Settings,
    /// The severity of the run.
    pub severity: Severity,
    /// The severity to explain.
    pub target: Severity,
    /// Whether the run reaches `target`.
    pub reaches: bool,
    /// When the run first reached it.
    pub since: Option<i64>,
    /// The run's digest.
    pub digest: String,
    /// The command that repeats the run.
    pub replay: String,
    /// The impact on each journey.
    pub impact: Vec<Impact>,
    /// What the runs assume, although no source documents it.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// The story of the run in a few sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub story: Vec<Sentence>,
    /// The causes of each outage, the largest loss first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<OutageCauses>,
    /// The causes of the violations, unless `target` is their lost data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<ViolationCauses>,
    /// The removals that prevent `target`, and the steps that could not be removed.
    #[serde(default)]
    pub causes: Vec<Cause>,
    /// Whether the search for redundant causes was complete.
    #[serde(default)]
    pub redundancy_searched: bool,
    /// The latent conditions.
    #[serde(rename = "armed")]
    pub latent_conditions: Vec<LatentCondition>,
    /// The effect of changing each factor alone.
    pub but_for: Vec<ButFor>,
    /// The effect of leaving out each step alone, unless its factor does the same.
    #[serde(default)]
    pub steps: Vec<ButFor>,
    /// The effect of swapping two steps.
    pub order: Vec<Swap>,
    /// The time windows of steps.
    pub windows: Vec<Window>,
    /// The seeds of `necessity`.
    pub seeds: Option<Seeds>,
    /// Necessity and sufficiency of each factor.
    pub necessity: Vec<Necessity>,
    /// Runs that the scenario's constraints forbid, with the constraint.
    #[serde(rename = "left_out", default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
    /// The number and the cost of the runs.
    #[serde(rename = "tally")]
    pub stats: RunStats,
}

/// Explains a run.
///
/// # Errors
/// As [`Runs::execute`].
pub fn explain(runs: &Runs, plan: &Plan) -> Result<Explanation, String> {
    let query = RunQuery::new(plan.settings.clone(), plan.seed, Extent::FullRun);
    let base: Arc<RunSummary> = runs.reference("the run itself", &query)?;
    let target = plan.target.unwrap_or(base.severity.max(Severity::Degraded));
    let but_for = but_for(runs, &base, target)?;
    let steps = but_for_steps(runs, &base, target)?;
    let reaches = base.reaches(target);
    // Runs of real programs are slow, and a rare finding needs many other seeds.
    if plan.pairs > 0 && runs.scenario().has_real_programs(&plan.settings) {
        let mut text = format!("seed {}: {}", plan.seed, base.severity.name());
        for change in but_for.iter().chain(&steps) {
            text +=
                &format!("\n  with {}={}: {}", change.factor, change.to, change.severity.name());
        }
        runs.report_early(&text);
    }
    // Moving a step can only show what prevents `target`.
    let order = if reaches { order(runs, &base, target)? } else { Vec::new() };
    let windows = match plan.timing && reaches {
        true => windows(runs, &base, target)?,
        false => Vec::new(),
    };
    let (seeds, necessity) = match plan.pairs {
        0 => (None, Vec::new()),
        count => necessity(runs, &base, target, count).map(|(s, n)| (Some(s), n))?,
    };
    let mut found = Explanation {
        scenario: runs.scenario().name.clone(),
        text: runs.scenario().text(),
        build: runs.build(),
        seed: plan.seed,
        settings: plan.settings.clone(),
        severity: base.severity,
        target,
        reaches,
        since: base.since(target),
        digest: base.digest.clone(),
        replay: base.replay.clone(),
        impact: base.impact.clone(),
        assumptions: assumptions(runs.scenario(), &plan.settings),
        story: Vec::new(),
        outages: Vec::new(),
        violations: Vec::new(),
        causes: Vec::new(),
        redundancy_searched: false,
        latent_conditions: Vec::new(),
        but_for,
        steps,
        order,
        windows,
        seeds,
        necessity,
        skipped: Vec::new(),
        stats: RunStats::default(),
    };
    if reaches {
        (found.causes, found.redundancy_searched) =
            find_causes(runs, &base, &found, &found.changes().collect::<Vec<_>>(), usize::MAX)?;
    }
    if let Some(period) = &base.degradation {
        let mut causes = std::mem::take(&mut found.causes);
        super::outages::count_remaining(runs, (&base, period), &found, &mut causes)?;
        found.causes = causes;
    }
    found.outages = explain_outages(runs, &base, &found)?;
    found.violations = explain_violations(runs, &base, &found)?;
    found.assign_roles(runs.scenario());
    found.story = story(runs.scenario(), &base, Some(&found));
    found.latent_conditions = latent_conditions(runs, &base, &found)?;
    Ok(Explanation { skipped: runs.skipped(), stats: runs.stats(), ..found })
}

/// Returns the complete run without these conditions.
pub(super) fn run_without(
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
pub(super) fn find_causes(
    runs: &Runs,
    base: &RunSummary,
    found: &Explanation,
    changes: &[&ButFor],
    batches_max: usize,
) -> Result<(Vec<Cause>, bool), String> {
    let scenario = runs.scenario();
    let removals = changes.iter().copied().filter(|one| is_removal(scenario, one));
    let (preventing, mut others): (Vec<_>, Vec<_>) = removals.partition(|one| !one.reaches);
    let taken = taken_steps(scenario, base);
    others.retain(|one| may_be_redundant(scenario, base, changes, &taken, one));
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
    Ok((all.collect(), redundancy.is_complete))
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
        changes.iter().any(|one| Some(&one.factor) == step.factor.as_ref() && !one.reaches)
    });
    // The steps of a factor with several are candidates one by one.
    steps.len() <= 1
        && !steps.iter().any(|step| is_repair(step))
        && !is_part_of_cause
        && by_impact(change, base.severity, base.lost_seconds()) != Role::Worsens
}

/// Returns the latent conditions. The run without a step decides which events are its effects.
fn latent_conditions(
    runs: &Runs,
    base: &RunSummary,
    found: &Explanation,
) -> Result<Vec<LatentCondition>, String> {
    let scenario = runs.scenario();
    let removal = |step: &StepOutcome| -> Result<Option<Removal>, String> {
        let change = planned(scenario, step).and_then(|step| found.removal_of(step));
        let Some(change) = change.filter(|_| step.taken) else { return Ok(None) };
        let timeline = run_without(runs, base, &[change])?.timeline.clone();
        Ok(Some(Removal { timeline, role: change.role }))
    };
    let removals: Vec<Option<Removal>> =
        base.steps.iter().map(removal).collect::<Result<_, _>>()?;
    Ok(tested_latent_conditions(scenario, base, &removals))
}
