//! The network link between two machines.

use std::time::Duration;

/// The properties of a link in one direction. Timers have a resolution of 1 ms, so arrivals are
/// rounded up to the next millisecond.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Link {
    /// The minimum one-way delay.
    pub latency: Duration,
    /// The maximum of the additional delay, which is drawn uniformly for each packet.
    pub jitter: Duration,
    /// Bytes per second. `None` is unlimited.
    pub bandwidth: Option<u64>,
    /// The probability that a packet is lost. TCP retransmits it, so a loss is a delay.
    pub loss: f64,
}

impl Link {
    /// The default within an availability zone. Cloud providers state round-trip times of "under 1
    /// ms" within a zone and "single-digit milliseconds" between zones; the delay is half of that.
    pub const WITHIN_ZONE: Link = Link {
        latency: Duration::from_micros(400),
        jitter: Duration::from_micros(200),
        bandwidth: None,
        loss: 0.0,
    };

    /// The default between zones of a region.
    pub const BETWEEN_ZONES: Link = Link {
        latency: Duration::from_micros(700),
        jitter: Duration::from_micros(400),
        bandwidth: None,
        loss: 0.0,
    };

    /// Creates a link with a constant delay.
    pub const fn with_latency(latency: Duration) -> Self {
        Link { latency, jitter: Duration::ZERO, bandwidth: None, loss: 0.0 }
    }
}
