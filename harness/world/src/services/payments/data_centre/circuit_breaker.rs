//! Decides whether a data centre sends a card payment to the cluster.
//!
//! After several consecutive failures, stand-in answers at once, and only one payment in a while
//! tries the cluster. Several consecutive successes close the breaker again, because half of the
//! machines may still fail. Whether the bank had a circuit breaker is an assumption, as are its
//! settings.

use std::time::Duration;

use tokio::time::Instant;

/// Consecutive failures that open the breaker.
const FAILURES: u32 = 5;
/// Consecutive successes that close it.
const SUCCESSES: u32 = 5;
/// The time between two attempts while it is open.
pub const TRY_EVERY: Duration = Duration::from_secs(5);

/// A circuit breaker. It is closed at first.
#[derive(Debug, Default)]
pub struct CircuitBreaker {
    /// Consecutive results that contradict its state.
    against: u32,
    /// If it is open, when the next attempt is due.
    open: Option<Instant>,
}

impl CircuitBreaker {
    /// Whether a request at `now` may go to the cluster.
    pub fn allows(&mut self, now: Instant) -> bool {
        match &mut self.open {
            None => true,
            Some(due) if *due <= now => {
                *due = now + TRY_EVERY;
                true
            }
            Some(_) => false,
        }
    }

    /// Whether stand-in answers most requests.
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Records a success. Returns true if it closed the breaker.
    pub fn succeeded(&mut self) -> bool {
        if !self.is_open() {
            self.against = 0;
            return false;
        }
        self.against += 1;
        let closes = self.against >= SUCCESSES;
        if closes {
            *self = CircuitBreaker::default();
        }
        closes
    }

    /// Records a failure. Returns true if it opened the breaker.
    pub fn failed(&mut self, now: Instant) -> bool {
        if self.is_open() {
            self.against = 0;
            return false;
        }
        self.against += 1;
        let opens = self.against >= FAILURES;
        if opens {
            *self = CircuitBreaker { against: 0, open: Some(now + TRY_EVERY) };
        }
        opens
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn breaker_opens_after_consecutive_failures() {
        let (mut breaker, now) = (CircuitBreaker::default(), Instant::now());
        for _ in 0..3 {
            for _ in 1..FAILURES {
                assert!(breaker.allows(now) && !breaker.failed(now));
            }
            assert!(!breaker.succeeded(), "a success resets the count");
        }
        for _ in 1..FAILURES {
            breaker.failed(now);
        }
        assert!(breaker.failed(now) && breaker.is_open());
        assert!(!breaker.failed(now), "it opens once");
    }

    #[tokio::test(start_paused = true)]
    async fn open_breaker_allows_one_attempt_at_a_time_and_closes_after_successes() {
        let (mut breaker, mut now) = (CircuitBreaker::default(), Instant::now());
        while !breaker.failed(now) {}
        assert!(!breaker.allows(now + TRY_EVERY / 2));
        let tries = [SUCCESSES - 1, SUCCESSES - 1, SUCCESSES];
        for successes in tries {
            for n in 1..=successes {
                now += TRY_EVERY;
                assert!(breaker.allows(now) && !breaker.allows(now), "one at a time");
                assert_eq!(breaker.succeeded(), n == SUCCESSES);
            }
            if successes < SUCCESSES {
                assert!(!breaker.failed(now), "a failure resets the count");
            }
        }
        assert!(breaker.allows(now) && breaker.allows(now) && !breaker.is_open());
    }
}
