//! The counters and histograms behind the metrics of a member.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use anatomy_proto::mvccpb::event::EventType;
use harness_env::Lock;

use crate::mvcc::Store;

/// A monotonic counter.
#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A histogram of durations with 14 buckets: powers of two from 1 ms (etcd 3.4 wal/metrics.go).
#[derive(Default)]
pub(crate) struct Durations(Lock<([u64; 14], Duration, u64)>);

impl Durations {
    pub fn add(&self, took: Duration) {
        let mut seen = self.0.lock();
        let first = (0..14).find(|n| took <= Duration::from_millis(1 << n)).unwrap_or(14);
        seen.0[first..].iter_mut().for_each(|count| *count += 1);
        seen.1 += took;
        seen.2 += 1;
    }

    /// Returns the buckets, the sum and the count.
    pub fn get(&self) -> ([u64; 14], Duration, u64) {
        *self.0.lock()
    }
}

/// The counters of a member.
#[derive(Default)]
pub(crate) struct Metrics {
    pub proposals_failed: Counter,
    pub reads_failed: Counter,
    pub ranges: Counter,
    pub puts: Counter,
    pub deletes: Counter,
    pub txns: Counter,
    pub leases_granted: Counter,
    pub leases_revoked: Counter,
    pub leases_renewed: Counter,
    pub wal_syncs: Durations,
}

impl Metrics {
    /// Counts an applied request and its changes since revision `before`.
    pub fn applied(&self, request: &Kind, before: i64, store: &Store) {
        let (mut puts, mut deletes) = (0, 0);
        for (_, event) in store.events(before + 1, store.revision()) {
            *(if event.r#type == EventType::Put as i32 { &mut puts } else { &mut deletes }) += 1;
        }
        self.puts.add(puts);
        self.deletes.add(deletes);
        match request {
            Kind::Txn => self.txns.add(1),
            Kind::Grant => self.leases_granted.add(1),
            Kind::Revoke => self.leases_revoked.add(1),
            Kind::Other => {}
        }
    }
}

/// The types of requests with their own counters.
pub(crate) enum Kind {
    Txn,
    Grant,
    Revoke,
    Other,
}

impl Kind {
    pub fn of(request: &InternalRaftRequest) -> Kind {
        match request {
            _ if request.txn.is_some() => Kind::Txn,
            _ if request.lease_grant.is_some() => Kind::Grant,
            _ if request.lease_revoke.is_some() => Kind::Revoke,
            _ => Kind::Other,
        }
    }
}
