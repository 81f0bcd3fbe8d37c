//! [`Sim`], the test's handle. It has no state of its own.

mod faults;
mod hosts;
mod operations;
#[cfg(feature = "etcd")]
mod servers;
mod workload;

use std::fmt::Debug;
use std::time::Duration;

use harness_env::Env;
use harness_sim::Event;

use crate::hosts::net;
use crate::hosts::user_code::user_code;
use crate::model::error::Result;
use crate::state::report::{fail_as_inconclusive, report};
use crate::state::{config, retry, world};

/// The number of the user's log events that a run keeps.
pub(super) const KEPT_EVENTS: usize = 200_000;

/// A running simulation. It starts hosts, injects faults and takes notes.
///
/// The handle is `Copy`, and hosts can use it too. Its methods panic outside the run, and those
/// that take a [`Target`](crate::Target) panic on an unknown name.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Sim;

impl Sim {
    /// Returns the run's seed.
    pub fn seed(self) -> u64 {
        world().seed()
    }

    /// Returns the virtual time since the cluster began to start, as shown in log lines.
    pub fn elapsed(self) -> Duration {
        world().now()
    }

    /// Returns the caller's environment: the host `test` in the test itself, and otherwise the calling
    /// host or pod. [`get`](Self::get), `etcd` and the other built-in clients send from there.
    pub fn env(self) -> Env {
        user_code().env()
    }

    /// Returns the level that a [factor](crate::Study::factor) has in this run.
    ///
    /// # Panics
    /// If the run has no such factor, or its levels have another type.
    #[track_caller]
    pub fn level<T: Clone + 'static>(self, factor: &str) -> T {
        let levels = &config().levels;
        let problem = match levels.get(factor).map(|level| level.downcast_ref::<T>()) {
            Some(Some(level)) => return level.clone(),
            Some(None) => format!(
                "the levels of {factor} are not of the type {}; give numbers a suffix, as in `[1_u32, 2]`",
                std::any::type_name::<T>()
            ),
            None => format!(
                "unknown factor {factor:?}; this run has {:?}",
                Vec::from_iter(levels.keys())
            ),
        };
        // A study would count the panic as a failure.
        fail_as_inconclusive(&problem);
        panic!("{problem}")
    }

    /// Adds the line `label: value` to the [run's log](crate::Run).
    pub fn note(self, label: &str, value: impl Debug) {
        report().note(format!("{label}: {value:?}"));
    }

    /// Returns the `tracing` events at INFO and above so far, from the simulated servers and your code.
    ///
    /// # Panics
    /// If your code has logged more than 200,000 events, or a program has printed a line above 1 MiB,
    /// because the list would be incomplete.
    #[track_caller]
    pub fn events(self) -> Vec<Event> {
        assert!(
            !world().has_dropped_logs(),
            "the run has logged more than {KEPT_EVENTS} events, and has not kept them all"
        );
        assert!(
            !user_code().has_lost_lines.get(),
            "a program has printed a line above 1 MiB, or more than {KEPT_EVENTS} lines at once; use `Program::output`"
        );
        world().events()
    }

    /// Calls `check` until it succeeds, and returns its value. It pauses for 250 ms in between, and after four seconds
    /// for a sixteenth of the time so far. The end of a fault of [`chaos`](Self::chaos) makes the pauses short again.
    ///
    /// `check` has to return an error rather than assert, because any panic fails the test. Any `Ok` is
    /// a success, even `Ok(false)`. An attempt can use up the whole limit, so give requests a timeout.
    ///
    /// # Errors
    /// The last attempt's error, once `limit` has passed.
    pub async fn eventually<T>(
        self,
        limit: Duration,
        check: impl AsyncFnMut() -> Result<T>,
    ) -> Result<T> {
        retry::eventually(limit, check).await
    }

    /// Sends an HTTP GET request, such as `sim.get("http://web/health")`.
    ///
    /// # Errors
    /// The URL is invalid, or the connection fails. An HTTP error status is not an error.
    pub async fn get(self, url: &str) -> Result<http::Response<String>> {
        net::get_url(&self.env(), url).await
    }
}
