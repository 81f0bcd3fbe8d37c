//! Runs all analyses of one run.

use std::sync::Arc;

use crate::assumptions::assumptions;
use crate::counterfactual::Explanation;
use crate::counterfactual::but_for::{but_for, but_for_steps};
use crate::counterfactual::cause_search::{find_causes, run_without};
use crate::counterfactual::latent_timeline::{LatentCondition, Removal, tested_latent_conditions};
use crate::counterfactual::necessity::necessity;
use crate::counterfactual::outages::explain_outages;
use crate::counterfactual::removal::{planned, removable_steps};
use crate::counterfactual::step_order::order;
use crate::counterfactual::violations::explain_violations;
use crate::counterfactual::windows::windows;
use crate::experiments::{Attributed, Retests, attribute};
use crate::runs::{Extent, RunQuery, RunStats, RunSummary, Runs};
use harness_analysis::stats::Verdict;
use harness_scenario::causes::Graph;
use harness_scenario::outcome::{Severity, StepOutcome};
use harness_scenario::{Scenario, Settings};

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

/// Explains a run.
///
/// # Errors
/// As [`Runs::execute`].
pub fn explain(runs: &Runs, plan: &Plan) -> Result<Explanation, String> {
    runs.expect_runs(expected_runs(runs.scenario(), plan));
    let query = RunQuery::new(plan.settings.clone(), plan.seed, Extent::FullRun);
    let base: Arc<RunSummary> = runs.reference("the run itself", &query)?;
    let target = plan.target.unwrap_or(base.severity.max(Severity::Degraded));
    let reaches = runs.judge(&base, target) == Verdict::Fail;
    // A comparison with an inconclusive run would show nothing either.
    let (but_for, steps) = match base.shows_nothing() {
        true => (Vec::new(), Vec::new()),
        false => {
            let factors = but_for(runs, &base, target)?;
            let steps = but_for_steps(runs, &base, target, &factors)?;
            (factors, steps)
        }
    };
    // Runs of real programs are slow, and a rare finding needs many other seeds.
    if plan.pairs > 0 && !base.shows_nothing() && runs.scenario().has_real_programs(&plan.settings)
    {
        let mut text = format!("seed {}: {}", plan.seed, base.severity.name());
        for change in but_for.iter().chain(&steps) {
            text += &format!("\n  with {}={}: {}", change.factor, change.to, change.result_name());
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
        since: base.start_of(target),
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
        crate::counterfactual::outages::count_remaining(
            runs,
            (&base, period),
            &found,
            &mut causes,
        )?;
        found.causes = causes;
    }
    found.outages = explain_outages(runs, &base, &found)?;
    found.violations = explain_violations(runs, &base, &found)?;
    let retests = Retests::run(runs, &base, &found)?;
    retests.mark_undecided(&mut found);
    found.assign_roles(runs.scenario());
    let Attributed { graph, story } = attribute(runs, &base, &found, &retests)?;
    found.story = story;
    found.latent_conditions = latent_conditions(runs, &base, &found, &graph)?;
    Ok(Explanation { skipped: runs.skipped(), stats: runs.stats(), ..found })
}

/// Estimates the number of runs: one for each step and factor, and a dozen to confirm the causes.
fn expected_runs(scenario: &Scenario, plan: &Plan) -> usize {
    removable_steps(scenario).count() + (scenario.factors.len() + 1) * (1 + plan.pairs) + 12
}

/// Returns the latent conditions. The run without a step decides which events are its effects.
fn latent_conditions(
    runs: &Runs,
    base: &RunSummary,
    found: &Explanation,
    graph: &Graph,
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
    Ok(tested_latent_conditions(scenario, base, graph, &removals))
}
