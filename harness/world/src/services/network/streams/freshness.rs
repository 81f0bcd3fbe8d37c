//! Decides when a subscriber's routes freeze and when they are dropped. It does no I/O.

use std::time::Duration;

use tokio::time::Instant;

/// A stream counts as lost after three missed heartbeats, even if its subscriber stays connected.
const SILENCE: Duration = super::HEARTBEAT.saturating_mul(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Starting,
    /// The first routes are overdue.
    Missing,
    Live,
    Closed,
    Silent,
    Frozen,
    Dropped,
}

pub struct Freshness {
    pub phase: Phase,
    /// The time of the start, of the last message, or of the close that ended a live stream.
    pub since: Instant,
    pub grace: Option<Duration>,
}

impl Freshness {
    /// Returns the next phase and its start, unless a message arrives first.
    pub fn upcoming(&self) -> Option<(Phase, Instant)> {
        let (phase, after) = match (self.phase, self.grace) {
            (Phase::Starting, _) => (Phase::Missing, SILENCE),
            (Phase::Live, _) => (Phase::Silent, SILENCE),
            (Phase::Closed | Phase::Silent, Some(grace)) if grace <= SILENCE => {
                (Phase::Dropped, grace)
            }
            (Phase::Closed | Phase::Silent, _) => (Phase::Frozen, SILENCE),
            (Phase::Frozen, grace) => (Phase::Dropped, grace?),
            (Phase::Missing | Phase::Dropped, _) => return None,
        };
        Some((phase, self.since + after))
    }
}
