//! All objects in memory, and the changes that watches deliver.
//!
//! One etcd watch of `/registry/` keeps the cache current. A watcher whose client does not keep up
//! is closed, so that it cannot hold memory; its client watches again from the last version it saw.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use anatomy_proto::mvccpb::Event;
use anatomy_proto::mvccpb::event::EventType as EtcdEventType;
use apimachinery::Status;
use harness_env::Lock;
use tokio::sync::{mpsc, watch};

use super::stored::Stored;
pub use crate::common::storage::EventType;
use crate::common::storage::etcd::Etcd;
use crate::common::storage::prefix_end;

const PREFIX: &str = "/registry/";
/// The prefix of the CustomResourceDefinitions in etcd.
pub const DEFINITIONS: &str = "/registry/apiextensions.k8s.io/customresourcedefinitions/";
/// The number of changes that a watch can go back.
const HISTORY: usize = 10_000;
/// The number of changes that a watcher can lag behind.
const BACKLOG: usize = 4_096;
/// The pause before the cache reads everything again.
const PAUSE: Duration = Duration::from_millis(100);

/// One change of one object.
#[derive(Debug)]
pub struct Change {
    /// The type.
    pub event_type: EventType,
    /// The object's key.
    pub key: String,
    /// The object after the change. A deleted object has its last content and the revision of the
    /// deletion.
    pub object: Arc<Stored>,
    /// The object before the change.
    pub previous: Option<Arc<Stored>>,
}

/// The objects and their latest changes.
pub struct Cache {
    state: Lock<State>,
    revision: watch::Sender<i64>,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Arc<Stored>>,
    changes: VecDeque<Arc<Change>>,
    /// The revision of the last change of a CustomResourceDefinition.
    definitions: i64,
    /// The revision before the first change in `changes`.
    oldest: i64,
    /// The watchers, by the prefix that they watch.
    watchers: BTreeMap<String, Vec<mpsc::Sender<Arc<Change>>>>,
}

impl Cache {
    /// Creates an empty cache.
    pub fn new() -> Arc<Self> {
        Arc::new(Cache { state: Lock::default(), revision: watch::Sender::new(0) })
    }

    /// Returns the revision of the cache; 0 until it has read all objects.
    pub fn revision(&self) -> i64 {
        *self.revision.borrow()
    }

    /// Returns the revision of the last change of a CustomResourceDefinition.
    pub fn definitions_revision(&self) -> i64 {
        self.state.lock().definitions
    }

    /// Waits until the cache has a revision.
    pub async fn reached(&self, revision: i64) {
        // The sender lives as long as the cache.
        let _ = self.revision.subscribe().wait_for(|current| *current >= revision.max(1)).await;
    }

    /// Returns an object.
    pub fn get(&self, key: &str) -> Option<Arc<Stored>> {
        self.state.lock().objects.get(key).cloned()
    }

    /// Returns an object if the cache has it in this revision.
    pub fn get_at(&self, key: &str, revision: i64) -> Option<Arc<Stored>> {
        self.get(key).filter(|object| object.revision == revision)
    }

    /// Returns the objects below a prefix, ordered by key, and the revision of the cache.
    pub fn list(&self, prefix: &str) -> (Vec<(String, Arc<Stored>)>, i64) {
        let state = self.state.lock();
        let from = state.objects.range(prefix.to_string()..);
        let below = from.take_while(|(key, _)| key.starts_with(prefix));
        (below.map(|(key, object)| (key.clone(), object.clone())).collect(), self.revision())
    }

    /// Follows the changes below a prefix after the revision `since`, which the cache need not have
    /// reached yet.
    ///
    /// # Errors
    /// 410 if the cache no longer has all changes since then.
    pub fn watch(&self, prefix: &str, since: i64) -> Result<Watcher, Status> {
        let mut state = self.state.lock();
        if since < state.oldest {
            let message = format!("too old resource version: {since} ({})", state.oldest);
            return Err(Status::expired(message));
        }
        // Changes are ordered by revision.
        let from = state.changes.partition_point(|change| change.object.revision <= since);
        let newer = state.changes.range(from..);
        let missed = newer.filter(|change| change.key.starts_with(prefix)).cloned().collect();
        let (sender, live) = mpsc::channel(BACKLOG);
        let watchers = state.watchers.entry(prefix.to_string()).or_default();
        watchers.retain(|watcher| !watcher.is_closed());
        watchers.push(sender);
        Ok(Watcher { missed, live, since })
    }

    /// Keeps the cache current, forever.
    pub async fn follow(self: Arc<Self>, etcd: Arc<dyn Etcd>) {
        loop {
            let why = match self.list_and_watch(&*etcd).await {
                Ok(why) => why.to_string(),
                Err(error) => error,
            };
            tracing::debug!(kind = "apiserver.cache-restarted", %why, "the cache reads anew: {why}");
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn list_and_watch(&self, etcd: &dyn Etcd) -> Result<&'static str, String> {
        let (key, range_end) = (PREFIX.into(), prefix_end(PREFIX));
        let request = pb::RangeRequest { key, range_end, ..Default::default() };
        let response = etcd.range(request).await.map_err(|error| error.to_string())?;
        let mut revision = response.header.unwrap_or_default().revision;
        let decode = |kv| Stored::decode(kv).map(Arc::new);
        let mut objects = BTreeMap::new();
        for kv in &response.kvs {
            match decode(kv) {
                Ok(object) => {
                    objects.insert(String::from_utf8_lossy(&kv.key).into_owned(), object);
                }
                Err(error) => log_unreadable(&error),
            }
        }
        {
            let mut state = self.state.lock();
            state.objects = objects;
            state.changes.clear();
            state.definitions = revision;
            state.oldest = revision;
            // Their clients watch again, and list if they missed a change.
            state.watchers.clear();
        }
        self.revision.send_replace(revision);
        let request = pb::WatchCreateRequest {
            key: PREFIX.into(),
            range_end: prefix_end(PREFIX),
            start_revision: revision + 1,
            ..Default::default()
        };
        let mut stream = etcd.watch(request).await.map_err(|error| error.to_string())?;
        while let Some(response) = stream.next().await {
            let response = response.map_err(|error| error.to_string())?;
            if response.compact_revision != 0 {
                return Ok("etcd has compacted the next change");
            }
            if response.canceled {
                return Err(response.cancel_reason);
            }
            for event in response.events {
                revision = self.apply(event).unwrap_or(revision);
            }
            self.revision.send_replace(revision);
        }
        Ok("the watch has ended")
    }

    /// Applies a change and passes it to its watchers. Returns its revision.
    fn apply(&self, event: Event) -> Option<i64> {
        let event_type = event.r#type();
        let kv = event.kv?;
        let (revision, key) = (kv.mod_revision, String::from_utf8_lossy(&kv.key).into_owned());
        let mut state = self.state.lock();
        if key.starts_with(DEFINITIONS) {
            state.definitions = revision;
        }
        let change = if event_type == EtcdEventType::Delete {
            let Some(previous) = state.objects.remove(&key) else { return Some(revision) };
            let object = Arc::new(Stored::new(previous.value.clone(), revision));
            Change { event_type: EventType::Deleted, key, object, previous: Some(previous) }
        } else {
            let object = match Stored::decode(&kv) {
                Ok(object) => Arc::new(object),
                Err(error) => {
                    log_unreadable(&error);
                    return Some(revision);
                }
            };
            let previous = state.objects.insert(key.clone(), object.clone());
            let event_type =
                if previous.is_some() { EventType::Modified } else { EventType::Added };
            Change { event_type, key, object, previous }
        };
        let change = Arc::new(change);
        state.publish(&change);
        if state.changes.len() == HISTORY
            && let Some(oldest) = state.changes.pop_front()
        {
            state.oldest = oldest.object.revision;
        }
        state.changes.push_back(change);
        Some(revision)
    }
}

fn log_unreadable(error: &Status) {
    tracing::info!(kind = "apiserver.unreadable-object", "{error}");
}

impl State {
    /// Sends a change to the watchers of all prefixes of its key.
    fn publish(&mut self, change: &Arc<Change>) {
        for (slash, _) in change.key.match_indices('/') {
            if let Some(watchers) = self.watchers.get_mut(&change.key[..=slash]) {
                watchers.retain(|watcher| watcher.try_send(change.clone()).is_ok());
            }
        }
    }
}

/// A running watch.
pub struct Watcher {
    /// The changes that had happened when the watch began.
    missed: VecDeque<Arc<Change>>,
    live: mpsc::Receiver<Arc<Change>>,
    since: i64,
}

impl Watcher {
    /// Polls for the next change; `None` if the cache has closed the watch.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Arc<Change>>> {
        if let Some(change) = self.missed.pop_front() {
            return Poll::Ready(Some(change));
        }
        loop {
            let change = ready!(self.live.poll_recv(cx));
            if change.as_ref().is_none_or(|change| change.object.revision > self.since) {
                return Poll::Ready(change);
            }
        }
    }
}
