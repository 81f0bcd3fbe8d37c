//! The watches of one stream, each with its own position in the store's history.
//!
//! etcd pushes changes into a channel per stream, and slow watches catch up from history. Here
//! every watch reads history from its position: the events and their order are the same, and slow
//! watches need no separate path. One response holds all events of a revision; for a watch that is
//! behind, it holds up to 1,000 revisions.

use std::collections::{BTreeMap, BTreeSet};

use anatomy_proto::etcdserverpb::watch_create_request::FilterType;
use anatomy_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use anatomy_proto::mvccpb::Event;
use prost::Message;
use tokio::time::Instant;

use crate::defects::{Defect, Defects};
use crate::mvcc::{Keys, Store};
use crate::server::apply_kv::header;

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
    pub fn new(largest: usize) -> Self {
        Watchers { largest, next_id: 0, watches: BTreeMap::new(), defects: Defects::default() }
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
        self.watches.insert(id, watch);
        response
    }

    /// Cancels a watch. Returns `None` if it does not exist.
    pub fn cancel(&mut self, id: i64, store: &Store) -> Option<WatchResponse> {
        self.watches.remove(&id)?;
        let header = header(store.revision());
        Some(WatchResponse { header, watch_id: id, canceled: true, ..WatchResponse::default() })
    }

    /// Returns the next responses of all watches. Call it until there are none.
    pub fn poll(&mut self, store: &Store) -> Vec<WatchResponse> {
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
mod tests {
    use super::*;
    use bytes::Bytes;

    fn put(store: &mut Store, keys: &[&'static str]) {
        let mut write = store.write();
        for key in keys {
            write.put(Bytes::from_static(key.as_bytes()), Bytes::from_static(b"v"), 0);
        }
        write.finish();
    }

    fn on(key: &'static str, end: &'static str) -> WatchCreateRequest {
        let (key, range_end) =
            (Bytes::from_static(key.as_bytes()), Bytes::from_static(end.as_bytes()));
        WatchCreateRequest { key, range_end, ..WatchCreateRequest::default() }
    }

    #[test]
    fn watch_receives_only_later_changes_of_its_keys() {
        let (mut store, mut watchers) = (Store::default(), Watchers::new(usize::MAX));
        put(&mut store, &["a"]);
        assert!(watchers.create(on("a", "b"), &store).created);
        assert!(watchers.poll(&store).is_empty());
        put(&mut store, &["a", "b"]);
        let responses = watchers.poll(&store);
        assert_eq!((responses.len(), responses[0].events.len()), (1, 1));
        assert_eq!(responses[0].header.unwrap().revision, 3);
        assert!(watchers.poll(&store).is_empty());
    }

    #[test]
    fn events_of_one_revision_are_in_one_response() {
        let (mut store, mut watchers) = (Store::default(), Watchers::new(usize::MAX));
        (0..1500).for_each(|_| put(&mut store, &["a", "b"]));
        watchers.create(WatchCreateRequest { start_revision: 2, ..on("a", "\0") }, &store);
        let first = watchers.poll(&store);
        assert_eq!(first[0].events.len(), 2000);
        assert!(watchers.is_behind(&store));
        assert_eq!(watchers.poll(&store)[0].events.len(), 1000);
        assert!(!watchers.is_behind(&store));
    }

    #[test]
    fn watch_on_compacted_revision_is_canceled_with_compact_revision() {
        let (mut store, mut watchers) = (Store::default(), Watchers::new(usize::MAX));
        (0..5).for_each(|_| put(&mut store, &["a"]));
        store.compact(4).unwrap();
        watchers.create(WatchCreateRequest { start_revision: 3, ..on("a", "") }, &store);
        let responses = watchers.poll(&store);
        assert!(responses[0].canceled && responses[0].compact_revision == 4);
        assert!(watchers.poll(&store).is_empty());
        watchers.create(WatchCreateRequest { start_revision: 4, ..on("a", "") }, &store);
        assert_eq!(watchers.poll(&store)[0].events.len(), 3);
    }

    #[test]
    fn events_contain_the_previous_pair_on_request() {
        let (mut store, mut watchers) = (Store::default(), Watchers::new(usize::MAX));
        put(&mut store, &["a"]);
        watchers.create(WatchCreateRequest { prev_kv: true, ..on("a", "") }, &store);
        put(&mut store, &["a"]);
        let responses = watchers.poll(&store);
        assert_eq!(responses[0].events[0].prev_kv.as_ref().unwrap().mod_revision, 2);
    }

    #[test]
    fn large_response_is_split_for_watches_with_fragments() {
        let (mut store, mut watchers) = (Store::default(), Watchers::new(60));
        watchers.create(WatchCreateRequest { fragment: true, ..on("a", "\0") }, &store);
        watchers.create(on("a", "\0"), &store);
        put(&mut store, &["a", "b", "c", "d", "e"]);
        let responses = watchers.poll(&store);
        let whole = responses.last().unwrap();
        assert_eq!((whole.watch_id, whole.events.len(), whole.fragment), (1, 5, false));
        let parts = &responses[..responses.len() - 1];
        assert!(parts.len() > 1);
        assert!(parts.iter().all(|part| part.watch_id == 0 && !part.events.is_empty()));
        assert!(parts.iter().all(|part| part.events.len() == 1 || part.encoded_len() < 60));
        let more: Vec<bool> = parts.iter().map(|part| part.fragment).collect();
        assert_eq!(more.iter().filter(|more| !**more).count(), 1, "{more:?}");
        assert!(!more[more.len() - 1]);
        let events: Vec<_> = parts.iter().flat_map(|part| part.events.clone()).collect();
        assert_eq!(events, whole.events);
    }

    #[test]
    fn watch_with_empty_range_or_duplicate_id_is_rejected() {
        let (store, mut watchers) = (Store::default(), Watchers::new(usize::MAX));
        let refused = watchers.create(on("b", "a"), &store);
        assert!(refused.created && refused.canceled && refused.watch_id == -1);
        assert_eq!(refused.cancel_reason, "mvcc: watcher range is empty");
        let seven = || WatchCreateRequest { watch_id: 7, ..on("a", "") };
        assert_eq!(watchers.create(seven(), &store).watch_id, 7);
        assert!(watchers.create(seven(), &store).cancel_reason.contains("duplicate watch ID"));
    }

    #[test]
    fn filters_exclude_puts_or_deletions() {
        let (mut store, mut watchers) = (Store::default(), Watchers::new(usize::MAX));
        let filtered =
            |kind: FilterType| WatchCreateRequest { filters: vec![kind.into()], ..on("a", "") };
        watchers.create(filtered(FilterType::Noput), &store);
        watchers.create(filtered(FilterType::Nodelete), &store);
        put(&mut store, &["a"]);
        let responses = watchers.poll(&store);
        assert_eq!((responses.len(), responses[0].watch_id), (1, 1));
        let mut write = store.write();
        write.delete_range(&Keys::single(Bytes::from_static(b"a")));
        write.finish();
        let responses = watchers.poll(&store);
        assert_eq!((responses.len(), responses[0].watch_id), (1, 0));
    }

    #[test]
    fn watch_waits_for_a_future_revision() {
        let (mut store, mut watchers) = (Store::default(), Watchers::new(usize::MAX));
        watchers.create(WatchCreateRequest { start_revision: 4, ..on("a", "") }, &store);
        put(&mut store, &["a"]);
        put(&mut store, &["a"]);
        assert!(watchers.poll(&store).is_empty());
        put(&mut store, &["a"]);
        assert_eq!(watchers.poll(&store)[0].events.len(), 1);
    }
}
