//! Transactions: the comparisons choose a branch, which is executed completely or not at all.
//!
//! All operations are checked before the first change, so a rejected transaction changes nothing on
//! any member. Nested transactions choose their branches by the state before the outermost one
//! (etcd 3.3 etcdserver/apply.go `compareToPath`).

use std::cmp::Ordering;

use anatomy_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use anatomy_proto::etcdserverpb::request_op::Request;
use anatomy_proto::etcdserverpb::response_op::Response;
use anatomy_proto::etcdserverpb::{
    Compare, RangeResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use anatomy_proto::mvccpb::KeyValue;
use bytes::Bytes;

use super::apply_kv::{check_put, delete_range, header, put, put_cost};
use super::rpc_error::RpcError;
use super::state::State;
use crate::lease::Lessor;
use crate::mvcc::record::pair_bytes;
use crate::mvcc::{Keys, Store, Write, range};

/// The bytes that the reads of a transaction may return beyond the size of the store. Each read can
/// return the whole store, so a small entry could otherwise exhaust the memory of all members, and
/// again at each start.
const REPEATED_BYTES_MAX: u64 = 128 << 20;

/// The bytes that the reads of a transaction may still return; `None` after they returned more.
struct Budget(Option<u64>);

impl Budget {
    fn new(store: &Store) -> Self {
        Budget(Some(store.bytes() + REPEATED_BYTES_MAX))
    }

    fn spend(&mut self, response: &RangeResponse) {
        let bytes = response.kvs.iter().map(pair_bytes).sum();
        self.0 = self.0.and_then(|left| left.checked_sub(bytes));
    }

    fn check(&self) -> Result<(), RpcError> {
        self.0.map(drop).ok_or(RpcError::ResponseTooLarge)
    }
}

/// Applies a transaction.
///
/// # Errors
/// The [`RpcError`] of the first impossible operation; then nothing is changed. After
/// [`RpcError::ResponseTooLarge`] the changes are made, as in releases without that limit.
pub fn apply(state: &mut State, txn: &TxnRequest) -> Result<TxnResponse, RpcError> {
    let mut path = Vec::new();
    choose(&state.store, txn, &mut path);
    if state.is_full() && puts(txn) > 0 {
        return Err(RpcError::NoSpace);
    }
    check(state, txn, &path)?;
    let mut budget = Budget::new(&state.store);
    let mut write = state.store.write();
    let mut response = run(&mut write, &mut state.lessor, txn, &mut path.into_iter(), &mut budget);
    response.header = header(write.finish());
    budget.check().map(|()| response)
}

/// Executes a read-only transaction.
///
/// # Errors
/// The [`RpcError`] of the first read that fails.
pub fn read(state: &State, txn: &TxnRequest) -> Result<TxnResponse, RpcError> {
    let mut path = Vec::new();
    choose(&state.store, txn, &mut path);
    let budget = &mut Budget::new(&state.store);
    let mut response = read_path(&state.store, txn, &mut path.into_iter(), budget)?;
    response.header = header(state.store.revision());
    Ok(response)
}

/// Checks, before a transaction is proposed, that its reads of the current state are not too large.
pub(super) fn check_reads(state: &State, txn: &TxnRequest) -> Result<(), RpcError> {
    // One read returns at most the store.
    if reads(txn) > 1 && read(state, txn) == Err(RpcError::ResponseTooLarge) {
        return Err(RpcError::ResponseTooLarge);
    }
    Ok(())
}

/// Returns the largest number of reads that a transaction can execute.
fn reads(txn: &TxnRequest) -> usize {
    let count = |op: &RequestOp| match &op.request {
        Some(Request::RequestRange(_)) => 1,
        Some(Request::RequestTxn(inner)) => reads(inner),
        _ => 0,
    };
    usize::max(txn.success.iter().map(count).sum(), txn.failure.iter().map(count).sum())
}

/// Whether all operations of a transaction are reads.
pub fn is_read_only(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).all(|op| match &op.request {
        Some(Request::RequestRange(_)) | None => true,
        Some(Request::RequestTxn(inner)) => is_read_only(inner),
        Some(_) => false,
    })
}

/// Returns how many bytes the puts of a transaction may add to the database: the larger branch
/// counts, without nested transactions (etcd 3.4 etcdserver/quota.go `costTxn`).
pub fn puts(txn: &TxnRequest) -> u64 {
    let cost = |ops: &[RequestOp]| -> u64 {
        let puts = ops.iter().filter_map(|op| match &op.request {
            Some(Request::RequestPut(request)) => Some(put_cost(request)),
            _ => None,
        });
        puts.sum()
    };
    cost(&txn.success).max(cost(&txn.failure))
}

/// Evaluates the comparisons of a transaction early, for the planted defect only. Returns the
/// chosen branch and whether the comparisons succeeded.
pub(super) fn evaluated_early(store: &Store, mut txn: TxnRequest) -> (TxnRequest, Option<bool>) {
    let succeeded = txn.compare.drain(..).all(|compare| holds(store, &compare));
    if !succeeded {
        txn.success = std::mem::take(&mut txn.failure);
    }
    (txn, Some(succeeded))
}

/// Appends to `path` whether the transaction and the nested ones in its branch succeed, in order.
fn choose(store: &Store, txn: &TxnRequest, path: &mut Vec<bool>) {
    let succeeded = txn.compare.iter().all(|compare| holds(store, compare));
    path.push(succeeded);
    for op in branch(txn, succeeded) {
        if let Some(Request::RequestTxn(inner)) = &op.request {
            choose(store, inner, path);
        }
    }
}

fn branch(txn: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded { &txn.success } else { &txn.failure }
}

fn holds(store: &Store, compare: &Compare) -> bool {
    let keys = Keys::new(compare.key.clone(), compare.range_end.clone());
    let kvs = store.range(&keys, 0, 0).map_or_default(|found| found.kvs);
    if kvs.is_empty() {
        // A missing key has no value, and 0 in all other fields.
        return compare.target() != CompareTarget::Value && fits(compare, &KeyValue::default());
    }
    kvs.iter().all(|kv| fits(compare, kv))
}

/// Compares one pair. An operand of another kind than the target counts as 0 or empty. An unknown
/// target is equal, and an unknown result type succeeds (`compareKV`).
fn fits(compare: &Compare, kv: &KeyValue) -> bool {
    let given = compare.target_union.as_ref();
    let order = match (CompareTarget::try_from(compare.target), given) {
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(n))) => kv.version.cmp(n),
        (Ok(CompareTarget::Version), _) => kv.version.cmp(&0),
        (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(n))) => {
            kv.create_revision.cmp(n)
        }
        (Ok(CompareTarget::Create), _) => kv.create_revision.cmp(&0),
        (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(n))) => kv.mod_revision.cmp(n),
        (Ok(CompareTarget::Mod), _) => kv.mod_revision.cmp(&0),
        (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(n))) => kv.lease.cmp(n),
        (Ok(CompareTarget::Lease), _) => kv.lease.cmp(&0),
        (Ok(CompareTarget::Value), Some(TargetUnion::Value(value))) => kv.value.cmp(value),
        (Ok(CompareTarget::Value), _) => kv.value.cmp(&Bytes::new()),
        (Err(_), _) => Ordering::Equal,
    };
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => order.is_eq(),
        Ok(CompareResult::Greater) => order.is_gt(),
        Ok(CompareResult::Less) => order.is_lt(),
        Ok(CompareResult::NotEqual) => order.is_ne(),
        Err(_) => true,
    }
}

/// Checks that all chosen operations are possible: first the puts, then the reads.
fn check(state: &State, txn: &TxnRequest, path: &[bool]) -> Result<(), RpcError> {
    check_chosen(txn, &mut path.iter().copied(), &mut |request| {
        let Request::RequestPut(put) = request else { return Ok(()) };
        let keys = Keys::single(put.key.clone());
        let exists = || state.store.count(&keys, 0).unwrap_or(0) > 0;
        check_put(put, exists, &state.lessor)
    })?;
    check_chosen(txn, &mut path.iter().copied(), &mut |request| {
        let Request::RequestRange(range) = request else { return Ok(()) };
        state.store.readable(range.revision)?;
        Ok(())
    })
}

/// Calls `check` with the chosen operations, including nested ones, up to the first error.
fn check_chosen(
    txn: &TxnRequest,
    path: &mut dyn Iterator<Item = bool>,
    check: &mut dyn FnMut(&Request) -> Result<(), RpcError>,
) -> Result<(), RpcError> {
    let succeeded = path.next().expect("one choice for each transaction");
    for request in branch(txn, succeeded).iter().filter_map(|op| op.request.as_ref()) {
        match request {
            Request::RequestTxn(inner) => check_chosen(inner, path, check)?,
            other => check(other)?,
        }
    }
    Ok(())
}

fn run(
    write: &mut Write<'_>,
    lessor: &mut Lessor,
    txn: &TxnRequest,
    path: &mut dyn Iterator<Item = bool>,
    budget: &mut Budget,
) -> TxnResponse {
    let succeeded = path.next().expect("one choice for each transaction");
    let mut responses = Vec::new();
    for op in branch(txn, succeeded) {
        let response = match &op.request {
            Some(Request::RequestRange(_)) if budget.check().is_err() => continue,
            Some(Request::RequestRange(request)) => {
                let mut response = range::answer(write, request).expect("it was checked");
                budget.spend(&response);
                response.header = header(write.revision());
                Response::ResponseRange(response)
            }
            Some(Request::RequestPut(request)) => {
                let key = request.key.clone();
                let (mut response, lease) = put(write, request.clone());
                lessor.attach(&key, lease);
                response.header = header(write.revision());
                Response::ResponsePut(response)
            }
            Some(Request::RequestDeleteRange(request)) => {
                let mut response = delete_range(write, request, &mut |key| lessor.attach(key, 0));
                response.header = header(write.revision());
                Response::ResponseDeleteRange(response)
            }
            Some(Request::RequestTxn(inner)) => {
                Response::ResponseTxn(run(write, lessor, inner, path, budget))
            }
            None => continue,
        };
        responses.push(ResponseOp { response: Some(response) });
    }
    TxnResponse { header: Some(ResponseHeader::default()), succeeded, responses }
}

fn read_path(
    store: &Store,
    txn: &TxnRequest,
    path: &mut dyn Iterator<Item = bool>,
    budget: &mut Budget,
) -> Result<TxnResponse, RpcError> {
    let succeeded = path.next().expect("one choice for each transaction");
    let mut responses = Vec::new();
    for op in branch(txn, succeeded) {
        let response = match &op.request {
            Some(Request::RequestRange(request)) => {
                let mut response = range::answer(store, request)?;
                budget.spend(&response);
                budget.check()?;
                response.header = header(store.revision());
                Response::ResponseRange(response)
            }
            Some(Request::RequestTxn(inner)) => {
                Response::ResponseTxn(read_path(store, inner, path, budget)?)
            }
            _ => continue,
        };
        responses.push(ResponseOp { response: Some(response) });
    }
    Ok(TxnResponse { header: Some(ResponseHeader::default()), succeeded, responses })
}

#[cfg(test)]
mod tests;
