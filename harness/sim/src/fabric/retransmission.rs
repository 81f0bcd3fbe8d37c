//! The retransmission timeouts of Linux.
//!
//! For data: 200 ms, doubled up to 120 s, 15 retries (`tcp_retries2`), in total 924.6 s. For a
//! handshake: 1 s, doubled, 6 retries (`tcp_syn_retries`), in total 127 s. For its answer: 5 retries
//! (`tcp_synack_retries`), in total 63 s.

use std::time::Duration;

use harness_env::rng;
use tokio::time::Instant;

/// The timeout of a connection attempt without a response.
pub(crate) const SYN_GIVE_UP: Duration = Duration::from_secs(127);
/// The time for which a listener keeps a handshake that the client does not complete.
pub(crate) const SYN_ACK_GIVE_UP: Duration = Duration::from_secs(63);
pub(crate) const SYN_RTO: Duration = Duration::from_secs(1);
const SYN_RETRIES: u32 = 6;
pub(crate) const DATA_RTO: Duration = Duration::from_millis(200);
const DATA_RETRIES: u32 = 15;
const RTO_MAX: Duration = Duration::from_mins(2);

/// Returns the timeout of a connection with unacknowledged data.
pub(crate) fn data_give_up() -> Duration {
    let mut rto = DATA_RTO;
    let mut total = Duration::ZERO;
    for _ in 0..=DATA_RETRIES {
        total += rto;
        rto = (rto * 2).min(RTO_MAX);
    }
    total
}

/// Returns the first instant at or after `now` at which a timer started at `since` fires.
pub(crate) fn next_retransmission(since: Instant, now: Instant, handshake: bool) -> Instant {
    let mut rto = if handshake { SYN_RTO } else { DATA_RTO };
    let mut at = since + rto;
    while at < now {
        rto = (rto * 2).min(RTO_MAX);
        at += rto;
    }
    at
}

/// Returns the first instant after `now` at which a timer started at `since` fires.
pub(crate) fn retransmission_after(since: Instant, now: Instant, handshake: bool) -> Instant {
    next_retransmission(since, now + Duration::from_nanos(1), handshake)
}

/// Returns the delay that losses cause for a packet: each loss costs one retransmission timeout.
pub(crate) fn retransmissions(draws: &mut rng::Rng, loss: f64, handshake: bool) -> Duration {
    let mut rto = if handshake { SYN_RTO } else { DATA_RTO };
    let retries = if handshake { SYN_RETRIES } else { DATA_RETRIES };
    let mut delay = Duration::ZERO;
    for _ in 0..retries {
        if !draws.chance(loss) {
            break;
        }
        delay += rto;
        rto = (rto * 2).min(RTO_MAX);
    }
    delay
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unacknowledged_data_times_out_after_924_seconds() {
        assert_eq!(data_give_up(), Duration::from_millis(924_600));
    }

    #[tokio::test(start_paused = true)]
    async fn retransmission_timeout_doubles() {
        let since = Instant::now();
        let fires = |after_ms: u64| {
            let now = since + Duration::from_millis(after_ms);
            (next_retransmission(since, now, false) - since).as_millis()
        };
        assert_eq!(
            [fires(0), fires(100), fires(201), fires(601), fires(1401)],
            [200, 200, 600, 1400, 3000]
        );
        let syn = next_retransmission(since, since + Duration::from_secs(10), true) - since;
        assert_eq!(syn, Duration::from_secs(15));
    }
}
