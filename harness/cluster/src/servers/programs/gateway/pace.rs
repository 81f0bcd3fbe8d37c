//! The clock of a suite, which a fault must not make run out of time.
//!
//! From the start of a fault until the services have had their time to recover, it stops while the suite waits for an
//! answer, as it does while the gateway holds the suite back. In between it creeps: if it stopped then too, a runtime's
//! timer of one millisecond would keep the suite from sending any request during a fault.

use std::time::Duration;

use harness_vtime::Clock;
use tokio::sync::watch;

use super::{Gate, Gateway};
use crate::model::suite::Role;
use crate::state::disturbance::{Disturbance, disturbance};
use crate::state::{config, world};

const SLOWDOWN: u32 = 1000;
/// It stands for the end of a wait that has none yet.
const FAR: Duration = Duration::from_hours(365 * 24);

pub(crate) struct Pace {
    faults: watch::Receiver<Disturbance>,
    gate: watch::Receiver<Gate>,
    waits: watch::Receiver<usize>,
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
    /// Whether it stands still until then.
    is_stopped: bool,
}

impl Lag {
    fn advance(&mut self, now: Duration) {
        let slow = now.min(self.slow_until).saturating_sub(self.at);
        self.lost += if self.is_stopped { slow } else { slow - slow / SLOWDOWN };
        self.at = now;
    }

    fn time_for(&self, wait: Duration) -> Duration {
        let slow = self.slow_until.saturating_sub(self.at);
        match () {
            () if self.is_stopped && !wait.is_zero() => slow.min(FAR).saturating_add(wait),
            () if wait <= slow / SLOWDOWN => wait * SLOWDOWN,
            () => slow + (wait - slow / SLOWDOWN),
        }
    }
}

impl Pace {
    /// Returns `None` for a suite that handles faults itself.
    pub fn of(gateway: &Gateway) -> Option<Self> {
        (!gateway.rules.is_plain).then(|| Pace {
            faults: disturbance().subscribe(),
            gate: gateway.gate.subscribe(),
            waits: gateway.log.waits.subscribe(),
            rules: gateway.rules.clone(),
            is_under_faults: gateway.copy.is_some(),
            lag: Lag::default(),
        })
    }

    /// It has to be called in the instant of each [change](Self::changed).
    pub fn read(&mut self, clock: Clock) -> Clock {
        self.lag.advance(clock.elapsed);
        let calm = self.faults.borrow_and_update().calm_at(self.rules.recovery_time);
        let is_held = *self.gate.borrow_and_update() == Gate::Called;
        self.lag.slow_until = if is_held { Duration::MAX } else { calm };
        self.lag.is_stopped = *self.waits.borrow_and_update() > 0 || is_held;
        let wall = match &config().guidance.role {
            _ if !self.is_under_faults => clock.wall,
            Role::Patient => clock.wall - self.lag.lost,
            Role::Shifted { seconds, during } if during.contains(&world().now()) => {
                let shift = Duration::from_secs_f64(seconds.abs());
                if *seconds < 0.0 { clock.wall.saturating_sub(shift) } else { clock.wall + shift }
            }
            _ => clock.wall,
        };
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
            Ok(()) = self.waits.changed(), if self.lag.slow_until > self.lag.at => {}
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
        let mut lag = Lag { at: secs(5), lost: secs(0), slow_until: secs(65), is_stopped: false };
        assert_eq!(lag.time_for(wait), expected);
        lag.advance(secs(5) + expected);
        assert_eq!(lag.at - lag.lost, secs(5) + wait);
    }
}

#[test]
fn stopped_clock_uses_up_no_timer() {
    let secs = Duration::from_secs;
    let mut lag = Lag { at: secs(5), lost: secs(0), slow_until: secs(65), is_stopped: true };
    assert_eq!(lag.time_for(Duration::from_millis(1)), Duration::from_millis(60_001));
    lag.advance(secs(65));
    assert_eq!(lag.at - lag.lost, secs(5));
}
