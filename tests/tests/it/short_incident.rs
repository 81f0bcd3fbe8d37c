//! The scenario `monzo-2017-short`, and helpers that run a scenario and return its full outcome.

use std::sync::Arc;

use harness_explore::sweep::pool;
use harness_scenario::{Outcome, Request, Scenario};

use crate::env_settings;

/// The times of operator steps, in seconds from 14:10.
pub const MESH_RESTART: i64 = 3 * 60;
pub const APISERVER_RESTART: i64 = 6 * 60;
pub const DELETION: i64 = 10 * 60;

/// Returns the scenario. The restart of the mesh takes two minutes instead of 36.
pub fn short_incident() -> Scenario {
    harness_scenario::find("monzo-2017-short").expect("a built-in scenario")
}

/// Creates a request for a run with the settings in `set`. `ANATOMY_SEED` overrides the seed.
pub fn request(scenario: Scenario, set: &[&str], seed: u64) -> Request {
    let mut settings = scenario.defaults();
    for setting in set {
        settings.set(&scenario, setting).expect("the scenario has this setting");
    }
    Request::new(Arc::new(scenario), settings, env_settings::seed(seed))
}

/// Runs a scenario with the settings in `set`, as [`execute`] does.
pub fn run(scenario: Scenario, set: &[&str], seed: u64) -> Outcome {
    execute(request(scenario, set, seed))
}

/// Executes a request, and prints the command that replays the run.
pub fn execute(request: Request) -> Outcome {
    let outcome =
        pool::execute(harness_world::run, request.clone()).expect("the cluster can be built");
    eprintln!("cargo run --release -- {}", &outcome.replay(&request.scenario)["anatomy ".len()..]);
    outcome
}
