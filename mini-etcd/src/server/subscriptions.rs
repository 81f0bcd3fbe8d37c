//! Wakes the watch streams that a change concerns.
//!
//! An apiserver has a stream for each resource, and a write concerns one of them. The other streams
//! sleep, and later skip the revisions in which their keys did not change.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::Lock;
use tokio::sync::Notify;

use crate::mvcc::{Keys, Store};

/// The subscriptions of a member. Clones share them. A caller that passes or receives a revision
/// must hold the lock of the store.
#[derive(Clone, Default)]
pub(crate) struct Subscriptions(Arc<Lock<BTreeMap<u64, Subscriber>>>);

struct Subscriber {
    keys: Vec<Keys>,
    /// The first revision that may have changed one of the keys, since the stream last asked.
    first_change: Option<i64>,
    wake: Arc<Notify>,
}

/// The subscription of one stream, until it is dropped.
pub(crate) struct Subscription {
    all: Subscriptions,
    id: u64,
    /// Notified after a change.
    pub wake: Arc<Notify>,
}

impl Subscriptions {
    /// Adds a subscription without keys.
    pub fn subscribe(&self) -> Subscription {
        let (mut all, wake) = (self.0.lock(), Arc::<Notify>::default());
        let id = all.last_key_value().map_or(0, |(last, _)| last + 1);
        all.insert(id, Subscriber { keys: Vec::new(), first_change: None, wake: wake.clone() });
        Subscription { all: self.clone(), id, wake }
    }

    /// Notifies the subscribers of the keys that have changed after the revision `before`.
    pub fn notify(&self, store: &Store, before: i64) {
        let changed: Vec<_> = store.changed_keys(before + 1).collect();
        self.notify_where(before + 1, |ranges| {
            changed.iter().any(|key| ranges.iter().any(|keys| keys.contains(key)))
        });
    }

    /// Notifies all subscribers, because a snapshot has replaced the store of the revision `before`.
    pub fn notify_all(&self, before: i64) {
        self.notify_where(before + 1, |_| true);
    }

    fn notify_where(&self, revision: i64, is_changed: impl Fn(&[Keys]) -> bool) {
        for subscriber in self.0.lock().values_mut() {
            if subscriber.first_change.is_none() && is_changed(&subscriber.keys) {
                subscriber.first_change = Some(revision);
                subscriber.wake.notify_one();
            }
        }
    }
}

impl Subscription {
    /// Replaces the keys.
    pub fn set_keys(&self, keys: Vec<Keys>) {
        self.all.0.lock().entry(self.id).and_modify(|subscriber| subscriber.keys = keys);
    }

    /// Returns the first revision that may have changed one of the keys since the last call.
    pub fn take_first_change(&self) -> Option<i64> {
        self.all.0.lock().get_mut(&self.id)?.first_change.take()
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        if let Some(mut all) = self.all.0.lock_unless_poisoned() {
            all.remove(&self.id);
        }
    }
}
