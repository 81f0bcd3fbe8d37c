//! What a run returns to the driver.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_sim::{Digest, Report};

use super::change_coverage::ChangeCoverage;
use super::history::Entry;
use super::injection::Injection;
use super::output::{OutputLine, ProgramExit};
use super::service_gaps::ServiceGaps;
use super::violation::Violation;

/// The result of a run.
#[derive(Default)]
pub(crate) struct RunResult {
    pub history: Vec<Entry>,
    /// The names of the machines of the tested processes.
    pub machines: Vec<String>,
    /// The reason why the run fails.
    pub violation: Option<Violation>,
    /// Ends of the program's processes that no fault caused, and panics of its tasks.
    pub exits: Vec<ProgramExit>,
    /// The program's own log.
    pub log: Vec<OutputLine>,
    /// The faults whose moment did not occur.
    pub missed: Vec<Injection>,
    /// The granted permissions that a request needed.
    pub used_permissions: BTreeSet<String>,
    pub warnings: BTreeSet<String>,
    /// The assertions that some run should meet, each with its place and whether this one has.
    pub goals: BTreeMap<String, (String, bool)>,
    /// The reason why a difference of the end state is no violation.
    pub tolerated: Option<String>,
    /// See [`Settings::shows_state`].
    pub state: Option<BTreeMap<String, serde_json::Value>>,
    pub gaps: ServiceGaps,
    pub changes: ChangeCoverage,
    pub digest: Digest,
    pub simulated: Duration,
}

impl RunResult {
    /// Returns a hash of the moments and their times.
    pub fn steps(&self) -> u64 {
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        for entry in &self.history {
            hash.update(format!("{} {:?}\n", entry.moment, entry.at).as_bytes());
        }
        hash.digest()
    }

    /// Returns the faults that were injected and changed nothing.
    pub fn idle_faults(&self) -> impl Iterator<Item = Injection> {
        let idle = self.history.iter().filter(|entry| !entry.has_effect);
        idle.filter_map(|entry| {
            Some(Injection { fault: entry.fault?, moment: entry.moment.clone() })
        })
    }

    /// Adds what only the report of the simulator has. The director has returned this result and something else.
    pub fn complete<T>(report: Report<(RunResult, T)>) -> (RunResult, T) {
        let (mut run, other) = report.result;
        let panics = report.events.iter().filter(|event| event.kind == "task.panicked");
        let panics = panics.filter(|event| run.machines.contains(&event.machine));
        run.exits.extend(panics.map(|it| ProgramExit::task_panicked(it.at, it.message.clone())));
        run.exits.sort();
        (RunResult { digest: report.digest, simulated: report.simulated, ..run }, other)
    }
}
