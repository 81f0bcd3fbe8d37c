//! The `--search-luck` option, which several commands share.

use super::engine::Engine;
use super::error::CliError;
use harness_scenario::{RareEvent, Scenario};

/// Returns the rare event whose luck `--search-luck` searches.
pub fn rare_event(scenario: &Scenario) -> Result<&RareEvent, CliError> {
    let missing = || format!("--search-luck: `{}` has no [rare-event]", scenario.name);
    scenario.rare_event.as_ref().ok_or_else(|| CliError::Usage(missing()))
}

/// Returns an engine whose analyses start from states with the rare event, if `tries` are given.
pub fn apply(
    scenario: &Scenario,
    tries: Option<usize>,
    engine: Engine,
) -> Result<Engine, CliError> {
    tries.map(|_| rare_event(scenario)).transpose()?;
    Ok(Engine { luck_tries: tries, ..engine })
}
