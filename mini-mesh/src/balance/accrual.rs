//! Failure accrual: an endpoint that fails five times in a row is marked dead for 5 s to 300 s,
//! then probed with one request (finagle 6 `FailureAccrualFactory` with `consecutiveFailures`,
//! linkerd's defaults).
//!
//! If all endpoints are marked, the balancer still sends requests to one of them. Their results do
//! not change the mark.

use std::time::Duration;

use harness_env::Rng;
use tokio::time::Instant;

use crate::backoff::EqualJittered;

/// Failures in a row that mark an endpoint dead (linkerd's `FailureAccrualConfig` default).
pub const FAILURES: u32 = 5;
const MARK_DEAD_MIN: Duration = Duration::from_secs(5);
const MARK_DEAD_MAX: Duration = Duration::from_mins(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Alive,
    /// Marked dead until this time; afterwards equal to `ProbeOpen`.
    Dead(Instant),
    /// The next request is the probe.
    ProbeOpen,
    /// The probe has no result yet.
    ProbeClosed,
}

/// The failure record of one endpoint.
#[derive(Debug)]
pub struct Accrual {
    state: State,
    consecutive: u32,
    waits: EqualJittered,
}

/// How a result changed the state of an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// It did not.
    None,
    /// The endpoint was marked dead for this time.
    Died(Duration),
    /// The probe succeeded.
    Revived,
}

impl Accrual {
    /// Returns the record of a new endpoint, which is alive.
    pub fn new(rng: Rng) -> Self {
        let waits = EqualJittered::new(MARK_DEAD_MIN, MARK_DEAD_MAX, rng);
        Accrual { state: State::Alive, consecutive: 0, waits }
    }

    /// Whether the balancer should send requests to the endpoint.
    pub fn is_open(&self, now: Instant) -> bool {
        match self.state {
            State::Alive | State::ProbeOpen => true,
            State::Dead(until) => now >= until,
            State::ProbeClosed => false,
        }
    }

    /// Returns the state as text for the administration port.
    pub fn describe(&self, now: Instant) -> &'static str {
        match self.state {
            State::Alive => "alive",
            State::Dead(until) if now < until => "dead",
            State::Dead(_) | State::ProbeOpen | State::ProbeClosed => "probing",
        }
    }

    /// Records that a request was sent; the first one after the mark is the probe.
    pub fn begin(&mut self, now: Instant) {
        match self.state {
            State::Dead(until) if now >= until => self.state = State::ProbeClosed,
            State::ProbeOpen => self.state = State::ProbeClosed,
            _ => {}
        }
    }

    /// Records a successful request.
    pub fn succeed(&mut self) -> Change {
        self.consecutive = 0;
        if self.state != State::ProbeClosed {
            return Change::None;
        }
        self.state = State::Alive;
        self.waits.reset();
        Change::Revived
    }

    /// Records a failed request.
    pub fn fail(&mut self, now: Instant) -> Change {
        if matches!(self.state, State::Dead(_) | State::ProbeOpen) {
            return Change::None;
        }
        self.consecutive = self.consecutive.saturating_add(1);
        if self.consecutive >= FAILURES {
            let wait = self.waits.next_wait();
            self.state = State::Dead(now + wait);
            return Change::Died(wait);
        }
        if self.state == State::ProbeClosed {
            self.state = State::ProbeOpen;
        }
        Change::None
    }

    /// Records that a request was cancelled: if it was the probe, the next request is.
    pub fn abandon(&mut self) {
        if self.state == State::ProbeClosed {
            self.state = State::ProbeOpen;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    fn dead() -> (Accrual, Instant) {
        let (mut accrual, now) = (Accrual::new(Rng::from_key(1)), Instant::now());
        for n in 1..=FAILURES {
            accrual.begin(now);
            let change = accrual.fail(now);
            assert_eq!(change == Change::Died(5 * S), n == FAILURES, "failure {n}: {change:?}");
        }
        (accrual, now)
    }

    #[test]
    fn success_resets_the_count_of_failures() {
        let (mut accrual, now) = (Accrual::new(Rng::from_key(1)), Instant::now());
        for _ in 0..10 {
            (1..FAILURES).for_each(|_| assert_eq!(accrual.fail(now), Change::None));
            assert_eq!(accrual.succeed(), Change::None);
        }
        assert!(accrual.is_open(now));
    }

    #[test]
    fn five_consecutive_failures_close_an_endpoint_for_five_seconds() {
        let (accrual, now) = dead();
        assert!(!accrual.is_open(now + 5 * S - Duration::from_nanos(1)));
        assert!(accrual.is_open(now + 5 * S));
    }

    #[test]
    fn endpoint_stays_closed_during_a_probe_and_opens_on_success() {
        let (mut accrual, now) = dead();
        let now = now + 5 * S;
        accrual.begin(now);
        assert!(!accrual.is_open(now));
        assert_eq!(accrual.succeed(), Change::Revived);
        assert!(accrual.is_open(now));
    }

    #[test]
    fn failed_probes_close_an_endpoint_longer_up_to_five_minutes() {
        let (mut accrual, mut now) = dead();
        let mut longest = 5 * S;
        for _ in 0..12 {
            now += 300 * S;
            accrual.begin(now);
            let Change::Died(wait) = accrual.fail(now) else { panic!("the probe failed") };
            assert!(wait >= longest.min(300 * S) && wait <= 300 * S);
            longest = wait;
        }
        assert_eq!(longest, 300 * S);
    }

    #[test]
    fn failure_of_a_dead_endpoint_does_not_prolong_its_mark() {
        let (mut accrual, now) = dead();
        accrual.begin(now + S);
        assert_eq!(accrual.fail(now + S), Change::None);
        assert!(accrual.is_open(now + 5 * S));
    }

    #[test]
    fn cancelled_probe_allows_another_probe() {
        let (mut accrual, now) = dead();
        let now = now + 5 * S;
        accrual.begin(now);
        accrual.abandon();
        assert!(accrual.is_open(now));
    }
}
