//! The messages on a route stream: one line of JSON for each update, and an empty line as a heartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;

use mini_apiserver::rest_client::accessors;
use mini_apiserver::rest_client::informer::Store;
use mini_apiserver::rest_client::reflector::Delta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The pod that serves a stream.
#[derive(Clone, Serialize, Deserialize)]
pub struct Origin {
    pub pod: String,
    pub machine: String,
}

/// The Endpoints or EndpointSlices that changed since the stream's previous update.
#[derive(Serialize, Deserialize)]
pub struct Update {
    pub origin: Origin,
    changed: Vec<Value>,
    deleted: Vec<Value>,
}

/// The objects that a subscriber has been sent, by key.
pub type Sent = BTreeMap<String, Arc<Value>>;

impl Update {
    /// Returns the difference between `sent` and `store`, and marks it as sent.
    pub fn next(origin: Origin, sent: &mut Sent, store: &Store) -> Self {
        let (mut before, mut changed) = (std::mem::take(sent), Vec::new());
        for object in store.all() {
            let key = accessors::key(&object);
            if before.remove(&key).is_none_or(|old| !Arc::ptr_eq(&old, &object)) {
                changed.push(Value::clone(&object));
            }
            sent.insert(key, object);
        }
        Update {
            origin,
            changed,
            deleted: before.into_values().map(Arc::unwrap_or_clone).collect(),
        }
    }

    pub fn apply_to(self, store: &Store) {
        let changed = self.changed.into_iter().map(Delta::Upsert);
        for delta in changed.chain(self.deleted.into_iter().map(Delta::Delete)) {
            store.apply(delta);
        }
    }
}
