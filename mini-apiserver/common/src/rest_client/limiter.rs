//! Limits the request rate of a client.
//!
//! Kubernetes clients limit themselves with a token bucket (client-go `util/flowcontrol`): the
//! kubelet to 5 requests per second with bursts of 10, the controller-manager to 20 and 30, the
//! scheduler to 50 and 100. This spreads bursts of work over time, which matters if the apiserver
//! has few free slots.

use std::time::Duration;

use harness_env::Lock;
use tokio::time::Instant;

/// A token bucket. Callers are served in the order of their calls.
#[derive(Debug)]
pub(crate) struct Limiter {
    interval: Duration,
    burst: u32,
    /// When the bucket will be full, without further requests.
    full_at: Lock<Option<Instant>>,
}

impl Limiter {
    /// Creates a bucket with `qps` tokens per second, at most `burst` at once.
    pub(crate) fn new(qps: f64, burst: u32) -> Self {
        assert!(qps > 0.0 && burst > 0, "the limit must allow requests");
        let interval = Duration::from_secs_f64(1.0 / qps);
        Limiter { interval, burst, full_at: Lock::new(None) }
    }

    /// Takes a token; waits until it is available.
    pub(crate) async fn take(&self) {
        let wait = self.reserve(Instant::now());
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }

    /// Whether the next request has to wait.
    pub(crate) fn is_empty(&self, now: Instant) -> bool {
        self.full_at.lock().is_some_and(|at| at > now + self.interval * (self.burst - 1))
    }

    /// Takes a token and returns the time until it is available.
    pub(crate) fn reserve(&self, now: Instant) -> Duration {
        let mut full_at = self.full_at.lock();
        let next = full_at.unwrap_or(now).max(now) + self.interval;
        *full_at = Some(next);
        next.saturating_duration_since(now + self.interval * self.burst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_is_not_delayed_and_later_requests_follow_the_rate() {
        let (limiter, now) = (Limiter::new(5.0, 10), Instant::now());
        let waits: Vec<_> = (0..12).map(|_| limiter.reserve(now)).collect();
        assert!(waits[..10].iter().all(Duration::is_zero));
        assert_eq!(waits[10..], [Duration::from_millis(200), Duration::from_millis(400)]);
        let later = now + Duration::from_secs(60);
        assert!(limiter.is_empty(now) && !limiter.is_empty(later));
        assert!((0..10).all(|_| limiter.reserve(later).is_zero()), "the bucket filled up again");
        assert!(!limiter.reserve(later).is_zero(), "and holds no more than a burst");
    }
}
