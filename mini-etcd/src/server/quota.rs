//! The quota of a member's database (etcd 3.4 etcdserver/quota.go,
//! etcdserver/api/v3rpc/quota.go). A member above its quota raises the alarm `NOSPACE` through the
//! log, and then all members reject requests that add data until the alarm is disarmed.
//! Unlike in etcd, the applied write that exceeds the quota succeeds.

use anatomy_proto::etcdserverpb::alarm_request::AlarmAction;
use anatomy_proto::etcdserverpb::request_op::Request;
use anatomy_proto::etcdserverpb::{
    AlarmRequest, AlarmType, InternalRaftRequest, PutRequest, RequestOp, TxnRequest,
};

use super::apply_kv::put_cost;
use super::rpc_error::RpcError;
use super::shared::Shared;
use crate::mvcc::Store;

/// The estimated size of a lease (etcdserver/quota.go `leaseOverhead`).
const LEASE_COST: u64 = 64;

impl Shared {
    /// Whether the database exceeds its quota, or would do so with `cost` more bytes.
    pub fn is_over_quota(&self, store: &Store, cost: u64) -> bool {
        let bytes = || self.database.size(store.bytes()).0 + cost;
        self.config.quota_bytes.is_some_and(|quota| bytes() >= quota)
            || self.config.quota_revisions.is_some_and(|quota| store.record_count() >= quota)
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
        if !self.is_over_quota(&self.state().store, cost) {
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
    put.or(txn.as_ref().map(txn_cost)).or(lease_grant.as_ref().map(|_| LEASE_COST))
}

/// Returns the cost of the larger branch. etcd ignores nested transactions, which would let a client
/// fill the memory here.
fn txn_cost(txn: &TxnRequest) -> u64 {
    let cost = |op: &RequestOp| match &op.request {
        Some(Request::RequestPut(put)) => put_cost(put),
        Some(Request::RequestTxn(inner)) => txn_cost(inner),
        _ => 0,
    };
    u64::max(txn.success.iter().map(cost).sum(), txn.failure.iter().map(cost).sum())
}
