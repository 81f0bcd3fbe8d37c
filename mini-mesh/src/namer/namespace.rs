//! Lookups in the cache of a namespace. They wait while the cache is Pending.
//!
//! If updates have stopped, lookups still return the outdated services. The administration port
//! shows this state; linkerd's did not.

use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use harness_env::Lock;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::Version;
use crate::k8s::{EndpointsList, Event};
use crate::namer::cache::{Effect, NsCache};
use crate::namer::exception::{Exception, non_fatal, null_reference};
use crate::namer::service::Service;

/// Minimum time between two events at INFO about failed lists.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// A namespace and its cache.
pub struct Namespace {
    name: String,
    cache: Mutex<NsCache>,
    initialized: Notify,
    health: Lock<Health>,
}

/// The state of a namespace's updates.
#[derive(Clone, Debug, Default)]
pub struct Health {
    /// The number of failed lists.
    pub list_failures: u64,
    /// The error of the last failed list; `None` after a successful one.
    pub last_failure: Option<String>,
    /// The error that stopped the updates.
    pub frozen: Option<String>,
    reported: Option<(Instant, u64)>,
}

/// The result of a lookup.
#[derive(Clone, Debug)]
pub enum Resolution {
    /// The service does not exist (finagle's `NameTree.Neg`).
    Neg,
    /// The service.
    Bound(Arc<Service>),
}

impl Namespace {
    /// Returns a namespace with a Pending cache and without a watch.
    pub fn new(name: &str, version: Version) -> Self {
        Namespace {
            name: name.to_owned(),
            cache: Mutex::new(NsCache::new(version)),
            initialized: Notify::new(),
            health: Lock::default(),
        }
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a copy of the cache.
    pub fn snapshot(&self) -> NsCache {
        self.cache().clone()
    }

    /// Returns the state of the updates.
    pub fn health(&self) -> Health {
        self.health.lock().clone()
    }

    /// Looks up `service`; `None` while the cache is Pending.
    pub fn lookup(&self, service: &str) -> Option<Resolution> {
        let cache = self.cache();
        let found = cache.services()?.get(service);
        Some(found.map_or(Resolution::Neg, |service| Resolution::Bound(Arc::clone(service))))
    }

    /// Waits until the cache is not Pending, without a timeout, and looks up `service`.
    pub async fn resolve(&self, service: &str) -> Resolution {
        loop {
            let initialized = self.initialized.notified();
            if let Some(resolution) = self.lookup(service) {
                return resolution;
            }
            initialized.await;
        }
    }

    /// Applies a list to the cache.
    pub(super) fn initialize(&self, list: &EndpointsList) -> Result<(), Exception> {
        let count = {
            let mut cache = self.cache();
            non_fatal(|| cache.initialize(list))?;
            cache.services().map_or(0, |services| services.len())
        };
        let failures = {
            let mut health = self.health.lock();
            health.last_failure = None;
            health.list_failures
        };
        self.initialized.notify_waiters();
        let ns = &self.name;
        tracing::info!(
            kind = "mesh.namer.ready", namespace = %ns, services = count, failures,
            "the mesh has loaded the {count} services of namespace {ns}"
        );
        Ok(())
    }

    /// Applies an event to the cache.
    pub(super) fn update(&self, event: &Event) -> Result<Effect, Exception> {
        let mut cache = self.cache();
        non_fatal(|| cache.update(event))
    }

    /// Records a failed list.
    pub(super) fn list_failed(&self, error: &(dyn Error + 'static)) {
        let now = Instant::now();
        let mut health = self.health.lock();
        health.list_failures += 1;
        health.last_failure = Some(error.to_string());
        let (ns, failures) = (&self.name, health.list_failures);
        tracing::debug!(kind = "mesh.namer.list-failed", namespace = %ns, failures, "{error}");
        if health.reported.is_some_and(|(at, _)| now.duration_since(at) < REPORT_INTERVAL) {
            return;
        }
        let since = failures - health.reported.map_or(0, |(_, failures)| failures);
        health.reported = Some((now, failures));
        drop(health);
        tracing::warn!(
            kind = "mesh.namer.failed", namespace = %ns, failures, since,
            meta.null = null_reference(error),
            "k8s failed to list endpoints of {ns}, attempt {failures}: {error}"
        );
    }

    /// Records that updates have stopped forever. linkerd logged nothing here. `unwatched` is the
    /// time since the last stream was closed, if the error is in the list that followed.
    pub(super) fn freeze(&self, error: &(dyn Error + 'static), unwatched: Option<Duration>) {
        self.health.lock().frozen = Some(error.to_string());
        let ns = &self.name;
        tracing::warn!(
            kind = "mesh.namer.frozen", namespace = %ns, meta.null = null_reference(error),
            meta.unwatched = unwatched.map(|time| time.as_secs_f64()),
            "the mesh's cache of namespace {ns} is stale from now on (linkerd logs nothing): \
             {error}"
        );
    }

    /// Ignores a poisoned lock, as an exception releases a monitor of the JVM. The cache is still
    /// consistent, because it changes only after the last statement that can throw.
    fn cache(&self) -> MutexGuard<'_, NsCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::k8s::endpoints::{Endpoints, Meta};

    fn list(name: &str) -> EndpointsList {
        let metadata = Some(Meta { name: Some(name.into()), resource_version: None });
        let item = Endpoints { metadata, subsets: Some(vec![]) };
        EndpointsList { items: Some(vec![item]), metadata: None }
    }

    #[tokio::test(start_paused = true)]
    async fn lookup_waits_for_the_first_list_only() {
        let namespace = Namespace::new("default", Version::V0_9_1);
        let wait = Duration::from_hours(1);
        assert!(tokio::time::timeout(wait, namespace.resolve("a")).await.is_err());

        let initialize = async { namespace.initialize(&list("a")) };
        let (resolution, initialized) = tokio::join!(biased; namespace.resolve("a"), initialize);
        assert!(initialized.is_ok());
        std::assert_matches!(resolution, Resolution::Bound(_));
        std::assert_matches!(namespace.lookup("b"), Some(Resolution::Neg));
    }

    #[tokio::test(start_paused = true)]
    async fn exception_while_the_lock_is_held_does_not_break_lookups() {
        let namespace = Namespace::new("default", Version::V0_9_1);
        namespace.initialize(&list("a")).unwrap();
        let mut null = list("a").items.unwrap().remove(0);
        null.subsets = None;
        assert!(namespace.update(&Event::Modified(null)).is_err());
        std::assert_matches!(namespace.lookup("a"), Some(Resolution::Bound(_)));
    }
}
