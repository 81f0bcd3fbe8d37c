//! The clock of a suite, which a fault must not make run out of time.
//!
//! It all but stops while its gateway holds it back, and from the start of a fault until the services have had their
//! time to recover. If it stopped entirely, a runtime's timer of one millisecond would keep the suite from sending any
//! request during a fault.

use std::time::Duration;

use harness_vtime::Clock;
use tokio::sync::watch;

use super::{Gate, Gateway};
use crate::model::suite::Role;
use crate::state::config;
use crate::state::disturbance::{Disturbance, disturbance};

const SLOWDOWN: u32 = 1000;

pub(crate) struct Pace {
    faults: watch::Receiver<Disturbance>,
    gate: watch::Receiver<Gate>,
    rules: super::Rules,
    is_under_faults: bool,
    lag: Lag,
}

/// How far the clock is behind.
#[derive(Default)]
struct Lag {
    /// When it was last read.
    at: Duration,
    lost: Duration,
    slow_until: Duration,
}

impl Lag {
    fn advance(&mut self, now: Duration) {
        let slow = now.min(self.slow_until).saturating_sub(self.at);
        self.lost += slow - slow / SLOWDOWN;
        self.at = now;
    }

    fn time_for(&self, wait: Duration) -> Duration {
        let slow = self.slow_until.saturating_sub(self.at);
        if wait <= slow / SLOWDOWN { wait * SLOWDOWN } else { slow + (wait - slow / SLOWDOWN) }
    }
}

impl Pace {
    /// Returns `None` for a suite that handles faults itself.
    pub fn of(gateway: &Gateway) -> Option<Self> {
        (!gateway.rules.is_plain).then(|| Pace {
            faults: disturbance().subscribe(),
            gate: gateway.gate.subscribe(),
            rules: gateway.rules.clone(),
            is_under_faults: gateway.copy.is_some(),
            lag: Lag::default(),
        })
    }

    /// It has to be called in the instant of each [change](Self::changed).
    pub fn read(&mut self, clock: Clock) -> Clock {
        self.lag.advance(clock.elapsed);
        let calm = self.faults.borrow_and_update().calm_at(self.rules.patience());
        self.lag.slow_until =
            if *self.gate.borrow_and_update() == Gate::Called { Duration::MAX } else { calm };
        let has_slow_wall = self.is_under_faults && matches!(config().guidance.role, Role::Patient);
        let wall = if has_slow_wall { clock.wall - self.lag.lost } else { clock.wall };
        Clock { elapsed: clock.elapsed - self.lag.lost, wall }
    }

    /// Returns the time of the simulation in which this clock advances by `wait`.
    pub fn time_for(&self, wait: Duration) -> Duration {
        self.lag.time_for(wait)
    }

    pub async fn changed(&mut self) {
        tokio::select! {
            biased;
            Ok(()) = self.faults.changed() => {}
            Ok(()) = self.gate.changed() => {}
            else => std::future::pending().await,
        }
    }
}

#[test]
fn timer_is_due_after_the_time_that_it_was_given() {
    let (secs, millis) = (Duration::from_secs, Duration::from_millis);
    for (wait, expected) in
        [(millis(1), secs(1)), (millis(60), secs(60)), (secs(3), millis(62_940))]
    {
        let mut lag = Lag { at: secs(5), lost: secs(0), slow_until: secs(65) };
        assert_eq!(lag.time_for(wait), expected);
        lag.advance(secs(5) + expected);
        assert_eq!(lag.at - lag.lost, secs(5) + wait);
    }
}
