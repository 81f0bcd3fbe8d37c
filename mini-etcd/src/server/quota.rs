//! The size of a member's database, and its quota (etcd 3.4 etcdserver/quota.go,
//! etcdserver/api/v3rpc/quota.go). A member above its quota raises the alarm `NOSPACE` through the
//! log, and then all members reject requests that add data until the alarm is disarmed.
//!
//! etcd's database file never shrinks by itself: compaction frees pages, and only `Defragment`
//! returns them. The store here is in memory, so the file size is the maximum size of the records
//! since the last defragmentation or start. Unlike in etcd, the applied write that exceeds the
//! quota succeeds.

use std::sync::atomic::{AtomicU64, Ordering};

use anatomy_proto::etcdserverpb::alarm_request::AlarmAction;
use anatomy_proto::etcdserverpb::{AlarmRequest, AlarmType, InternalRaftRequest, PutRequest};

use super::apply_kv::put_cost;
use super::apply_txn;
use super::rpc_error::RpcError;
use super::shared::Shared;

/// The page size of bbolt.
const PAGE: u64 = 4096;
/// The bytes in use that etcd 3.4 reports for an empty store: its buckets and their roots.
const EMPTY: u64 = 4 * PAGE;
/// The estimated size of a lease (etcdserver/quota.go `leaseOverhead`).
const LEASE_COST: u64 = 64;

/// The estimated size of the database file.
#[derive(Default)]
pub(crate) struct Database {
    largest: AtomicU64,
}

/// Returns the bytes in use in the file for this size of all records.
fn in_use(records: u64) -> u64 {
    EMPTY + records.next_multiple_of(PAGE)
}

impl Database {
    /// Grows the file for this size of all records.
    pub fn grow(&self, records: u64) {
        self.largest.fetch_max(in_use(records), Ordering::Relaxed);
    }

    /// Shrinks the file to the bytes in use.
    pub fn defragment(&self, records: u64) {
        self.largest.store(in_use(records), Ordering::Relaxed);
    }

    /// Returns the size of the file and the bytes in use.
    pub fn size(&self, records: u64) -> (u64, u64) {
        self.grow(records);
        (self.largest.load(Ordering::Relaxed) + PAGE, in_use(records))
    }
}

impl Shared {
    /// Whether the database exceeds its quota, or would do so with `cost` more bytes.
    pub fn is_over_quota(&self, records: u64, cost: u64) -> bool {
        self.config.quota_bytes.is_some_and(|quota| self.database.size(records).0 + cost >= quota)
    }

    /// Returns the request that raises this member's `NOSPACE` alarm.
    pub fn space_alarm(&self) -> InternalRaftRequest {
        let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Nospace.into());
        let alarm = Some(AlarmRequest { action, member_id: self.id, alarm });
        InternalRaftRequest { alarm, ..InternalRaftRequest::default() }
    }

    /// Checks that a request fits into the quota; if not, raises the alarm first.
    ///
    /// # Errors
    /// [`RpcError::NoSpace`].
    pub async fn check_quota(&self, request: &InternalRaftRequest) -> Result<(), RpcError> {
        let Some(cost) = cost(request) else { return Ok(()) };
        let records = self.state().store.bytes();
        if !self.is_over_quota(records, cost) {
            return Ok(());
        }
        // Without a quorum the alarm cannot be raised; the request is rejected anyway.
        drop(self.propose(self.space_alarm()).await);
        Err(RpcError::NoSpace)
    }
}

/// Returns the bytes that a request may add to the database, or `None` if the quota does not apply.
fn cost(request: &InternalRaftRequest) -> Option<u64> {
    let InternalRaftRequest { put, txn, lease_grant, .. } = request;
    let put = put.as_ref().map(|put: &PutRequest| put_cost(put));
    put.or(txn.as_ref().map(apply_txn::puts)).or(lease_grant.as_ref().map(|_| LEASE_COST))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_database_has_the_size_of_an_empty_etcd_database() {
        assert_eq!(Database::default().size(0), (20_480, 16_384));
    }

    #[test]
    fn database_size_shrinks_only_by_defragmentation() {
        let database = Database::default();
        database.grow(100_000);
        let (full, _) = database.size(100_000);
        assert_eq!(database.size(10), (full, EMPTY + PAGE));
        database.defragment(10);
        assert_eq!(database.size(10), (EMPTY + 2 * PAGE, EMPTY + PAGE));
    }
}
