//! The queue of lost nodes whose pods are deleted, with its limits.
//!
//! Follows `nodecontroller.go` and `rate_limited_queue.go`. Since 1.5 each zone has a limit, and a
//! controller that receives no heartbeat at all assumes that its own network has failed, and
//! deletes nothing. 1.2 has one limit for the cluster and no such rule: kubernetes#24200.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::Value;
use tokio::time::Instant;

use crate::rest_client::accessors;
use crate::version::Version;

/// Nodes per second: `--node-eviction-rate`, and `--deleting-pods-qps` of 1.2.
const RATE: f64 = 0.1;
/// `--secondary-node-eviction-rate`: while a large zone is partially disrupted. In a small zone the
/// rate is 0 then.
const REDUCED_RATE: f64 = 0.01;
/// `--large-cluster-size-threshold`, which applies to the nodes of a zone.
const LARGE_ZONE: usize = 50;
/// `--unhealthy-zone-threshold`: the share of lost nodes that disrupts a zone partially. At least
/// three nodes must be lost.
const DISRUPTED_SHARE: f64 = 0.55;
const DISRUPTED_MIN: usize = 3;
/// `--deleting-pods-burst` of 1.2, and `EvictionRateLimiterBurst` of later releases.
const BURST_1_2: f64 = 10.0;
const BURST: f64 = 1.0;

/// The nodes whose pods are to be deleted.
pub struct Evictions {
    version: Version,
    zones: BTreeMap<String, Zone>,
    /// Whether no node reported at the last observation.
    is_cut_off: bool,
}

struct Zone {
    rate: f64,
    tokens: f64,
    filled: Instant,
    waiting: VecDeque<String>,
    /// Nodes that wait or whose pods were deleted since their last heartbeat.
    known: BTreeSet<String>,
}

impl Evictions {
    /// Returns the empty queues of a release's node controller.
    pub fn new(version: Version) -> Self {
        Evictions { version, zones: BTreeMap::new(), is_cut_off: false }
    }

    /// Whether no node reported at the last observation.
    pub fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }

    fn has_zones(&self) -> bool {
        self.version >= Version::V1_5
    }

    fn burst(&self) -> f64 {
        if self.has_zones() { BURST } else { BURST_1_2 }
    }

    fn zone(&mut self, node: &Value) -> &mut Zone {
        let zone = match self.has_zones() {
            true => accessors::zone(node),
            false => "",
        };
        let tokens = self.burst();
        self.zones.entry(zone.to_string()).or_insert_with(|| Zone {
            rate: RATE,
            tokens,
            filled: Instant::now(),
            waiting: VecDeque::new(),
            known: BTreeSet::new(),
        })
    }

    /// Adds a lost node, unless it is known.
    pub fn add(&mut self, node: &Value) {
        let name = accessors::name(node);
        let zone = self.zone(node);
        if zone.known.insert(name.to_string()) {
            zone.waiting.push_back(name.to_string());
        }
    }

    /// Allows a node to be added again: its pods could not be deleted.
    pub fn forget(&mut self, node: &str) {
        for zone in self.zones.values_mut() {
            zone.known.remove(node);
        }
    }

    /// Removes a node that is ready.
    pub fn cancel(&mut self, node: &Value) {
        let name = accessors::name(node);
        let zone = self.zone(node);
        if zone.known.remove(name) {
            zone.waiting.retain(|waiting| waiting != name);
        }
    }

    /// Sets the limit of each zone from the state of all nodes. Returns whether the first nodes
    /// report after none did: the others then get as much time as if they had just reported.
    pub fn observe<'n>(&mut self, nodes: impl Iterator<Item = &'n Value>) -> bool {
        if !self.has_zones() {
            return false;
        }
        let mut states: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for node in nodes {
            let (ready, lost) = states.entry(accessors::zone(node)).or_default();
            *if accessors::is_ready(node) { ready } else { lost } += 1;
        }
        let was_cut_off = self.is_cut_off;
        self.is_cut_off = !states.is_empty() && states.values().all(|(ready, _)| *ready == 0);
        for (name, zone) in &mut self.zones {
            let (ready, lost) = states.get(name.as_str()).copied().unwrap_or_default();
            let share = lost as f64 / (ready + lost).max(1) as f64;
            let is_partial = ready > 0 && lost >= DISRUPTED_MIN && share >= DISRUPTED_SHARE;
            let rate = match (self.is_cut_off, is_partial, ready + lost > LARGE_ZONE) {
                (true, _, _) | (false, true, false) => 0.0,
                (false, true, true) => REDUCED_RATE,
                (false, false, _) => RATE,
            };
            zone.set_rate(rate);
            if self.is_cut_off && !was_cut_off {
                zone.waiting.clear();
                zone.known.clear();
            }
        }
        was_cut_off && !self.is_cut_off
    }

    /// Returns the next node whose pods may be deleted now.
    pub fn next_due(&mut self) -> Option<String> {
        let burst = self.burst();
        self.zones.values_mut().find_map(|zone| zone.next(burst))
    }
}

impl Zone {
    /// A new limit starts without tokens if the old one admitted nothing.
    fn set_rate(&mut self, rate: f64) {
        if self.rate == 0.0 && rate > 0.0 {
            (self.tokens, self.filled) = (0.0, Instant::now());
        }
        self.rate = rate;
    }

    fn next(&mut self, burst: f64) -> Option<String> {
        let now = Instant::now();
        let new = now.duration_since(self.filled).as_secs_f64() * self.rate;
        (self.tokens, self.filled) = ((self.tokens + new).min(burst), now);
        if self.rate == 0.0 || self.tokens < 1.0 {
            return None;
        }
        let node = self.waiting.pop_front()?;
        self.tokens -= 1.0;
        Some(node)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;

    /// Nodes of one zone, of which the first ones are ready.
    fn nodes(zone: &str, ready: usize, count: usize) -> Vec<Value> {
        let node = |n: usize| {
            let status = if n < ready { "True" } else { "Unknown" };
            json!({
                "metadata": {
                    "name": format!("{zone}{n}"),
                    "labels": { "failure-domain.beta.kubernetes.io/zone": zone },
                },
                "status": { "conditions": [{ "type": "Ready", "status": status }] },
            })
        };
        (0..count).map(node).collect()
    }

    /// The number of nodes that are evicted at once and within a minute.
    async fn evicted(version: Version, nodes: &[Value]) -> [usize; 2] {
        let mut evictions = Evictions::new(version);
        let lost = || nodes.iter().filter(|node| !accessors::is_ready(node));
        lost().for_each(|node| evictions.add(node));
        evictions.observe(nodes.iter());
        lost().for_each(|node| evictions.add(node));
        let mut count = std::iter::from_fn(|| evictions.next_due()).count();
        let at_once = count;
        for _ in 0..6 {
            tokio::time::advance(Duration::from_secs(10)).await;
            evictions.observe(nodes.iter());
            count += std::iter::from_fn(|| evictions.next_due()).count();
        }
        [at_once, count]
    }

    #[tokio::test(start_paused = true)]
    async fn controller_without_any_heartbeat_evicts_only_in_1_2() {
        let all = nodes("a", 0, 20);
        assert_eq!(evicted(Version::V1_2, &all).await, [10, 16]);
        assert_eq!(evicted(Version::V1_7, &all).await, [0, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn small_zone_without_most_of_its_nodes_keeps_their_pods() {
        assert_eq!(evicted(Version::V1_7, &nodes("a", 10, 20)).await, [1, 7]);
        assert_eq!(evicted(Version::V1_7, &nodes("a", 8, 20)).await, [0, 0]);
        let healthy = nodes("b", 5, 5);
        let lost_zone = [nodes("a", 0, 20), healthy].concat();
        assert_eq!(evicted(Version::V1_7, &lost_zone).await, [1, 7], "another zone reports");
    }

    #[tokio::test(start_paused = true)]
    async fn failed_eviction_is_repeated() {
        let nodes = nodes("a", 9, 10);
        let mut evictions = Evictions::new(Version::V1_7);
        for _ in 0..2 {
            evictions.add(&nodes[9]);
            assert_eq!(evictions.next_due().as_deref(), Some("a9"));
            evictions.add(&nodes[9]);
            tokio::time::advance(Duration::from_secs(60)).await;
            assert_eq!(evictions.next_due(), None, "it is evicted once");
            evictions.forget("a9");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nodes_that_report_again_are_not_evicted() {
        let (lost, some, all) = (nodes("a", 0, 4), nodes("a", 2, 4), nodes("a", 4, 4));
        let mut evictions = Evictions::new(Version::V1_7);
        lost.iter().for_each(|node| evictions.add(node));
        assert!(!evictions.observe(lost.iter()));
        lost.iter().for_each(|node| evictions.add(node));
        assert!(evictions.observe(some.iter()), "contact is regained");
        assert_eq!(evictions.next_due(), None, "the first token takes ten seconds");
        all.iter().for_each(|node| evictions.cancel(node));
        assert!(!evictions.observe(all.iter()));
        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!(evictions.next_due(), None);
    }
}
