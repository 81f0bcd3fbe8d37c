//! Searches a seed whose run has the phases of the recorded incident. A change of the simulator can take them from the
//! seed of a scenario.

use std::ops::Range;

use harness_scenario::outcome::Severity;
use harness_scenario::{RareEvent, Scenario, Settings};

use super::conditioned_seeds::has_lost;
use super::{Extent, RunQuery, RunSummary, Runs};

/// The seconds by which a phase may miss its recorded time. Post-mortems give minutes.
const TOLERANCE: f64 = 60.0;
/// The number of seeds that are tried at once.
const BATCH: usize = 8;

/// Returns whether each recorded phase begins in a run at its time.
fn has_recorded_phases(scenario: &Scenario, run: &RunSummary) -> bool {
    let total = run.reached.iter().find(|it| it.severity == Severity::Total).and_then(|it| it.at);
    scenario.phases.iter().all(|phase| {
        let start = match &*phase.name {
            "partial" => {
                run.outage.map(|it| it.began).filter(|at| total.is_none_or(|total| *at < total))
            }
            "total" => total,
            _ => run.outage.and_then(|it| it.ended),
        };
        let recorded = scenario.calendar.offset_of(phase.starts);
        start.is_some_and(|at| (at as f64 - recorded).abs() < TOLERANCE)
    })
}

/// Returns the first such seed. Only those with all losses of the rare event run beyond its act.
///
/// # Errors
/// As [`Runs::execute`].
pub fn search(runs: &Runs, settings: &Settings, seeds: Range<u64>) -> Result<Option<u64>, String> {
    let scenario = runs.scenario();
    let execute = |what, seeds: &[u64], extent: Extent| {
        let query = |seed: &u64| RunQuery::new(settings.clone(), *seed, extent.clone());
        runs.execute(what, &Vec::from_iter(seeds.iter().map(query)))
    };
    for first in seeds.clone().step_by(BATCH) {
        let mut batch = Vec::from_iter((first..seeds.end).take(BATCH));
        if let Some(RareEvent { act, lost_quota, with_first_proxy, .. }) = &scenario.rare_event {
            let rows =
                execute("searching for the rare event", &batch, Extent::UntilAct(act.clone()))?;
            let resources = || lost_quota.iter().chain(with_first_proxy);
            let rows = rows.iter().filter(|row| resources().all(|it| has_lost(row, act, it)));
            batch = rows.map(|row| row.seed).collect();
        }
        let rows = execute("comparing the phases", &batch, Extent::FullRun)?;
        if let Some(row) = rows.iter().find(|row| has_recorded_phases(scenario, row)) {
            return Ok(Some(row.seed));
        }
    }
    Ok(None)
}
