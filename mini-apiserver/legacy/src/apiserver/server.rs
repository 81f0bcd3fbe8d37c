//! The shared state of the server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_env::tasks::Executor;
use harness_env::{Env, Lock, Rng, Tasks};
use mini_apiserver_common::rest_client::throttle::Throttle;
use mini_apiserver_common::server::config::Config;
use mini_apiserver_common::server::in_flight::InFlightLimit;
use mini_apiserver_common::storage::etcd::Etcd;
use mini_apiserver_common::version::Version;

use super::request::Verb;
use super::timeout::TimeoutRunner;
use crate::objects::Kind;
use crate::registry::resource::Resource;

/// An apiserver.
pub struct Server {
    pub(super) env: Env,
    config: Config,
    executor: Executor,
    resources: BTreeMap<Kind, Resource>,
    pub(super) reads: InFlightLimit,
    pub(super) writes: InFlightLimit,
    timeout_runner: TimeoutRunner,
    timeouts: Throttle,
    refusals: Throttle,
    lifetimes: Lock<Rng>,
}

impl Server {
    /// Creates a server; `etcd` returns the etcd client of a kind.
    pub fn new(
        env: &Env,
        tasks: &Tasks,
        config: Config,
        etcd: impl Fn(Kind) -> Arc<dyn Etcd>,
    ) -> Self {
        let start = |kind| (kind, Resource::start(env, tasks, etcd(kind), kind, config.version));
        Server {
            env: env.clone(),
            executor: tasks.executor(),
            resources: Kind::ALL.into_iter().map(start).collect(),
            reads: InFlightLimit::new(config.max_in_flight),
            writes: InFlightLimit::new(config.max_mutating_in_flight),
            timeout_runner: TimeoutRunner::new(tasks.executor()),
            timeouts: Throttle::default(),
            refusals: Throttle::default(),
            lifetimes: Lock::new(env.rng("lifetimes of watches")),
            config,
        }
    }

    /// Returns the settings.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the emulated release.
    pub fn version(&self) -> Version {
        self.config.version
    }

    /// Returns the executor of the server's tasks.
    pub fn executor(&self) -> &Executor {
        &self.executor
    }

    /// Returns the timeout filter.
    pub fn timeout_runner(&self) -> &TimeoutRunner {
        &self.timeout_runner
    }

    /// Returns the resource of a kind.
    pub fn resource(&self, kind: Kind) -> &Resource {
        &self.resources[&kind]
    }

    /// Returns the numbers of reads and writes in flight.
    pub fn in_flight(&self) -> (usize, usize) {
        (self.reads.count(), self.writes.count())
    }

    /// Returns a random lifetime for a watch without `timeoutSeconds`.
    pub fn lifetime(&self) -> Duration {
        let least = self.config.min_request_timeout;
        self.lifetimes.lock().duration(least..least * 2)
    }

    /// Logs a timed-out request.
    pub fn log_timeout(&self, resource: &'static str, verb: Verb, limit: Duration) {
        let (verb, seconds) = (verb.name(), limit.as_secs());
        if let Some(count) = self.timeouts.admit(&format!("{verb} {resource}")) {
            let summary = format!("{verb} {resource} timed out after {seconds} s");
            tracing::warn!(
                kind = "apiserver.timeout",
                resource,
                verb,
                count,
                meta.summary = summary,
                "{summary} ({count}×)"
            );
        }
    }

    pub(super) fn log_refusal(&self, resource: &'static str, verb: Verb) {
        let verb = verb.name();
        if let Some(count) = self.refusals.admit(&format!("{verb} {resource}")) {
            let (reads, writes) = self.in_flight();
            let summary = format!("{verb} {resource} refused");
            tracing::warn!(
                kind = "apiserver.too-many-requests",
                resource,
                verb,
                count,
                meta.summary = summary,
                "{summary} ({count}×): {reads} reads and {writes} writes are in flight"
            );
        }
    }
}
