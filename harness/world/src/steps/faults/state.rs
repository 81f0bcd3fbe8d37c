//! The machines and etcd as the expressions of rules see them.

use std::time::Duration;

use harness_scenario::ResolvedTarget;
use serde_json::{Value, json};

use super::FaultInjector;

/// A leader that has not acted for so long is none: twice the election timeout.
const LEADER_SILENCE: Duration = Duration::from_secs(2);

impl FaultInjector {
    /// Returns the members, the masters and the workers.
    pub(crate) fn describe_machines(&self) -> Value {
        let describe = |name: String| {
            let processes = self.processes(&name);
            let is_running =
                !processes.is_empty() && !processes.iter().any(|it| self.world.is_paused(it));
            json!({
                "kind": name.rsplit_once('-').map_or(&*name, |(kind, _)| kind),
                "zone": self.world.zone(&name),
                "power": self.world.has_power(&name),
                "running": is_running,
                "boots": self.world.boot(&name),
                "name": name,
            })
        };
        self.select(ResolvedTarget::All).into_iter().map(describe).collect()
    }

    /// Returns the leader of etcd, its term, and the seconds since the last write.
    pub(crate) fn describe_etcd(&self) -> Value {
        let latest = self.leaders.latest();
        let acting = latest.as_ref().filter(|leader| {
            let is_recent =
                leader.seen.is_some_and(|at| leader.is_alone || at.elapsed() < LEADER_SILENCE);
            is_recent && !self.processes(&leader.machine).is_empty()
        });
        json!({
            "leader": acting.map_or("", |leader| &leader.machine),
            "term": latest.as_ref().map_or(0, |leader| leader.term),
            "idle": self.leaders.last_write().map_or(0.0, |at| at.elapsed().as_secs_f64()),
        })
    }
}
