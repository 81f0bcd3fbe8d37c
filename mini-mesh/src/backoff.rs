//! The two schedules of finagle's `Backoff` that linkerd uses.
//!
//! The first wait of both is `start`. [`ExponentialJittered`] has full jitter: a long series of
//! failures still contains short waits, so a proxy notices a recovery after half of `max` on
//! average.

use std::time::Duration;

use harness_env::Rng;

/// Waits `start`, then uniform in `0 .. min(max, start·2^n)` for n = 1, 2, … (finagle 6
/// `Backoff.exponentialJittered`).
#[derive(Clone, Debug)]
pub struct ExponentialJittered {
    start: Duration,
    max: Duration,
    attempt: u32,
    rng: Rng,
}

impl ExponentialJittered {
    /// Returns a schedule at its first wait.
    pub fn new(start: Duration, max: Duration, rng: Rng) -> Self {
        ExponentialJittered { start, max, attempt: 0, rng }
    }

    /// Returns the next wait.
    pub fn next_wait(&mut self) -> Duration {
        let attempt = self.attempt;
        self.attempt = self.attempt.saturating_add(1);
        if attempt == 0 {
            return self.start;
        }
        let cap = doubled(self.start, attempt).min(self.max);
        self.rng.duration(Duration::ZERO..cap)
    }

    /// Goes back to the first wait.
    pub fn reset(&mut self) {
        self.attempt = 0;
    }
}

/// Waits `start`, then `start·2^(n-1)` plus up to the same again at random. After the first wait
/// above `max`, every wait is `max` (finagle 6 `Backoff.equalJittered`).
#[derive(Clone, Debug)]
pub struct EqualJittered {
    start: Duration,
    max: Duration,
    attempt: u32,
    exceeded: bool,
    rng: Rng,
}

impl EqualJittered {
    /// Returns a schedule at its first wait.
    pub fn new(start: Duration, max: Duration, rng: Rng) -> Self {
        EqualJittered { start, max, attempt: 0, exceeded: false, rng }
    }

    /// Returns the next wait.
    pub fn next_wait(&mut self) -> Duration {
        let attempt = self.attempt;
        self.attempt = self.attempt.saturating_add(1);
        if attempt == 0 {
            return self.start;
        }
        if !self.exceeded {
            let half = doubled(self.start, attempt - 1);
            let wait = half + self.rng.duration(Duration::ZERO..half);
            if wait <= self.max {
                return wait;
            }
            self.exceeded = true;
        }
        self.max
    }

    /// Goes back to the first wait.
    pub fn reset(&mut self) {
        self.attempt = 0;
        self.exceeded = false;
    }
}

/// Returns `start·2^n`, at most a day: above every `max`, and without overflow.
fn doubled(start: Duration, n: u32) -> Duration {
    const DAY: Duration = Duration::from_hours(24);
    start.saturating_mul(1 << n.min(30)).min(DAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const S: Duration = Duration::from_secs(1);

    #[test]
    fn full_jitter_stays_below_the_doubled_wait_and_the_maximum() {
        for seed in 0..50 {
            let mut backoff = ExponentialJittered::new(10 * MS, 10 * S, Rng::from_key(seed));
            assert_eq!(backoff.next_wait(), 10 * MS);
            for n in 1..200 {
                let wait = backoff.next_wait();
                assert!(wait < (10 * MS).saturating_mul(1 << n.min(20)), "wait {n} was {wait:?}");
                assert!(wait < 10 * S);
            }
        }
    }

    #[test]
    fn equal_jitter_is_at_least_half_and_ends_at_the_maximum() {
        for seed in 0..50 {
            let mut backoff = EqualJittered::new(5 * S, 300 * S, Rng::from_key(seed));
            assert_eq!(backoff.next_wait(), 5 * S);
            for n in 0..5 {
                let wait = backoff.next_wait();
                assert!((5 * S * (1 << n)..10 * S * (1 << n)).contains(&wait), "{n}: {wait:?}");
            }
            assert!((0..5).all(|_| backoff.next_wait() <= 300 * S));
            assert_eq!(backoff.next_wait(), 300 * S);
        }
    }

    #[test]
    fn reset_schedule_waits_the_start_time_first() {
        let mut backoff = EqualJittered::new(5 * S, 300 * S, Rng::from_key(1));
        (0..20).for_each(|_| assert!(backoff.next_wait() <= 300 * S));
        backoff.reset();
        assert_eq!(backoff.next_wait(), 5 * S);
        assert!(backoff.next_wait() < 10 * S);
    }
}
