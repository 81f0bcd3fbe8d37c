//! The cut sets of a scenario, with reactive and with forced operators.

use serde::{Deserialize, Serialize};

use super::factors::FactorSpace;
use super::search::{CutSetSearchReport, Plan, expected_runs, mediators, search};
use crate::assumptions::assumptions;
use crate::counterfactual::opposite_level;
use crate::runs::{RunStats, Runs};
use harness_analysis::cutsets::CutSetSearchResult;
use harness_analysis::cutsets::literal::MAX_FACTORS;
use harness_scenario::outcome::{OutagePeriod, Severity};

/// The result of both searches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CutSetAnalysis {
    /// The name of the scenario.
    pub scenario: String,
    /// The hash of its text.
    pub text: String,
    /// The hash of the program that executed the runs.
    pub build: String,
    /// The severity that counts as failure.
    pub target: Severity,
    /// The outage that counts as failure instead of `target`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<OutagePeriod>,
    /// The description of the rare event, if the scenario has one.
    #[serde(rename = "lottery")]
    pub rare_event: Option<String>,
    /// What the runs assume, although no source documents it.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// The searches: first with reactive operators, then with forced steps.
    #[serde(rename = "families")]
    pub searches: Vec<CutSetSearchReport>,
    /// The skipped searches and runs, each with the constraint that forbids them.
    #[serde(rename = "left_out", default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
    /// The cost.
    #[serde(rename = "tally")]
    pub stats: RunStats,
}

impl CutSetAnalysis {
    /// Names what counts as failure: `total`, or `the outage of pay`.
    pub fn describe_target(&self) -> String {
        crate::story::name_target(self.target, self.outage.as_ref())
    }
}

/// Searches for cut sets with reactive operators, and again with the relevant steps forced.
///
/// Reactive operators do nothing without the rare event, so the first search uses only seeds for
/// which it occurs. Forced steps run with any seed. The second search is skipped if the scenario
/// forbids it.
///
/// # Errors
/// See [`Runs::execute`]; or the search has too many factors.
pub fn analyze_cut_sets(runs: &Runs, plan: &Plan) -> Result<CutSetAnalysis, String> {
    let scenario = runs.scenario().clone();
    let named = plan.factors.as_deref();
    let space = FactorSpace::of(&scenario, plan.settings.clone(), named, &[]);
    if space.factors.len() > MAX_FACTORS {
        return Err(format!(
            "a search can have at most {MAX_FACTORS} factors or steps, not {}; select some with \
             --factors, for example the causes that `anatomy explain` finds",
            space.factors.len()
        ));
    }
    let conditioned = scenario.rare_event.is_some();
    // The second search depends on the result of the first.
    let forced = |first: &CutSetSearchResult| -> Option<(Vec<String>, FactorSpace)> {
        let forced = plan.force.clone().unwrap_or_else(|| mediators(&scenario, &space, first));
        let set = |settings, factor: &String| {
            opposite_level::with(&scenario, &settings, factor, "forced")
        };
        let settings = forced.iter().fold(plan.settings.clone(), set);
        let space = FactorSpace::of(&scenario, settings, named, &forced);
        (!forced.is_empty()).then_some((forced, space))
    };
    let runs_after = |first: &CutSetSearchResult| match forced(first) {
        Some((_, space)) if space.forbidden(&scenario).is_none() => {
            expected_runs(plan, &space, &scenario)
        }
        _ => 0,
    };
    let reacts = scenario.acts.iter().flat_map(|act| &act.steps).any(|step| step.symptom.is_some());
    let name = if reacts { "the staff react to symptoms" } else { "the steps run as written" };
    let mut searches = vec![search(runs, plan, name, &space, conditioned, &runs_after)?];
    if let Some((forced, space)) = forced(&searches[0].result) {
        let verb = if forced.len() == 1 { "runs" } else { "run" };
        let name = format!("{} always {verb}", forced.join(", "));
        match space.forbidden(&scenario) {
            Some(constraint) => runs.record_skipped(&name, constraint),
            None => searches.push(search(runs, plan, &name, &space, false, &|_| 0)?),
        }
    }
    Ok(CutSetAnalysis {
        scenario: scenario.name.clone(),
        text: scenario.text(),
        build: runs.build(),
        target: plan.target,
        outage: runs.focused_outage(),
        rare_event: scenario.rare_event.as_ref().map(|event| event.doc.clone()),
        assumptions: assumptions(&scenario, &plan.settings),
        searches,
        skipped: runs.skipped(),
        stats: runs.stats(),
    })
}
