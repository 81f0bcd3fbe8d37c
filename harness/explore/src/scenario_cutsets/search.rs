//! One search for cut sets, with the evidence and the fixes for its report.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::condition::Condition;
use super::confirmation::{Confirmed, cell_of, cut_seeds, safe_seeds, search_and_confirm};
use super::factors::{FactorLevels, FactorSpace};
use super::run_evaluator::{RunEvaluator, runs_of_cell};
use crate::counterfactual::step_order::{Swap, order};
use crate::counterfactual::windows::{Window, windows};
use crate::runs::{Extent, RunQuery, RunSummary, Runs, conditioned_seeds};
use harness_analysis::cutsets::{
    Cut, CutSetSearchResult, Forecast, Literal, Literals, Options, Replication, Set, moebius,
};
use harness_analysis::fixes::{self, Limit};
use harness_analysis::stats::{Interval, Sprt, Verdict};
use harness_scenario::{Scenario, Settings};

pub use super::confirmation::WithdrawnCutSet;
pub use super::plan::Plan;

/// A cut set with its evidence.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CutSet {
    /// The factors that must be present, and the barriers that must be absent (`no …`).
    pub conditions: Vec<Condition>,
    /// The number of conditions.
    pub order: usize,
    /// The share of failures in the search.
    pub seen: Interval,
    /// The share of failures with new seeds.
    pub fresh: Interval,
    /// Whether the new seeds confirm the cut set.
    #[serde(rename = "held")]
    pub replication: Replication,
    /// The conditions that may be unnecessary: no cell without them was found to be safe.
    pub unproven: Vec<Condition>,
    /// The seeds of the search.
    pub seeds: Vec<u64>,
    /// When the first failing run reached the severity, in seconds from the time zero of the
    /// scenario.
    pub since: Option<i64>,
    /// The command that replays this run.
    pub replay: String,
    /// The result with two steps in reverse order.
    pub swaps: Vec<Swap>,
    /// The time windows in which the steps cause the failure.
    pub windows: Vec<Window>,
}

/// A maximal safe set with its evidence.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SafeSetReport {
    /// The changes that make the most harmful cell safe.
    pub without: Vec<Condition>,
    /// The share of failures in the search and with new seeds, or `None` if the verdict follows from other
    /// cells.
    pub seen: Option<Interval>,
    /// The number of tried seeds, if the rare event occurred with none of them.
    #[serde(rename = "in_vain")]
    pub seeds_without_event: Option<u64>,
}

/// A set of changes that breaks every cut set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Fix {
    /// The changes.
    pub changes: Vec<Condition>,
    /// Their total cost.
    pub cost: u64,
    /// The share of failures with new seeds and every other factor harmful. None for an
    /// untested fix.
    pub fresh: Option<Interval>,
    /// Whether the new seeds confirm that the fix prevents the failure.
    #[serde(rename = "held")]
    pub replication: Option<Replication>,
}

/// The contribution of an interaction beyond those of its subsets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Dividend {
    /// The factors.
    pub factors: Vec<String>,
    /// The Möbius coefficient.
    pub value: i64,
}

/// The result of one search.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CutSetSearchReport {
    /// The name of the search.
    pub name: String,
    /// The settings of all cells that differ from the defaults.
    pub background: Vec<String>,
    /// Whether the rare event occurs with all seeds.
    pub conditioned: bool,
    /// The test that gives the verdicts. Older files do not have it.
    #[serde(default)]
    pub test: Option<Sprt>,
    /// Whether the outcome varies between seeds, so that `test` is stricter than that of the plan.
    #[serde(default)]
    pub varies: bool,
    /// The steps that the search does not vary.
    #[serde(default)]
    pub fixed_steps: Vec<String>,
    /// The cut sets that new seeds have refuted. No other part of the result contains them.
    #[serde(default)]
    pub withdrawn: Vec<WithdrawnCutSet>,
    /// The factors, numbered as in `result`.
    pub factors: Vec<FactorLevels>,
    /// The cut sets, the shortest first.
    pub cuts: Vec<CutSet>,
    /// The maximal safe sets.
    pub safe: Vec<SafeSetReport>,
    /// The fixes, the cheapest first.
    pub fixes: Vec<Fix>,
    /// The interactions.
    pub dividends: Vec<Dividend>,
    /// The Shapley value of each factor.
    pub shapley: Vec<f64>,
    /// The result by factor numbers.
    #[serde(rename = "answer")]
    pub result: CutSetSearchResult,
}

/// How many fixes get new seeds, besides those that are maximal safe sets.
const CONFIRMED_FIXES: usize = 3;
/// Larger fixes are impractical.
const LIMIT: Limit = Limit { changes: 4, cost: u64::MAX };

fn options(plan: &Plan, space: &FactorSpace, scenario: &Scenario) -> Options {
    Options {
        budget: plan.budget,
        protective: space.off_by_default(scenario) | space.repairs(scenario),
        barrier_search: plan.barrier_search,
    }
}

/// Estimates the runs of a search over any seeds that has not begun; 0 if it has too many factors.
pub(crate) fn expected_runs(plan: &Plan, space: &FactorSpace, scenario: &Scenario) -> usize {
    let options = options(plan, space, scenario);
    Forecast::new(space.factors.len(), &options).map_or(0, |forecast| {
        let cells = forecast.remaining() * runs_of_cell(&plan.test) as usize;
        cells + confirmation_runs(plan, false, forecast.result())
    })
}

/// Estimates the runs that confirm cut sets and safe sets with new seeds, and those that select the seeds.
fn confirmation_runs(plan: &Plan, conditioned: bool, result: &CutSetSearchResult) -> usize {
    let (cuts, each) = (result.cuts.len(), runs_of_cell(&plan.test) as usize);
    let safe = safe_seeds(plan, conditioned, cuts > 0).max(each);
    let seeds = cuts * plan.fresh.max(each) + result.safe.len() * safe;
    seeds * if conditioned { 1 + conditioned_seeds::TRIED_FOR_EACH } else { 1 }
}

/// Searches for the cut sets of a factor space. `runs_after` estimates how many runs the analysis
/// needs after a search with this result.
///
/// # Errors
/// See [`Runs::execute`].
pub fn search(
    runs: &Runs,
    plan: &Plan,
    name: &str,
    space: &FactorSpace,
    conditioned: bool,
    runs_after: &dyn Fn(&CutSetSearchResult) -> usize,
) -> Result<CutSetSearchReport, String> {
    let scenario = runs.scenario().clone();
    let options = options(plan, space, &scenario);
    let runs_after = |result: &CutSetSearchResult| {
        confirmation_runs(plan, conditioned, result) + runs_after(result)
    };
    let Confirmed { mut evaluator, result, withdrawn, varies } =
        search_and_confirm(runs, plan, space, conditioned, &options, &runs_after)?;
    let plan = &Plan { test: evaluator.test(), ..plan.clone() };
    let of_cuts = Plan { fresh: cut_seeds(plan, varies), ..plan.clone() };
    let of_fixes = Plan { fresh: safe_seeds(plan, conditioned, true), ..plan.clone() };
    let cuts = result.cuts.iter();
    let cuts =
        cuts.map(|cut| report(runs, &of_cuts, space, &mut evaluator, result.protective, cut));
    let cuts: Vec<CutSet> = cuts.collect::<Result<_, _>>()?;
    let literals: Vec<Literals> = result.cuts.iter().map(|cut| cut.literals).collect();
    let dividends = moebius::dividends(&literals);
    let shapley = moebius::shapley(space.factors.len(), &dividends);
    let mut safe = Vec::new();
    for one in &result.safe {
        // A cell without runs has no seeds, and selecting them would cost runs.
        let seeds_without_event = match one.finding {
            Some(_) if conditioned => {
                let seeds = evaluator.select_seeds(one.cell, 1)?;
                (!seeds.conditioned).then_some(seeds.tried)
            }
            _ => None,
        };
        let seen = one.finding.map(|finding| finding.share());
        safe.push(SafeSetReport {
            without: space.conditions(one.missing),
            seen,
            seeds_without_event,
        });
    }
    let factors_of = |set: Set| set.iter().map(|n| space.factors[n].name.clone()).collect();
    let mut report = CutSetSearchReport {
        name: name.to_owned(),
        background: overrides(&scenario, &space.background),
        conditioned,
        test: Some(plan.test),
        varies,
        fixed_steps: space.fixed_steps(&scenario),
        withdrawn,
        factors: space.factors.clone(),
        cuts,
        safe,
        fixes: find_fixes(&of_fixes, space, &mut evaluator, &result)?,
        dividends: dividends
            .iter()
            .map(|(set, value)| Dividend { factors: factors_of(*set), value: *value })
            .collect(),
        shapley,
        result,
    };
    report.withdraw_refuted();
    Ok(report)
}

fn overrides(scenario: &Scenario, settings: &Settings) -> Vec<String> {
    settings.non_defaults(scenario).map(|(name, to)| format!("{name}={to}")).collect()
}

/// Collects the evidence of a cut set.
fn report(
    runs: &Runs,
    plan: &Plan,
    space: &FactorSpace,
    evaluator: &mut RunEvaluator,
    barriers: Set,
    cut: &Cut,
) -> Result<CutSet, String> {
    let cell = cell_of(cut, barriers);
    let hits = cut.support.iter().map(|one| one.finding.hits).sum();
    let seen: u64 = cut.support.iter().map(|one| one.finding.runs).sum();
    let tried = evaluator.tried_seeds(cell, seen as usize).max(1);
    let seeds = evaluator.select_seeds(cell, tried)?.seeds;
    let seeds: Vec<u64> = seeds.into_iter().take(tried).collect();
    let rows = evaluator.execute("cut sets", cell, &seeds)?;
    let failing = rows.iter().find(|row| row.reaches(plan.target));
    let fresh = evaluator.confirm(cell, plan.fresh)?;
    let swaps = failing.map_or(Ok(Vec::new()), |row| order(runs, row, plan.target))?;
    let timed = failing.filter(|_| plan.timing);
    let windows = timed.map_or(Ok(Vec::new()), |row| time_windows(runs, plan, row))?;
    Ok(CutSet {
        conditions: space.conditions(cut.literals),
        order: cut.order,
        seen: harness_analysis::stats::wilson(hits, seen),
        fresh: fresh.share(),
        replication: Replication::of(&fresh, Verdict::Fail, &plan.test),
        unproven: space.conditions(cut.unproven),
        since: failing.and_then(|row| row.start_of(plan.target)),
        replay: failing.map_or_default(|row| row.replay.clone()),
        seeds,
        swaps,
        windows,
    })
}

fn time_windows(runs: &Runs, plan: &Plan, row: &Arc<RunSummary>) -> Result<Vec<Window>, String> {
    // The run may have stopped before its last step was due.
    let whole = RunQuery::new(row.key.settings.clone(), row.seed, Extent::FullRun);
    let row = runs.execute("complete runs of cut sets", &[whole])?.remove(0);
    windows(runs, &row, plan.target)
}

fn minimal_fixes(plan: &Plan, space: &FactorSpace, cuts: &[Literals]) -> Vec<fixes::Fix> {
    if cuts.is_empty() {
        return Vec::new();
    }
    let cost = |literal: Literal| {
        let factor = &space.factors[literal.factor()];
        plan.costs.get(&factor.name).copied().unwrap_or(Some(1))
    };
    fixes::plan(cuts, cost, LIMIT).fixes
}

/// Returns the fixes that new seeds do not refute, with every other factor harmful. After an
/// inconclusive run, a cut set can have a condition that only makes the failure visible, so every fix is tested.
fn find_fixes(
    plan: &Plan,
    space: &FactorSpace,
    evaluator: &mut RunEvaluator,
    result: &CutSetSearchResult,
) -> Result<Vec<Fix>, String> {
    let cuts: Vec<Literals> = result.cuts.iter().map(|cut| cut.literals).collect();
    let worst = Set::below(space.factors.len()) - result.protective;
    let mut reports = Vec::new();
    for (n, fix) in minimal_fixes(plan, space, &cuts).iter().enumerate() {
        let cell = (worst - fix.changes.present()) | fix.changes.absent();
        // The new seeds of a maximal safe set are in the cache.
        let is_tested = n < CONFIRMED_FIXES
            || !evaluator.inconclusive_cells().is_empty()
            || result.safe.iter().any(|safe| safe.cell == cell);
        let fresh = is_tested.then(|| evaluator.confirm(cell, plan.fresh)).transpose()?;
        let replication = fresh.map(|found| Replication::of(&found, Verdict::Safe, &plan.test));
        let is_unknown = replication == Some(Replication::Undecided)
            && evaluator.inconclusive_cells().contains(&cell);
        if is_unknown || replication == Some(Replication::Refuted) {
            continue;
        }
        reports.push(Fix {
            changes: space.conditions(fix.changes),
            cost: fix.cost,
            fresh: fresh.map(|found| found.share()),
            replication,
        });
    }
    Ok(reports)
}

/// Returns the reactive human factors in any cut set that can be forced.
pub(crate) fn mediators(
    scenario: &Scenario,
    space: &FactorSpace,
    result: &CutSetSearchResult,
) -> Vec<String> {
    let mut found: Vec<String> =
        result.cuts.iter().flat_map(|cut| space.mediators(scenario, cut.literals)).collect();
    found.sort();
    found.dedup();
    found
}
