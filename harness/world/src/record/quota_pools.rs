//! The quota pools of the apiservers' etcd clients.

use std::collections::BTreeMap;
use std::time::Duration;

use harness_scenario::outcome::{PoolState, event_kind as kinds};
use harness_sim::Event;

/// The quota pools of the apiservers' etcd clients that have lost their quota.
#[derive(Default)]
pub struct Pools {
    stuck: BTreeMap<(String, String), u64>,
}

impl Pools {
    /// The pools that have lost their quota at the end of each act.
    pub fn stuck_after_acts(events: &[Event], ends: &[(String, Duration)]) -> Vec<PoolState> {
        let mut pools = Pools::default();
        let mut events = events.iter().peekable();
        let mut states = Vec::new();
        for (act, end) in ends {
            while let Some(event) = events.next_if(|event| event.at <= *end) {
                pools.apply(event);
            }
            states.extend(pools.stuck.iter().filter(|(_, count)| **count > 0).map(
                |((apiserver, resource), _)| PoolState {
                    act: act.clone(),
                    apiserver: apiserver.clone(),
                    resource: resource.clone(),
                    stuck: true,
                },
            ));
        }
        states
    }

    /// Whether the pool of an event has lost its quota.
    pub fn is_stuck(&self, event: &Event) -> bool {
        let client = event.fields.get("client").cloned().unwrap_or_default();
        self.stuck.get(&(event.machine.clone(), client)).is_some_and(|count| *count > 0)
    }

    /// Applies an event of a client or of an apiserver.
    pub fn apply(&mut self, event: &Event) {
        match event.kind.as_str() {
            kinds::QUOTA_LOST | kinds::QUOTA_RECOVERED => {
                let Some(client) = event.fields.get("client") else { return };
                let count = self.stuck.entry((event.machine.clone(), client.clone())).or_default();
                if event.kind == kinds::QUOTA_LOST {
                    *count += 1;
                } else {
                    *count = count.saturating_sub(1);
                }
            }
            // A new process has new pools.
            kinds::APISERVER_STARTED => {
                self.stuck.retain(|(machine, _), _| *machine != event.machine);
            }
            _ => {}
        }
    }
}
