//! TCP keepalive and `TCP_USER_TIMEOUT`, following Linux's `net/ipv4/tcp_timer.c`.
//!
//! A probe is not a packet here: the timer checks whether one would get a response.

use std::time::Duration;

use harness_env::net::{Keepalive, TcpTimers};
use tokio::time::Instant;

use super::probe::{PathState, has_packets, path, remove_silently, round_trip};
use super::removal::{Cause, remove};
use crate::fabric::ends::Ends;
use crate::fabric::event::{Probe, ProgressCheck, Timer};
use crate::fabric::kernels::wake_driver;
use crate::fabric::retransmission::{DATA_RTO, data_give_up};
use crate::model::ids::ProcessId;
use crate::state::sockets::connection::{Connection, Timers};
use crate::state::{with_run, with_state};

/// Linux's default for `tcp_keepalive_probes`.
const DEFAULT_PROBES: u32 = 9;

impl Connection {
    pub fn set_timers(&mut self, settings: TcpTimers) {
        // A connection within a machine ends together with its peer.
        if self.is_local || settings == self.timers.settings {
            return;
        }
        self.timers.settings = settings;
        self.timers.generation += 1;
        if let Some(keepalive) = settings.keepalive {
            let probe = Probe {
                user_timeout: settings.user_timeout,
                generation: self.timers.generation,
                ..Probe::new(self.ends, keepalive)
            };
            probe.start();
        }
        // The timeout also applies to data that is already in flight.
        self.count_written(0);
    }

    #[inline(always)]
    pub(super) fn count_written(&mut self, bytes: usize) {
        let timers = &mut self.timers;
        if timers.settings.user_timeout.is_some() && !timers.is_checking_progress {
            timers.is_checking_progress = true;
            let since = Instant::now();
            let check = ProgressCheck { ends: self.ends, acknowledged: timers.written, since };
            schedule(since + DATA_RTO, Timer::UserTimeout(Box::new(check)));
            wake_driver();
        }
        timers.written += bytes as u64;
    }
}

/// Starts probing a new connection, if [`Process::keepalive`](crate::Process::keepalive) asks for it.
pub(super) fn start_periodic_probes(process: ProcessId, ends: Ends) {
    let interval = with_state(|state| {
        let interval = state.process(process)?.keepalive.get(&ends.peer)?;
        (!state.is_local(ends)).then_some(*interval)
    });
    if let Some(interval) = interval.flatten() {
        let keepalive = Keepalive { idle: interval, interval, probes: DEFAULT_PROBES };
        Probe { is_periodic: true, ..Probe::new(ends, keepalive) }.start();
    }
}

/// Returns whether a connection's user timeout extends the default retransmission limit.
pub(crate) fn outlasts_retransmissions(ends: Ends) -> bool {
    with_timers(ends, |timers| timers.settings.user_timeout).flatten() > Some(data_give_up())
}

impl Probe {
    fn new(ends: Ends, keepalive: Keepalive) -> Self {
        Probe {
            ends,
            keepalive,
            user_timeout: None,
            generation: 0,
            is_periodic: false,
            last_response: Instant::now(),
            unanswered: 0,
        }
    }

    fn start(self) {
        schedule(self.last_response + self.keepalive.idle, Timer::Keepalive(Box::new(self)));
        wake_driver();
    }

    pub fn fire(mut self: Box<Self>, now: Instant) {
        if let Some(delay) = self.probe(now) {
            schedule(now + delay, Timer::Keepalive(self));
        }
    }

    /// Returns the time until the next probe, or `None` if this was the last one.
    fn probe(&mut self, now: Instant) -> Option<Duration> {
        let Probe { ends, keepalive, .. } = *self;
        if with_timers(ends, |timers| timers.generation != self.generation) == Some(true) {
            return None;
        }
        let is_sending = ends.entry()?.send_q > 0;
        if !self.is_periodic {
            self.observe_traffic(now);
            let remaining = keepalive.idle.saturating_sub(now - self.last_response);
            if is_sending {
                return Some(keepalive.idle);
            } else if !remaining.is_zero() {
                return Some(remaining);
            }
        }
        let path = if self.is_periodic { path(ends) } else { with_run(|it| round_trip(it, ends)) };
        match path {
            PathState::Busy => {}
            _ if self.has_expired(now) => {
                remove_silently(ends, Cause::Timeout);
                if matches!(path, PathState::Open) {
                    remove(ends.reversed(), Cause::Reset);
                }
                return None;
            }
            PathState::Blocked => self.unanswered += 1,
            PathState::Open if ends.reversed().exists() || has_packets(ends, now) => {
                self.unanswered = 0;
                self.last_response = now;
            }
            PathState::Open => {
                remove(ends, Cause::Reset);
                return None;
            }
        }
        Some(keepalive.interval)
    }

    /// Any packet from the peer counts as a response.
    fn observe_traffic(&mut self, now: Instant) {
        let arrival = with_run(|state| state.fabric.last_arrival(self.ends.reversed()));
        if let Some(arrival) = arrival.filter(|it| *it > self.last_response) {
            self.last_response = arrival.min(now);
            self.unanswered = 0;
        }
    }

    fn has_expired(&self, now: Instant) -> bool {
        match self.user_timeout {
            Some(timeout) => self.unanswered > 0 && now >= self.last_response + timeout,
            None => self.unanswered >= self.keepalive.probes,
        }
    }
}

impl ProgressCheck {
    pub fn fire(mut self: Box<Self>, now: Instant) {
        let Some(timers) = with_timers(self.ends, |timers| *timers) else { return };
        let unacknowledged = self.ends.entry().map_or(0, |entry| entry.send_q as u64);
        let Some(timeout) = timers.settings.user_timeout.filter(|_| unacknowledged > 0) else {
            with_timers(self.ends, |timers| timers.is_checking_progress = false);
            return;
        };
        let acknowledged = timers.written - unacknowledged;
        if acknowledged != self.acknowledged {
            self.acknowledged = acknowledged;
            self.since = now;
        }
        // Linux counts from the first retransmission, which follows a tail loss probe.
        let deadline = self.since + 2 * DATA_RTO + timeout;
        if now >= deadline {
            remove_silently(self.ends, Cause::Timeout);
        } else {
            schedule(deadline.min(now + DATA_RTO), Timer::UserTimeout(self));
        }
    }
}

/// Returns `None` if the program has closed the connection.
fn with_timers<T>(ends: Ends, f: impl FnOnce(&mut Timers) -> T) -> Option<T> {
    with_state(|state| state.sockets.slot(ends))??.with_connection(|it| f(&mut it.timers))
}

fn schedule(at: Instant, timer: Timer) {
    with_state(|state| state.fabric.schedule(at, timer));
}
