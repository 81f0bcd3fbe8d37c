//! Holds the streamed routes of one pod or worker, and logs each change of their phase.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use harness_env::Env;
use harness_scenario::outcome::event_kind::{
    ROUTES_DROPPED, ROUTES_FROZEN, ROUTES_MISSING, ROUTES_RESTORED, ROUTES_STREAM_LOST,
};
use harness_scenario::platform::RouteStream;
use mini_apiserver::rest_client::informer::Store;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::connection::{Connection, Notice};
use super::freshness::{Freshness, Phase};
use super::update::Origin;
use crate::services::network::routes::Routes;

pub struct Subscription {
    pub(super) settings: RouteStream,
    /// `None` before the first routes arrive, and while they are dropped.
    pub(super) store: watch::Sender<Option<Store>>,
    has_synced: AtomicBool,
}

impl Subscription {
    pub fn new(settings: RouteStream) -> Arc<Self> {
        let (store, has_synced) = (watch::Sender::new(None), AtomicBool::new(false));
        Arc::new(Subscription { settings, store, has_synced })
    }

    /// Whether the first routes have arrived.
    pub fn has_synced(&self) -> bool {
        self.has_synced.load(Ordering::Relaxed)
    }

    /// Forgets the routes, as a reboot does.
    pub(super) fn reset(&self) {
        self.has_synced.store(false, Ordering::Relaxed);
        self.store.send_replace(None);
    }

    pub(super) fn current(&self) -> Option<Store> {
        self.store.borrow().clone()
    }

    /// Follows the source until dropped. A worker has no `service`.
    pub async fn follow(self: Arc<Self>, env: Env, routes: Routes, service: Option<String>) {
        let ((notices, mut inbox), settings) = (mpsc::unbounded_channel(), &self.settings);
        let connection = Connection { env: &env, routes: &routes, settings, notices };
        let mut connection = Box::pin(connection.run());
        let mut freshness =
            Freshness { phase: Phase::Starting, since: Instant::now(), grace: settings.grace };
        let mut origin = None;
        loop {
            let (before, upcoming) = (freshness.phase, freshness.upcoming());
            let (next, due) = upcoming.unwrap_or((before, freshness.since));
            // Messages come first, so that a subscriber does not blame its source for its own pause.
            tokio::select! {
                biased;
                never = &mut connection => match never {},
                Some(notice) = inbox.recv() => match notice {
                    Notice::Message(store, from) => {
                        if from.is_some() || before == Phase::Dropped {
                            self.store.send_replace(Some(store));
                            self.has_synced.store(true, Ordering::Relaxed);
                        }
                        origin = from.or(origin);
                        (freshness.phase, freshness.since) = (Phase::Live, Instant::now());
                    }
                    Notice::Closed if before == Phase::Live => {
                        (freshness.phase, freshness.since) = (Phase::Closed, Instant::now());
                    }
                    Notice::Closed => {}
                },
                () = sleep_until(due), if upcoming.is_some() => {
                    freshness.phase = next;
                    if next == Phase::Dropped {
                        self.store.send_replace(None);
                    }
                }
            }
            if freshness.phase != before {
                self.log((before, freshness.phase), service.as_deref(), origin.as_ref());
            }
        }
    }

    fn log(&self, change: (Phase, Phase), service: Option<&str>, origin: Option<&Origin>) {
        let (kind, reason, what) = match change {
            (_, Phase::Starting) | (Phase::Starting, Phase::Live) => return,
            (_, Phase::Missing) => (ROUTES_MISSING, None, "waits for its first routes"),
            (Phase::Missing, Phase::Live) => (ROUTES_RESTORED, None, "gets its first routes"),
            (_, Phase::Live) => (ROUTES_RESTORED, None, "gets fresh routes"),
            (_, Phase::Closed) => (ROUTES_STREAM_LOST, Some("closed"), "loses its route stream"),
            (_, Phase::Silent) => {
                (ROUTES_STREAM_LOST, Some("silent"), "receives nothing on its route stream")
            }
            (_, Phase::Frozen) => (ROUTES_FROZEN, None, "keeps using its last routes"),
            (_, Phase::Dropped) => (ROUTES_DROPPED, None, "drops its routes"),
        };
        let holder = service.map_or_else(|| "a node".to_owned(), |it| format!("a pod of {it}"));
        let source = self.settings.source.as_str();
        let (source_pod, source_machine) =
            origin.map(|it| (it.pod.as_str(), it.machine.as_str())).unzip();
        tracing::info!(
            kind = kind,
            service,
            source,
            source_pod,
            source_machine,
            reason,
            "{holder} {what} from {source}"
        );
    }
}
