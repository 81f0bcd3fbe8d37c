//! Selects seeds for which the rare event of a scenario occurs.
//!
//! If an incident needs a rare event (a lost quota, with one seed in seven), most runs only show
//! that the event did not occur. So the analysis selects seeds for which it does. The scenario
//! defines the event and its act ([`Scenario::rare_event`](harness_scenario::Scenario::rare_event)),
//! and each seed from 0 is executed up to the end of this act. Settings that change the earlier acts
//! need their own seeds. If the event occurs with none of many seeds, it counts as impossible, and
//! the first seeds are used.

use serde::{Deserialize, Serialize};

use super::executor::Runs;
use super::query::{Extent, RunQuery};
use super::summary::RunSummary;
use harness_scenario::{RareEvent, Settings};

/// The number of seeds without the event after which it counts as impossible. For an event with one
/// seed in seven, the probability of this is one percent.
pub(crate) const GIVE_UP_AFTER: u64 = 30;
/// The fewest seeds after which it does, however many tries each one has.
const GIVE_UP_AFTER_MIN: u64 = 3;
/// About how many seeds are tried for each with the event.
pub(crate) const TRIED_FOR_EACH: usize = 7;
/// The maximal number of seeds that are tried if the event is possible.
pub(crate) const SEEDS_MAX: u64 = 120;

/// Seeds for a cell, and how they were selected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seeds {
    /// The seeds.
    pub seeds: Vec<u64>,
    /// Whether the rare event occurs with each of them.
    #[serde(rename = "fell")]
    pub conditioned: bool,
    /// The number of seeds that were tried, from 0; 0 if none had to be.
    #[serde(rename = "looked_at")]
    pub tried: u64,
}

impl Seeds {
    /// Returns the first seeds, without a condition.
    pub fn any(count: usize) -> Self {
        Seeds { seeds: (0..count as u64).collect(), conditioned: false, tried: 0 }
    }
}

/// Whether the rare event occurred in a run.
pub fn occurred(event: &RareEvent, row: &RunSummary) -> bool {
    event.lost_quota.iter().all(|resource| has_lost(row, &event.act, resource))
}

/// Whether a client for a resource has no quota at the end of an act.
pub(super) fn has_lost(row: &RunSummary, act: &str, resource: &str) -> bool {
    row.stuck_pools.iter().any(|pool| pool.act == act && pool.resource == resource)
}

/// Returns those of `seeds` with which the rare event occurs.
pub(crate) fn with_event(
    runs: &Runs,
    event: &RareEvent,
    settings: &Settings,
    seeds: &[u64],
) -> Result<Vec<u64>, String> {
    let query =
        |seed: &u64| RunQuery::new(settings.clone(), *seed, Extent::UntilAct(event.act.clone()));
    let rows = runs.execute("selecting seeds", &seeds.iter().map(query).collect::<Vec<_>>())?;
    Ok(rows.iter().filter(|row| occurred(event, row)).map(|row| row.seed).collect())
}

/// Returns `count` seeds for which the rare event occurs with these settings: fewer if it is very
/// rare, and the first seeds if it is impossible. `likely` seeds are tried first, because settings
/// that do not change the earlier acts have the same seeds.
///
/// # Errors
/// See [`Runs::execute`].
pub fn select(
    runs: &Runs,
    settings: &Settings,
    count: usize,
    likely: &[u64],
) -> Result<Seeds, String> {
    let Some(event) = runs.scenario().rare_event.clone() else { return Ok(Seeds::any(count)) };
    let with_event = |seeds: &[u64]| with_event(runs, &event, settings, seeds);
    // Always all likely seeds: the order of the result must not depend on `count`.
    let mut found = with_event(likely)?;
    if found.len() >= count {
        found.truncate(count);
        return Ok(Seeds { seeds: found, conditioned: true, tried: likely.len() as u64 });
    }
    let mut tried = 0;
    // Enough to keep every job busy, but few if the first seeds suffice.
    let batch = (runs.jobs() as u64 * 2).max(4);
    // With a search of luck, each seed stands for several tries. A directed race needs no luck.
    let give_up_after = match runs.scenario().directed_race(settings) {
        Some(_) => GIVE_UP_AFTER_MIN,
        None => GIVE_UP_AFTER.div_ceil(runs.tries_per_seed() as u64).max(GIVE_UP_AFTER_MIN),
    };
    while found.len() < count && tried < SEEDS_MAX {
        if found.is_empty() && tried >= give_up_after {
            return Ok(Seeds { tried, ..Seeds::any(count) });
        }
        let end = if found.is_empty() { give_up_after } else { SEEDS_MAX };
        let next: Vec<u64> = (tried..(tried + batch).min(end)).collect();
        tried += next.len() as u64;
        found.extend(with_event(&next)?.into_iter().filter(|seed| !likely.contains(seed)));
    }
    found.truncate(count);
    Ok(Seeds { seeds: found, conditioned: true, tried })
}
