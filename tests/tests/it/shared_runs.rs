//! Runs that several tests use. Each is executed once.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use harness_env::Lock;
use harness_scenario::{Outcome, Scenario};

use crate::short_incident::{execute, request, run, short_incident};

type Key = (String, u64, Vec<String>);

/// Returns the outcome of a scenario with the settings in `set`.
pub fn shared_run(scenario: Scenario, set: &[&str], seed: u64) -> &'static Outcome {
    static RUNS: Lock<BTreeMap<Key, &OnceLock<Outcome>>> = Lock::new(BTreeMap::new());
    let key = (scenario.text(), seed, set.iter().map(|setting| (*setting).to_owned()).collect());
    let run_once = *RUNS.lock().entry(key).or_insert_with(|| Box::leak(Box::default()));
    run_once.get_or_init(|| run(scenario, set, seed))
}

/// The run with default settings: the etcd clients lose their quota, and all operator steps run.
pub fn default_run() -> &'static Outcome {
    shared_run(short_incident(), &[], short_incident().seed)
}

/// The run without a restart of the mesh, compared with [`default_run`].
pub fn run_without_mesh_restart() -> &'static Outcome {
    static RUN: OnceLock<Outcome> = OnceLock::new();
    RUN.get_or_init(|| {
        let mut request = request(short_incident(), &["mesh-restart=off"], short_incident().seed);
        request.against = Some(Arc::from(default_run().digest_trace.as_slice()));
        execute(request)
    })
}
