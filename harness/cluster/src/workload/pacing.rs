//! Spreads the operations of a workload over the faults of a search, so that some meet the recovery.
//!
//! Only those faults have a scheduled end. Nobody waits for one that the test has injected, or for random chaos.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::model::kinds::Action;
use crate::search::injector::injector;
use crate::state::disturbance::disturbance;

/// A client waits this long after an error. Otherwise a short outage would use up all its operations.
const ERROR_PAUSE: Duration = Duration::from_secs(1);
/// After a fault, the pause doubles this often, because a recovery can take a while.
const DOUBLINGS: u32 = 4;

#[derive(Default)]
pub(super) struct Pacing {
    /// The number of operations that wait for the end of the faults which have failed a call.
    kept: Cell<Option<usize>>,
}

/// Returns for how long the selected faults go on.
fn time_left(selects: fn(Action) -> bool) -> Option<Duration> {
    injector()?.time_left(selects)
}

async fn wait(left: Duration) {
    _ = timeout(left, disturbance().subscribe().changed()).await;
}

impl Pacing {
    /// Waits until a client may take one of the operations, of which `remaining` returns the number.
    pub async fn admit(&self, remaining: impl Fn() -> usize) {
        loop {
            let Some(any) = time_left(|_| true) else { return self.kept.set(None) };
            let left = match (self.kept.get(), remaining()) {
                (Some(kept), remaining @ 1..) if remaining <= kept => Some(any),
                // A program can be down without any call failing.
                (None, 1) => time_left(Action::is_crash),
                _ => None,
            };
            match left {
                Some(left) => wait(left).await,
                None => return,
            }
        }
    }

    /// `streak` counts the client's errors in a row since the last fault.
    pub async fn pause_after_error(&self, remaining: usize, streak: &mut u32) {
        let is_disturbed = time_left(|_| true).is_some();
        if is_disturbed && self.kept.get().is_none() {
            self.kept.set(Some(remaining.div_ceil(2)));
        }
        let recovers = !is_disturbed && injector().is_some_and(|it| it.ended_faults() > 0);
        let earlier = std::mem::replace(streak, if recovers { *streak + 1 } else { 0 });
        sleep(ERROR_PAUSE * 2_u32.pow(if recovers { earlier.min(DOUBLINGS) } else { 0 })).await;
    }

    /// Lets a program start again before the test heals, so that a second fault can meet its recovery.
    pub async fn finish(&self) {
        if time_left(Action::is_crash).is_some() {
            while let Some(left) = time_left(Action::is_crash) {
                wait(left).await;
            }
            sleep(ERROR_PAUSE).await;
        }
    }
}
