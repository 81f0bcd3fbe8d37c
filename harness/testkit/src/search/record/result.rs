//! What a run returns to the driver.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_sim::{Digest, Report};

use super::change_coverage::ChangeCoverage;
use super::history::Entry;
use super::injection::Injection;
use super::output::{OutputLine, ProgramExit};
use super::service_gaps::ServiceGaps;
use super::tally::Tally;
use super::trace::Trace;
use super::violation::Violation;

/// The result of a run.
#[derive(Default)]
pub struct RunResult {
    pub(crate) history: Vec<Entry>,
    /// The names of the machines of the tested processes.
    pub(crate) machines: Vec<String>,
    /// The reason why the run fails.
    pub(crate) violation: Option<Violation>,
    /// Ends of the program's processes that no fault caused, and panics of its tasks.
    pub(crate) exits: Vec<ProgramExit>,
    /// The program's own log.
    pub(crate) log: Vec<OutputLine>,
    /// The faults whose moment did not occur.
    pub(crate) missed: Vec<Injection>,
    /// The granted permissions that a request needed.
    pub(crate) used_permissions: BTreeSet<String>,
    pub(crate) warnings: BTreeSet<String>,
    /// The assertions that some run should meet, each with its place and whether this one has.
    pub(crate) goals: BTreeMap<String, (String, bool)>,
    /// The reason why a difference of the end state is no violation.
    pub(crate) tolerated: Option<String>,
    /// See [`Settings::shows_state`].
    pub(crate) state: Option<BTreeMap<String, serde_json::Value>>,
    /// The timeline, in a test of programs.
    pub(crate) trace: Option<Trace>,
    pub(crate) gaps: ServiceGaps,
    pub(crate) tally: Tally,
    pub(crate) changes: ChangeCoverage,
    pub(crate) digest: Digest,
    pub(crate) simulated: Duration,
}

impl RunResult {
    /// Returns a hash of the moments and their times.
    pub(crate) fn steps(&self) -> u64 {
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        for entry in &self.history {
            hash.update(format!("{} {:?}\n", entry.moment, entry.at).as_bytes());
        }
        hash.digest()
    }

    /// Returns the faults that were injected and changed nothing.
    pub(crate) fn idle_faults(&self) -> impl Iterator<Item = Injection> {
        let idle = self.history.iter().filter(|entry| !entry.has_effect);
        idle.filter_map(|entry| {
            Some(Injection { fault: entry.fault?, moment: entry.moment.clone() })
        })
    }

    /// Adds what only the report of the simulator has. The director has returned this result and something else.
    pub(crate) fn complete<T>(report: Report<(RunResult, T)>) -> (RunResult, T) {
        let (mut run, other) = report.result;
        let panics = report.events.iter().filter(|event| event.kind == "task.panicked");
        let panics = panics.filter(|event| run.machines.contains(&event.machine));
        run.exits.extend(panics.map(|it| ProgramExit::task_panicked(it.at, it.message.clone())));
        run.exits.sort();
        (RunResult { digest: report.digest, simulated: report.simulated, ..run }, other)
    }
}
