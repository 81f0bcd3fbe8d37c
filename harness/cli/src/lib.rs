//! The program `anatomy`, and the entry points for other programs that run scenarios.
//!
//! [`run`] turns a [`Request`] into an [`Outcome`]. The modules re-export the `harness-*` crates
//! under the paths and names of the first release, whose library had all of them.

pub mod cli;
mod former_paths;

pub use former_paths::{explore, export, narrate, oracle, outcome, report, scenario, sweep, world};
pub use harness_scenario::{EventSink, Outcome, Request, Runner, Scenario, Settings};

/// Executes a request on the calling thread, which must be a new one: libraries keep hash keys and
/// dates for each thread. [`sweep::pool::execute`] starts such a thread.
///
/// # Errors
/// The system of the scenario cannot be built.
pub fn run(request: &Request) -> Result<Outcome, String> {
    let act = request.until.as_deref().and_then(|name| request.scenario.act(name));
    let until = act.map(|act| act.name.clone()).or_else(|| request.until.clone());
    harness_world::run(&Request { until, ..request.clone() })
}
