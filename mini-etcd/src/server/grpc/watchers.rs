//! The watches of one stream, each with its own position in the store's history.
//!
//! etcd pushes changes into a channel per stream, and slow watches catch up from history. Here
//! every watch reads history from its position: the events and their order are the same, and slow
//! watches need no separate path. One response holds all events of a revision; for a watch that is
//! behind, it holds up to 1,000 revisions. A [`Subscription`] wakes the stream only for its own keys.

use std::collections::{BTreeMap, BTreeSet};

use anatomy_proto::etcdserverpb::watch_create_request::FilterType;
use anatomy_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use anatomy_proto::mvccpb::Event;
use prost::Message;
use tokio::time::Instant;

use crate::defects::{Defect, Defects};
use crate::mvcc::{Keys, Store};
use crate::server::apply_kv::header;
use crate::server::subscriptions::Subscription;

/// The maximum number of revisions in one response (etcd 3.2 mvcc/watcher_group.go
/// `watchBatchMaxRevs`).
const REVISIONS_MAX: i64 = 1000;

/// The watches of one stream.
pub(super) struct Watchers {
    /// The size in bytes at which a response is split, if the watch allows fragments.
    largest: usize,
    next_id: i64,
    watches: BTreeMap<i64, Watch>,
    defects: Defects,
    subscription: Subscription,
    /// The store's revision when the subscription was last asked for changes.
    asked: i64,
}

struct Watch {
    keys: Keys,
    /// The next revision to read.
    next: i64,
    prev_kv: bool,
    no_put: bool,
    no_delete: bool,
    progress: bool,
    /// Whether large responses are split.
    fragment: bool,
    /// The time of the last response.
    notified: Instant,
}

impl Watchers {
    /// Creates a stream without watches.
    pub fn new(largest: usize, subscription: Subscription) -> Self {
        let (watches, defects) = Default::default();
        Watchers { largest, next_id: 0, watches, defects, subscription, asked: 0 }
    }

    /// Waits until [`Watchers::poll`] may return responses.
    pub async fn changed(&self) {
        self.subscription.wake.notified().await;
    }

    /// Lets [`Watchers::changed`] return.
    pub fn wake(&self) {
        self.subscription.wake.notify_one();
    }

    /// Moves the watches that were up to date past the revisions that changed none of the keys. A
    /// compaction of these revisions must not cancel them.
    fn skip_unchanged(&mut self, store: &Store) {
        let first_change = self.subscription.take_first_change().unwrap_or(store.revision() + 1);
        let asked = std::mem::replace(&mut self.asked, store.revision());
        for watch in self.watches.values_mut().filter(|watch| watch.next > asked) {
            watch.next = watch.next.max(first_change);
        }
    }

    fn subscribe(&self) {
        self.subscription.set_keys(self.watches.values().map(|watch| watch.keys.clone()).collect());
    }

    /// Enables defects, to test the checkers.
    pub fn plant(&mut self, defects: Defects) {
        self.defects = defects;
    }

    /// Creates a watch and returns the response. A future start revision is valid: the watch waits
    /// for it.
    pub fn create(&mut self, request: WatchCreateRequest, store: &Store) -> WatchResponse {
        let now = store.revision();
        let mut response =
            WatchResponse { header: header(now), created: true, ..WatchResponse::default() };
        let keys = keys(&request);
        let taken = request.watch_id != 0 && self.watches.contains_key(&request.watch_id);
        let reason = match keys.bounds() {
            None => "mvcc: watcher range is empty",
            Some(_) if taken => "mvcc: duplicate watch ID provided on the WatchStream",
            Some(_) => "",
        };
        if !reason.is_empty() {
            let cancel_reason = reason.into();
            return WatchResponse { watch_id: -1, canceled: true, cancel_reason, ..response };
        }
        let id = if request.watch_id != 0 {
            request.watch_id
        } else {
            while self.watches.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            self.next_id += 1;
            self.next_id - 1
        };
        response.watch_id = id;
        let filter = |kind: FilterType| request.filters.contains(&(kind as i32));
        let watch = Watch {
            next: if request.start_revision == 0 { now + 1 } else { request.start_revision },
            prev_kv: request.prev_kv,
            no_put: filter(FilterType::Noput),
            no_delete: filter(FilterType::Nodelete),
            progress: request.progress_notify,
            notified: Instant::now(),
            fragment: request.fragment,
            keys,
        };
        self.skip_unchanged(store);
        self.watches.insert(id, watch);
        self.subscribe();
        // The new watch may start at an old revision.
        self.wake();
        response
    }

    /// Cancels a watch. Returns `None` if it does not exist.
    pub fn cancel(&mut self, id: i64, store: &Store) -> Option<WatchResponse> {
        self.watches.remove(&id)?;
        self.subscribe();
        let header = header(store.revision());
        Some(WatchResponse { header, watch_id: id, canceled: true, ..WatchResponse::default() })
    }

    /// Returns the next responses of all watches. Call it until there are none.
    pub fn poll(&mut self, store: &Store) -> Vec<WatchResponse> {
        self.skip_unchanged(store);
        let (now, compacted) = (store.revision(), store.compacted());
        let mut responses = Vec::new();
        let mut gone = Vec::new();
        for (id, watch) in &mut self.watches {
            let mut response =
                WatchResponse { header: header(now), watch_id: *id, ..WatchResponse::default() };
            if watch.next < compacted {
                gone.push(*id);
                response.canceled = true;
                response.compact_revision = compacted;
                responses.push(response);
                continue;
            }
            if watch.next > now {
                continue;
            }
            let to = now.min(watch.next + REVISIONS_MAX - 1);
            let events = store.events_where(watch.next, to, |key, deleted| {
                let filtered = if deleted { watch.no_delete } else { watch.no_put };
                !filtered && watch.keys.contains(key)
            });
            response.events = events
                .map(|(_, event)| if watch.prev_kv { store.with_previous(event) } else { event })
                .collect();
            if self.defects.has(Defect::WatchCatchUpLoses) && watch.next < to {
                last_of_each_key(&mut response.events);
            }
            watch.next = to + 1;
            if !response.events.is_empty() {
                watch.notified = Instant::now();
                if self.defects.has(Defect::WatchSplitsRevision) {
                    responses.extend(one_by_one(response));
                } else if watch.fragment {
                    responses.extend(fragments(response, self.largest));
                } else {
                    responses.push(response);
                }
            }
        }
        gone.iter().for_each(|id| drop(self.watches.remove(id)));
        responses
    }

    /// Whether a watch has not read the latest revision.
    pub fn is_behind(&self, store: &Store) -> bool {
        self.watches.values().any(|watch| watch.next <= store.revision())
    }

    /// Returns when the next progress notification is due: `period` after the last response of a
    /// watch that requested them.
    pub fn next_progress(&self, period: std::time::Duration) -> Option<Instant> {
        self.watches.values().filter(|w| w.progress).map(|w| w.notified + period).min()
    }

    /// Returns the due progress notifications.
    pub fn progress(&mut self, store: &Store, period: std::time::Duration) -> Vec<WatchResponse> {
        let now = Instant::now();
        let header = header(store.revision());
        let due = self.watches.iter_mut().filter(|(_, w)| w.progress && w.notified + period <= now);
        due.map(|(id, watch)| {
            watch.notified = now;
            WatchResponse { header, watch_id: *id, ..WatchResponse::default() }
        })
        .collect()
    }
}

/// Splits a response into parts below `largest` bytes, each with at least one event (etcd 3.4
/// etcdserver/api/v3rpc/watch.go `sendFragments`).
fn fragments(mut response: WatchResponse, largest: usize) -> Vec<WatchResponse> {
    if response.encoded_len() < largest {
        return vec![response];
    }
    let events = std::mem::take(&mut response.events);
    let empty = response.encoded_len();
    let mut parts: Vec<WatchResponse> = Vec::new();
    let mut size = usize::MAX;
    for event in events {
        let one = event.encoded_len();
        // Include the field's tag and length.
        let needed = 1 + prost::length_delimiter_len(one) + one;
        if size.saturating_add(needed) >= largest {
            parts.push(WatchResponse { fragment: true, ..response.clone() });
            size = empty + 2;
        }
        size += needed;
        parts.last_mut().expect("the first event begins a part").events.push(event);
    }
    if let Some(last) = parts.last_mut() {
        last.fragment = false;
    }
    parts
}

/// Keeps only the last event of each key, for a planted defect.
fn last_of_each_key(events: &mut Vec<Event>) {
    let key = |event: &Event| event.kv.as_ref().map(|kv| kv.key.clone());
    let mut later = BTreeSet::new();
    events.reverse();
    events.retain(|event| later.insert(key(event)));
    events.reverse();
}

/// Splits a response into single events, for a planted defect.
fn one_by_one(mut response: WatchResponse) -> impl Iterator<Item = WatchResponse> {
    let events = std::mem::take(&mut response.events);
    events.into_iter().map(move |event| WatchResponse { events: vec![event], ..response.clone() })
}

/// Returns the keys of a watch. An empty key means the first key; a range end of `"\0"` means no
/// end.
fn keys(request: &WatchCreateRequest) -> Keys {
    let zero = bytes::Bytes::from_static(b"\0");
    let key = if request.key.is_empty() { zero } else { request.key.clone() };
    Keys::new(key, request.range_end.clone())
}

#[cfg(test)]
mod tests;
