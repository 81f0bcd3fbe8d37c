//! Spends the [`Costs`] of writes in the loop that also sends the heartbeats.
//!
//! etcd's loop too waits for the sync of the log and for a free core, and reports late heartbeats
//! (etcd 3.4 etcdserver/raft.go `start` and `processMessages`).

use std::time::Duration;

use harness_env::Env;
use tokio::time::{Instant, sleep};

use crate::server::{Config, Costs};

/// A member that stays overloaded reports that so often.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// A single long wait is a burst. Overload needs another one at most this long before it.
const BURST_GAP: Duration = Duration::from_secs(1);

pub(crate) struct Load {
    env: Env,
    costs: Costs,
    /// A longer wait is reported. etcd also allows two heartbeat intervals.
    tolerance: Duration,
    /// The end of the last such wait.
    late: Option<Instant>,
    reported: Option<Instant>,
}

impl Load {
    /// Returns `None` if requests cost nothing.
    pub fn of(env: &Env, config: &Config) -> Option<Self> {
        (config.costs != Costs::default()).then(|| Load {
            env: env.clone(),
            costs: config.costs,
            tolerance: 2 * config.heartbeat,
            late: None,
            reported: None,
        })
    }

    /// Waits for a core, even without entries, and uses it to apply them.
    pub async fn apply(&mut self, entries: usize) {
        let began = Instant::now();
        self.env.use_cpu(self.costs.cpu_per_write * entries as u32).await;
        self.report(began, "CPU");
    }

    /// Waits for the disk to write entries.
    pub async fn save(&mut self, entries: usize) {
        let (began, time) = (Instant::now(), self.costs.disk_per_write * entries as u32);
        if !time.is_zero() {
            sleep(time).await;
            self.report(began, "disk");
        }
    }

    fn report(&mut self, began: Instant, resource: &str) {
        let waited = began.elapsed();
        if waited <= self.tolerance {
            return;
        }
        let is_sustained =
            self.late.replace(Instant::now()).is_some_and(|end| began <= end + BURST_GAP);
        if is_sustained && self.reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
            self.reported = Some(Instant::now());
            let millis = waited.as_millis() as u64;
            tracing::info!(
                kind = "etcd.overloaded",
                millis,
                "an etcd member is overloaded: its heartbeats wait {millis} ms for the {resource}"
            );
        }
    }
}
