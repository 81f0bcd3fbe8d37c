//! What a run has learnt about the scheduling points of simulated clients.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Overlaps within this time are one burst.
pub(crate) const BURST: Duration = Duration::from_secs(1);

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Races {
    /// Whether a client has passed a point, with or without chaos.
    pub has_points: bool,
    /// The first visits of each point under chaos.
    pub visits: Vec<Visit>,
    /// By the client: when several of its tasks were at work at once, since the start of chaos.
    pub bursts: BTreeMap<String, Vec<Duration>>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Visit {
    /// Its program and its name.
    pub client: String,
    /// As a schedule names it, such as `quota in etcd-client/pods`.
    pub point: String,
    pub at: Duration,
    /// If it may be stalled, its victim and its number among that victim's visits.
    pub stall: Option<(String, u32)>,
}

impl Races {
    pub fn can_stall(&self) -> bool {
        !self.bursts.is_empty() && self.visits.iter().any(|visit| visit.stall.is_some())
    }
}
