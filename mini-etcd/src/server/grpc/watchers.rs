//! The watches of one stream, each with its own position in the store's history.
//!
//! etcd pushes changes into a channel per stream, and slow watches catch up from history. Here
//! every watch reads history from its position: the events and their order are the same, and slow
//! watches need no separate path. One response holds all events of a revision; for a watch that is
//! behind, it holds up to 1,000 revisions. A [`Subscription`] names the watches whose keys have
//! changed, so the others cost no time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use anatomy_proto::etcdserverpb::watch_create_request::FilterType;
use anatomy_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use anatomy_proto::mvccpb::Event;
use anatomy_proto::mvccpb::event::EventType;
use bytes::Bytes;
use prost::Message;
use tokio::time::Instant;

use crate::defects::{Defect, Defects};
use crate::mvcc::record::pair_bytes;
use crate::mvcc::{Keys, Store};
use crate::server::apply_kv::header;
use crate::server::rpc_error::RpcError;
use crate::server::subscriptions::Subscription;

/// The maximum number of revisions in one response (etcd 3.2 mvcc/watcher_group.go
/// `watchBatchMaxRevs`).
const REVISIONS_MAX: i64 = 1000;
/// The bytes of events after which a stream reads no further revision until they are sent.
const POLL_BYTES: u64 = 16 << 20;

/// The watches of one stream.
pub(super) struct Watchers {
    /// The size in bytes at which a response is split, if the watch allows fragments.
    largest: usize,
    next_id: i64,
    watches: BTreeMap<i64, Watch>,
    defects: Defects,
    subscription: Subscription,
    /// The watches that have revisions to read. The others have had no change since their position.
    behind: BTreeSet<i64>,
    /// The watch that reads first in the next poll, so that none waits forever.
    turn: i64,
    /// The watches that requested progress notifications, by the time of their last response.
    notified: BTreeSet<(Instant, i64)>,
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
        let (watches, defects, behind, notified) = Default::default();
        let turn = i64::MIN;
        Watchers { largest, next_id: 0, watches, defects, subscription, behind, turn, notified }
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
    fn skip_unchanged(&mut self) {
        for (id, first_change) in self.subscription.take_changes() {
            if self.behind.insert(id) {
                self.watches
                    .entry(id)
                    .and_modify(|watch| watch.next = watch.next.max(first_change));
            }
        }
    }

    fn remove(&mut self, id: i64) -> Option<()> {
        let watch = self.watches.remove(&id)?;
        self.subscription.remove(id);
        self.behind.remove(&id);
        self.notified.remove(&(watch.notified, id));
        Some(())
    }

    /// Records that a watch gets a response now.
    fn note_response(&mut self, id: i64) {
        let watch = self.watches.get_mut(&id).expect("the caller has found the watch");
        if watch.progress {
            self.notified.remove(&(watch.notified, id));
            watch.notified = Instant::now();
            self.notified.insert((watch.notified, id));
        }
    }

    /// Enables defects, to test the checkers.
    pub fn plant(&mut self, defects: Defects) {
        self.defects = defects;
    }

    /// Creates a watch and returns the response. A future start revision is valid: the watch waits
    /// for it.
    pub fn create(&mut self, request: WatchCreateRequest, store: &Store) -> WatchResponse {
        let now = store.revision();
        let response =
            WatchResponse { header: header(now), created: true, ..WatchResponse::default() };
        let refusal = |cancel_reason| WatchResponse {
            watch_id: -1,
            canceled: true,
            cancel_reason,
            ..response.clone()
        };
        let keys = keys(&request);
        let taken = request.watch_id != 0 && self.watches.contains_key(&request.watch_id);
        let reason = match keys.bounds() {
            None => "mvcc: watcher range is empty",
            Some(_) if taken => "mvcc: duplicate watch ID provided on the WatchStream",
            Some(_) => "",
        };
        if !reason.is_empty() {
            return refusal(reason.into());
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
        if self.subscription.add(id, keys.clone()).is_none() {
            return refusal(RpcError::TooManyWatches.to_string());
        }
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
        // The new watch may start at an old revision.
        if watch.next <= now {
            self.behind.insert(id);
        }
        self.watches.insert(id, watch);
        self.note_response(id);
        self.wake();
        WatchResponse { watch_id: id, ..response }
    }

    /// Cancels a watch. Returns `None` if it does not exist.
    pub fn cancel(&mut self, id: i64, store: &Store) -> Option<WatchResponse> {
        self.remove(id)?;
        let header = header(store.revision());
        Some(WatchResponse { header, watch_id: id, canceled: true, ..WatchResponse::default() })
    }

    /// Returns the next responses of all watches. Call it until there are none.
    pub fn poll(&mut self, store: &Store) -> Vec<WatchResponse> {
        self.skip_unchanged();
        let (mut responses, mut budget) = (Vec::new(), POLL_BYTES);
        let first = std::mem::replace(&mut self.turn, i64::MIN);
        let mut turn = self.behind.range(first..).next().copied();
        while let Some(id) = turn {
            if budget == 0 {
                self.turn = id;
                break;
            }
            self.poll_watch(id, store, &mut budget, &mut responses);
            turn = self.behind.range((Bound::Excluded(id), Bound::Unbounded)).next().copied();
        }
        responses
    }

    fn poll_watch(
        &mut self,
        id: i64,
        store: &Store,
        budget: &mut u64,
        out: &mut Vec<WatchResponse>,
    ) {
        let (now, compacted) = (store.revision(), store.compacted());
        let watch = self.watches.get_mut(&id).expect("a watch that is behind exists");
        let mut response =
            WatchResponse { header: header(now), watch_id: id, ..WatchResponse::default() };
        if watch.next < compacted {
            self.remove(id);
            return out.push(WatchResponse {
                canceled: true,
                compact_revision: compacted,
                ..response
            });
        }
        let from = watch.next;
        response.events = watch.read(store, budget);
        if self.defects.has(Defect::WatchCatchUpLoses) && from < watch.next - 1 {
            last_of_each_key(&mut response.events);
        }
        if watch.next > now {
            self.behind.remove(&id);
        }
        if response.events.is_empty() {
            return;
        }
        if self.defects.has(Defect::WatchSplitsRevision) {
            out.extend(one_by_one(response));
        } else if watch.fragment {
            out.extend(fragments(response, self.largest));
        } else {
            out.push(response);
        }
        self.note_response(id);
    }

    /// Whether a watch has not read the latest revision at the last poll.
    pub fn is_behind(&self) -> bool {
        !self.behind.is_empty()
    }

    /// Returns when the next progress notification is due: `period` after the last response of a
    /// watch that requested them.
    pub fn next_progress(&self, period: std::time::Duration) -> Option<Instant> {
        self.notified.first().map(|(notified, _)| *notified + period)
    }

    /// Returns the due progress notifications, or none while events wait that they would skip.
    pub fn progress(&mut self, store: &Store, period: std::time::Duration) -> Vec<WatchResponse> {
        self.skip_unchanged();
        if self.is_behind() {
            self.wake();
            return Vec::new();
        }
        let (now, header) = (Instant::now(), header(store.revision()));
        let due = self.notified.iter().take_while(|(notified, _)| *notified + period <= now);
        let due: BTreeSet<i64> = due.map(|(_, id)| *id).collect();
        due.iter().for_each(|id| self.note_response(*id));
        let response = |watch_id| WatchResponse { header, watch_id, ..WatchResponse::default() };
        due.into_iter().map(response).collect()
    }
}

impl Watch {
    /// Returns the events of the next revisions, up to the one that uses up `budget` bytes.
    fn read(&mut self, store: &Store, budget: &mut u64) -> Vec<Event> {
        let mut to = store.revision().min(self.next.saturating_add(REVISIONS_MAX - 1));
        // Most responses have one event, and the default capacity of four takes almost 1 KiB.
        let mut events = Vec::with_capacity(1);
        for (revision, event) in store.events_of(&self.keys, self.next, to) {
            if revision > to {
                break;
            }
            let is_deletion = event.r#type() == EventType::Delete;
            if (is_deletion && self.no_delete) || (!is_deletion && self.no_put) {
                continue;
            }
            let event = if self.prev_kv { store.with_previous(event) } else { event };
            let bytes = event.kv.iter().chain(&event.prev_kv).map(pair_bytes).sum();
            *budget = budget.saturating_sub(bytes);
            if *budget == 0 {
                to = revision;
            }
            events.push(event);
        }
        self.next = self.next.max(to + 1);
        events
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
    let key = if request.key.is_empty() { &b"\0"[..] } else { &request.key[..] };
    // Copies, so that a watch does not keep the buffer of its stream.
    Keys::new(Bytes::copy_from_slice(key), Bytes::copy_from_slice(&request.range_end))
}

#[cfg(test)]
mod tests;
