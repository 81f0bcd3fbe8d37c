//! Explains a run that makes no progress, in virtual or in real time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use harness_sim::fork;
use harness_sim::watchdog::{Stall, StallSink};

use crate::Sim;
use crate::hosts::process_label;
use crate::report::print_uncaptured;

const LISTED_PROCESSES: usize = 12;
/// A blocked run gets this many times the limit, because it may be waiting for a real program.
const BLOCKED_FACTOR: u32 = 3;
/// A run that is blocked for this long after a fault has stopped a job is waiting for that job's lock.
const JOB_LOCK_LIMIT: Duration = Duration::from_secs(2);
/// The exit status of such a run.
pub(crate) const INCONCLUSIVE: i32 = 75;

const CAUSES: &str = "Look for a loop without an `await`, a deadlock, or a `spawn_blocking` job that waits for \
                      a lock or a channel. Code that needs real threads runs with `Program::function`";

/// A run with its own process is ended. Any other run shares its process with other tests, and only warns.
pub(crate) fn stall_handler(seed: u64, limit: Duration, replay: String) -> StallSink {
    Arc::new(move |stall: &Stall| {
        let who = stall
            .process
            .as_ref()
            .map_or("the test".to_owned(), |it| process_label(&it.machine, &it.process));
        if !fork::is_run_process() {
            if stall.elapsed.as_secs() == limit.as_secs().max(1) {
                let elapsed = stall.elapsed;
                print_uncaptured(&format!(
                    "warning: seed {seed} seems stuck: {who} has not yielded for {elapsed:?} of real time. \
                     {CAUSES}.\nreplay with: {replay}"
                ));
            }
        } else if stall.has_stopped_job && stall.idle >= JOB_LOCK_LIMIT {
            print_uncaptured(&format!(
                "{who} is blocked after a fault has stopped a `spawn_blocking` job. Unlike the thread of a \
                 real process, the job keeps its locks; run its host with `Program::function`"
            ));
            fork::exit(INCONCLUSIVE);
        } else if stall.cpu >= limit || stall.idle >= limit.saturating_mul(BLOCKED_FACTOR) {
            let place =
                stall.find_call().map(|call| format!(" It is in {call}.")).unwrap_or_default();
            print_uncaptured(&format!(
                "{who} did not yield within the `cpu_limit` of {limit:?}.{place} {CAUSES}"
            ));
            fork::exit(1);
        }
    })
}

impl Sim {
    /// Lists the user's running processes and their open connections, one per line.
    pub(crate) fn describe_waits(self) -> String {
        let state = self.state();
        let mut units = state.units.borrow().clone();
        units.retain(|it| it.process().is_alive() && self.runs_user_code(it.process().id));
        // The test usually waits for a client.
        units.sort_by_key(|unit| !unit.is_client());
        let mut text = String::new();
        #[cfg(feature = "programs")]
        text.push_str(&self.describe_starts());
        if let Some(peers) = state.test_process.get().and_then(|it| self.describe_peers(it)) {
            text += &format!("\n  the test is connected to {peers}");
        }
        for unit in units.iter().take(LISTED_PROCESSES) {
            let kind = if unit.is_client() { "the client on " } else { "" };
            let activity = if self.world.is_paused(&unit.process()) { "paused" } else { "running" };
            text += &format!("\n  {kind}{} is {activity}", unit.label());
            text.extend(
                self.describe_peers(&unit.process()).map(|it| format!(", and connected to {it}")),
            );
        }
        self.hint_at_power_loss();
        text
    }

    /// Names the most common cause of a wait that never ends.
    pub(crate) fn hint_at_power_loss(self) {
        if let Some(host) = self.state().powered_off.take() {
            self.hint(format!(
                "the power loss of {host} has not closed its connections: a peer that only waits for a reply \
                 needs a timeout or TCP keepalive"
            ));
        }
    }

    fn describe_peers(self, process: &harness_sim::Process) -> Option<String> {
        let peers = self.world.peers(process).into_iter().map(|(address, process)| {
            process.map_or(address.to_string(), |process| self.process_label(process))
        });
        Some(Vec::from_iter(BTreeSet::from_iter(peers)).join(", ")).filter(|it| !it.is_empty())
    }
}
