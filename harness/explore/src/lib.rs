//! Internal to anatomy, without a stable API: analyses that repeat a scenario under other settings.
//!
//! They depend on no simulator: each run is executed by a worker process, or by a function in tests.
//!
//! * [`workers`]: processes that execute one run each
//! * [`sweep`]: how often each result occurs over many seeds
//! * [`runs`]: the result of one run, executed once and then read from a cache
//! * [`counterfactual`]: which single changes would have changed this run, and from when on
//! * [`story`]: the losses of a run, their chain of causes and their end, in a few sentences
//! * [`sealing`]: when luck could no longer prevent its outage, and until when an action could
//! * [`scenario_cutsets`]: which combinations of conditions cause the outage
//! * [`response`]: which steps of operators help, and which do harm
//! * [`mod@fuzz`]: which random faults break the system
//! * `interactions`: which pairs of faults and routine operations are harmful only together
//! * [`formats`]: the versions of everything that they store
//! * [`laws`]: whether random scenarios keep the laws of every run
//!
//! An explanation is built in layers, and each imports only earlier ones: `causes` (the graph),
//! `counterfactual`, `story`, `experiments` and `explain`.

pub mod assumptions;
mod attribution;
mod causes;
pub mod counterfactual;
mod ending;
mod experiments;
pub mod explain;
pub mod fidelity;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod formats;
pub mod fuzz;
#[cfg(test)]
mod inconclusive_tests;
pub mod interactions;
pub mod laws;
mod line;
pub mod response;
pub mod runs;
pub mod saved_scenario;
pub mod scenario_cutsets;
pub mod sealing;
pub mod story;
pub mod sweep;
mod wording;
pub mod workers;
