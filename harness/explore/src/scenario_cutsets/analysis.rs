//! The cut sets of a scenario, with reactive and with forced operators.

use serde::{Deserialize, Serialize};

use super::factors::FactorSpace;
use super::search::{CutSetSearchReport, Plan, expected_runs, mediators, search};
use crate::assumptions::assumptions;
use crate::counterfactual::{opposite_level, removal};
use crate::runs::{RunStats, Runs};
use harness_analysis::cutsets::CutSetSearchResult;
use harness_analysis::cutsets::literal::MAX_FACTORS;
use harness_scenario::outcome::{OutagePeriod, Severity};
use harness_scenario::{Act, Scenario, Settings, Step};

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
        crate::wording::name_target(self.target, self.outage.as_ref())
    }
}

/// Returns the factors and the steps without one that precede an outage, unless a factor is known to precede it.
fn with_earlier_steps(
    scenario: &Scenario,
    settings: &Settings,
    outage: &OutagePeriod,
) -> Option<Vec<String>> {
    let is_earlier = |(act, step): &(&Act, &Step)| {
        let at = act.starts.plus(scenario.step_time(act, step, settings));
        scenario.calendar.offset_of(at) < outage.decided_at(scenario)
    };
    let earlier =
        Vec::from_iter(removal::removable_steps(scenario).filter(is_earlier).map(|it| it.1));
    let factors =
        scenario.factors.iter().filter(|it| it.levels.len() > 1).map(|it| it.name.clone());
    let factors = Vec::from_iter(factors);
    // A rule can act at any later time.
    let precedes = |name: &String| {
        !scenario.decides_only_steps(name)
            || earlier.iter().any(|it| it.rule.is_none() && it.is_switched_by(name))
    };
    let steps = earlier.iter().filter(|step| step.factor.is_none()).map(|step| step.switch());
    (!factors.is_empty() && !factors.iter().any(precedes))
        .then(|| factors.iter().cloned().chain(steps).collect())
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
    let of_outage = runs
        .focused_outage()
        .and_then(|outage| with_earlier_steps(&scenario, &plan.settings, &outage));
    let named = plan.factors.as_deref().or(of_outage.as_deref());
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
    let reacts = scenario.steps().any(|step| step.symptom.is_some());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_searched_if_every_factor_follows_the_outage() {
        let text = "title = 'A'
            world = 'etcd'
            time-zero = 2024-05-14T12:00:00Z
            cluster = { zones = ['a'], etcd-members = 1 }
            workload = { patience = '1s', journey = [{ name = 'w', entry = 'write', rate = 1, objective = 0.9 }] }
            act = [{ name = 'a', starts = '12:00', ends = '12:09' }]
            factor = [{ name = 'repair', kind = 'fault', levels = ['on', 'off'] }]
            step = [
                { act = 'a', at = '+10s', actor = 'x', action = 'power-off', on = 'etcd-1' },
                { act = 'a', at = '+99s', actor = 'x', action = 'heal', factor = 'repair' },
            ]";
        let scenario = Scenario::parse("a", "a.toml", text).expect("a scenario");
        let searched = |start: i64| {
            let outage = serde_json::json!({
                "start": start, "end": 400, "has_ended": true, "journeys": [], "requests": 1, "failed": 1,
                "lost_seconds": 1, "latency": 0,
            });
            let outage = serde_json::from_value(outage).expect("an outage");
            with_earlier_steps(&scenario, &scenario.defaults(), &outage)
        };
        assert_eq!(searched(10), Some(vec!["repair".to_owned(), "step.1".to_owned()]));
        assert_eq!(searched(100), None);
    }
}
