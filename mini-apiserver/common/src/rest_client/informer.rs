//! A reflector with a local store and change handlers.
//!
//! Controllers decide from the local store and not from requests. Handlers only add keys to queues.
//! A controller can therefore act on outdated state, but never on a partial update.

use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock, Tasks};
use serde_json::Value;
use tokio::sync::watch;

use super::Client;
use super::reflector::{Delta, Reflector};
pub use super::store::{Change, Store};

/// The interval between resyncs, chosen at random from the range.
pub type Resync = std::ops::Range<Duration>;

/// The default of `--min-resync-period` of the controller-manager: 12 to 24 hours.
pub const DEFAULT_RESYNC: Resync = Duration::from_hours(12)..Duration::from_hours(24);

type Handler = Box<dyn FnMut(&Change) + Send>;

/// Follows a collection as long as its tasks run. Clones share store and handlers: like client-go's
/// `SharedInformerFactory`, a process has one informer per collection.
#[derive(Clone)]
pub struct Informer {
    /// The last known objects.
    pub store: Store,
    /// The lock is held while a change is applied, so that a new handler sees each change exactly
    /// once.
    handlers: Arc<Lock<Vec<Handler>>>,
    synced: watch::Receiver<bool>,
    env: Env,
    /// Distinguishes the random streams of informers.
    name: String,
}

impl Informer {
    /// Starts an informer of the collection `path` on `tasks`.
    pub fn start(env: &Env, tasks: &Tasks, client: &Client, path: &str) -> Informer {
        Informer::start_with(env, tasks, client, path, Arc::new)
    }

    /// As [`Informer::start`], with less memory: objects lack `managedFields`, and informers share them.
    pub fn start_lean(env: &Env, tasks: &Tasks, client: &Client, path: &str) -> Informer {
        Informer::start_with(env, tasks, client, path, super::shared::share)
    }

    fn start_with(
        env: &Env,
        tasks: &Tasks,
        client: &Client,
        path: &str,
        keep: fn(Value) -> Arc<Value>,
    ) -> Informer {
        let (synced, receiver) = watch::channel(false);
        let name = format!("{} {path}", client.name());
        let informer = Informer {
            store: Store::default(),
            handlers: Arc::default(),
            synced: receiver,
            env: env.clone(),
            name,
        };
        let rng = env.rng(&format!("reflector {}", informer.name));
        let reflector = Reflector::new(client.clone(), path, rng);
        let (store, handlers) = (informer.store.clone(), informer.handlers.clone());
        tasks.spawn(async move {
            let on = |delta| {
                let full = matches!(delta, Delta::Replace(_));
                let mut handlers = handlers.lock();
                for change in store.apply_with(delta, keep) {
                    handlers.iter_mut().for_each(|handler| handler(&change));
                }
                if full {
                    synced.send_replace(true);
                }
            };
            match reflector.run(on).await {}
        });
        informer
    }

    /// Calls `handler` for every known object as added, and then for each change after the store
    /// has applied it.
    pub fn subscribe(&self, handler: impl FnMut(&Change) + Send + 'static) {
        let mut handler: Handler = Box::new(handler);
        let mut handlers = self.handlers.lock();
        self.store.all().into_iter().for_each(|object| handler(&Change::Added(object)));
        handlers.push(handler);
    }

    /// As [`Informer::subscribe`], and also calls `handler` for all objects at each resync, from a
    /// task of `tasks`.
    pub fn subscribe_and_resync(
        &self,
        tasks: &Tasks,
        resync: Resync,
        handler: impl FnMut(&Change) + Send + 'static,
    ) {
        let handler = Arc::new(Lock::new(handler));
        let shared = handler.clone();
        self.subscribe(move |change| (shared.lock())(change));
        let period = self.env.rng(&format!("resync {}", self.name)).duration(resync);
        let store = self.store.clone();
        tasks.spawn(async move {
            loop {
                tokio::time::sleep(period).await;
                let mut handler = handler.lock();
                for object in store.all() {
                    handler(&Change::Updated(object.clone(), object));
                }
            }
        });
    }

    /// Waits until the first list has been applied.
    pub async fn synced(&self) {
        // The sender lives in the reflector's task, which ends only together with the caller.
        let _ = self.synced.clone().wait_for(|synced| *synced).await;
    }
}
