//! Ends or reports a run that makes no progress in real time.

use std::sync::Arc;
use std::time::Duration;

use harness_sim::fork;
use harness_sim::watchdog::{Stall, StallSink};

use super::terminal::print_uncaptured;
use crate::model::config::Config;
use crate::model::naming::process_label;
use crate::model::wording::Phrase;

/// A blocked run gets this many times the limit, because it may be waiting for a real program.
const BLOCKED_FACTOR: u32 = 3;
/// A run that is blocked for this long after a fault has stopped a job is waiting for that job's lock.
const JOB_LOCK_LIMIT: Duration = Duration::from_secs(2);
/// The exit status of such a run.
pub(crate) const INCONCLUSIVE: i32 = 75;

const CAUSES: &str = "Look for a loop without an `await`, a deadlock, or a `spawn_blocking` job that waits for \
                      a lock or a channel. Code that needs real threads runs with `Program::function`";

/// A run with its own process is ended. Any other run shares its process with other tests, and only warns.
pub(crate) fn stall_handler(seed: u64, config: &Config, replay: String) -> StallSink {
    let (limit, setting) = (config.cpu_limit, config.wording.say(Phrase::CpuLimit));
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
            let place = stall.find_call().map_or_default(|call| format!(" It is in {call}."));
            print_uncaptured(&format!(
                "{who} did not yield within the {setting} of {limit:?}.{place} {CAUSES}"
            ));
            fork::exit(1);
        }
    })
}
