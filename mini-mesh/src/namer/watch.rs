//! Lists and watches a namespace, as `Ns.watch` and `Watchable.watch` of linkerd 0.9.1.
//!
//! * The first list is retried until the cache has applied it without an exception.
//! * An exception during an event stops the [`EventConsumer`] forever, and the cache is frozen. The
//!   stream is still read to its end, so the apiserver sees a healthy watch.
//! * A new watch continues at the version of the last event. If there is none (no event, or ERROR),
//!   a new list follows. Its items are consumed as MODIFIED events, and a new watch begins only if
//!   the consumer has not stopped.
//! * Status 5xx and failed connections are retried forever; other errors end the watch.

use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use tokio::time::Instant;

use crate::backoff::ExponentialJittered;
use crate::k8s::{Api, ApiError, EndpointsList, Event, WatchResponse};
use crate::namer::cache::Effect;
use crate::namer::namespace::Namespace;

/// Backoff of the first list (linkerd 0.9.1 `EndpointsNamer`: `Backoff.exponentialJittered`).
const LIST_BACKOFF: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(10));
/// Backoff of watches and later lists (linkerd 0.9.1 `Watchable.DefaultBackoff`).
const WATCH_BACKOFF: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(5));

/// Fills and updates the cache; returns when updates have stopped forever.
pub async fn run(env: Env, api: Api, namespace: Arc<Namespace>) {
    let stream = |what: &str| env.rng(&format!("mesh.{what}/{}", namespace.name()));
    let mut waits = ExponentialJittered::new(LIST_BACKOFF.0, LIST_BACKOFF.1, stream("list"));
    let version = loop {
        match initialize(&api, &namespace).await {
            Ok(version) => break version,
            Err(error) => {
                namespace.list_failed(&*error);
                tokio::time::sleep(waits.next_wait()).await;
            }
        }
    };
    let waits = ExponentialJittered::new(WATCH_BACKOFF.0, WATCH_BACKOFF.1, stream("watch"));
    let consumer = EventConsumer { namespace, stopped: false, closed: None };
    let mut follower = Follower { api, waits, consumer };
    if let Err(error) = follower.follow(version).await {
        follower.consumer.stop(&error);
    }
}

/// Applies one list to the cache and returns its version.
async fn initialize(
    api: &Api,
    namespace: &Namespace,
) -> Result<Option<String>, Box<dyn std::error::Error + Send + Sync>> {
    let list = api.list().await?;
    namespace.initialize(&list)?;
    Ok(list.resource_version().map(str::to_owned))
}

/// Applies events to the cache: `updates.foreach(cache.update)` in linkerd.
struct EventConsumer {
    namespace: Arc<Namespace>,
    stopped: bool,
    /// When the server closed the last stream, while a list takes that stream's place.
    closed: Option<Instant>,
}

impl EventConsumer {
    fn consume(&mut self, event: &Event) {
        if self.stopped {
            return;
        }
        if let Event::Error(status) = event {
            let code = status.code.unwrap_or_default();
            let text = status.message.as_deref().unwrap_or_default();
            tracing::debug!(kind = "mesh.watch.error", code, "k8s watch error: {text}");
        }
        match self.namespace.update(event) {
            Ok(Effect::UnknownService) => tracing::debug!(
                kind = "mesh.watch.unknown-service",
                "k8s received a watch event for an unknown service"
            ),
            Ok(_) => {}
            Err(exception) => self.stop(&exception),
        }
    }

    fn stop(&mut self, error: &(dyn std::error::Error + 'static)) {
        if !self.stopped {
            self.stopped = true;
            self.namespace.freeze(error, self.closed.map(|at| at.elapsed()));
        }
    }
}

struct Follower {
    api: Api,
    waits: ExponentialJittered,
    consumer: EventConsumer,
}

impl Follower {
    /// Watches the namespace from `version` on. Returns `Ok` if the consumer stopped during a list.
    async fn follow(&mut self, mut version: Option<String>) -> Result<(), ApiError> {
        loop {
            let last = self.watch(version.as_deref()).await?;
            version = match last {
                Some(version) => Some(version),
                None => {
                    let list = self.list().await?;
                    for item in list.items.iter().flatten() {
                        self.consumer.consume(&Event::Modified(item.clone()));
                    }
                    if self.consumer.stopped {
                        return Ok(());
                    }
                    list.resource_version().map(str::to_owned)
                }
            };
        }
    }

    /// Reads one watch to its end and returns the version of its last event.
    async fn watch(&mut self, version: Option<&str>) -> Result<Option<String>, ApiError> {
        self.waits.reset();
        let mut stream = loop {
            match self.api.watch(version).await {
                Ok(WatchResponse::Stream(stream)) => break stream,
                Ok(WatchResponse::Gone) => return Ok(None),
                Err(error) => self.wait_after(error).await?,
            }
        };
        let (mut last, mut is_refused) = (None, false);
        while let Some(events) = stream.next().await? {
            for event in &events {
                is_refused = matches!(event, Event::Error(_));
                if !is_refused {
                    self.consumer.closed = None;
                }
                self.consumer.consume(event);
                last = event.resource_version().map(str::to_owned);
            }
        }
        // After an ERROR event, the list still takes the place of the stream before this one.
        if !is_refused {
            self.consumer.closed = Some(Instant::now());
        }
        Ok(last)
    }

    async fn list(&mut self) -> Result<EndpointsList, ApiError> {
        self.waits.reset();
        loop {
            match self.api.list().await {
                Ok(list) => return Ok(list),
                Err(error) => self.wait_after(error).await?,
            }
        }
    }

    async fn wait_after(&mut self, error: ApiError) -> Result<(), ApiError> {
        if !error.is_retried() {
            return Err(error);
        }
        tracing::debug!(kind = "mesh.watch.retry", "retrying k8s request: {error}");
        tokio::time::sleep(self.waits.next_wait()).await;
        Ok(())
    }
}
