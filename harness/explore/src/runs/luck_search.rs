//! Searches the luck with which the rare event of a scenario occurs.
//!
//! The first try is the run as it is. The others have the luck 1, 2, … from the first step of the event's act
//! on, so they share everything before it. A try only draws other random numbers: it forces nothing.

use std::time::Duration;

use super::conditioned_seeds::occurred;
use super::executor::Runs;
use super::query::{Extent, RunQuery};
use harness_env::WallTime;
use harness_scenario::recipe::Change;
use harness_scenario::{RareEvent, Scenario, Settings};

/// Settings with which the rare event occurs.
#[derive(Clone, Debug, PartialEq)]
pub struct FoundLuck {
    /// The settings, with the luck in their recipe.
    pub settings: Settings,
    /// The number of tries, including the successful one.
    pub tries: usize,
}

/// Returns the instant from which the tries differ.
fn instant(scenario: &Scenario, event: &RareEvent, settings: &Settings) -> Option<WallTime> {
    let act = scenario.act(&event.act)?;
    let first = act.steps.iter().map(|step| scenario.step_time(act, step, settings)).min();
    // A whole second keeps the recipe a time of day.
    Some(act.starts.plus(Duration::from_secs(first.unwrap_or_default().as_secs())))
}

/// Returns for each pair of settings and seed the first of `tries_max` tries with the rare event.
///
/// # Errors
/// The scenario has no rare event, or as [`Runs::execute`].
pub fn search(
    runs: &Runs,
    starts: &[(&Settings, u64)],
    tries_max: usize,
) -> Result<Vec<Option<FoundLuck>>, String> {
    let scenario = runs.scenario();
    let missing = || format!("`{}` has no [rare-event]", scenario.name);
    let event = scenario.rare_event.as_ref().ok_or_else(missing)?;
    let tries = |(settings, seed): &(&Settings, u64)| {
        let at = instant(scenario, event, settings).ok_or_else(missing)?;
        let with_luck = |luck| match luck {
            0 => Ok((*settings).clone()),
            _ => settings.then(scenario, &Change::luck(at, luck)).map_err(|why| why.to_string()),
        };
        let extent = || Extent::UntilAct(event.act.clone());
        let query = |luck| Ok(RunQuery::new(with_luck(luck)?, *seed, extent()));
        (0..tries_max as u64).map(query).collect::<Result<Vec<_>, String>>()
    };
    let lists: Vec<Vec<RunQuery>> = starts.iter().map(tries).collect::<Result<_, _>>()?;
    let firsts =
        runs.find_first("searching for the rare event", &lists, &|row| occurred(event, row))?;
    let found = |(first, list): (Option<usize>, Vec<RunQuery>)| {
        first.map(|n| FoundLuck { settings: list[n].settings.clone(), tries: n + 1 })
    };
    Ok(firsts.into_iter().zip(lists).map(found).collect())
}

/// Gives each query without a recipe the luck with which the rare event occurs, if a try finds one.
pub(super) fn condition(
    runs: &Runs,
    queries: &[RunQuery],
    tries_max: usize,
) -> Result<Vec<RunQuery>, String> {
    let is_plain = |query: &RunQuery| query.settings.recipe_texts().next().is_none();
    let plain = queries.iter().filter(|query| is_plain(query));
    let starts: Vec<_> = plain.map(|query| (&query.settings, query.seed)).collect();
    let mut found = search(runs, &starts, tries_max)?.into_iter();
    let conditioned = |query: &RunQuery| match is_plain(query).then(|| found.next()?).flatten() {
        Some(FoundLuck { settings, .. }) => RunQuery { settings, ..query.clone() },
        None => query.clone(),
    };
    Ok(queries.iter().map(conditioned).collect())
}
