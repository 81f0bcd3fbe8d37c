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
    Compare, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use anatomy_proto::mvccpb::KeyValue;
use bytes::Bytes;

use super::apply_kv::{check_put, delete_range, header, put, put_cost};
use super::rpc_error::RpcError;
use super::state::State;
use crate::lease::Lessor;
use crate::mvcc::{Keys, Store, Write, range};

/// Applies a transaction.
///
/// # Errors
/// The [`RpcError`] of the first impossible operation; then nothing is changed.
pub fn apply(state: &mut State, txn: &TxnRequest) -> Result<TxnResponse, RpcError> {
    let mut path = Vec::new();
    choose(&state.store, txn, &mut path);
    if state.is_full() && puts(txn) > 0 {
        return Err(RpcError::NoSpace);
    }
    check(state, txn, &path)?;
    let mut write = state.store.write();
    let mut response = run(&mut write, &mut state.lessor, txn, &mut path.into_iter());
    response.header = header(write.finish());
    Ok(response)
}

/// Executes a read-only transaction.
///
/// # Errors
/// The [`RpcError`] of the first read that fails.
pub fn read(state: &State, txn: &TxnRequest) -> Result<TxnResponse, RpcError> {
    let mut path = Vec::new();
    choose(&state.store, txn, &mut path);
    let mut response = read_path(&state.store, txn, &mut path.into_iter())?;
    response.header = header(state.store.revision());
    Ok(response)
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
    let kvs = store.range(&keys, 0, 0).map(|found| found.kvs).unwrap_or_default();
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
) -> TxnResponse {
    let succeeded = path.next().expect("one choice for each transaction");
    let mut responses = Vec::new();
    for op in branch(txn, succeeded) {
        let response = match &op.request {
            Some(Request::RequestRange(request)) => {
                let mut response = range::answer(write, request).expect("it was checked");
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
                Response::ResponseTxn(run(write, lessor, inner, path))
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
) -> Result<TxnResponse, RpcError> {
    let succeeded = path.next().expect("one choice for each transaction");
    let mut responses = Vec::new();
    for op in branch(txn, succeeded) {
        let response = match &op.request {
            Some(Request::RequestRange(request)) => {
                let mut response = range::answer(store, request)?;
                response.header = header(store.revision());
                Response::ResponseRange(response)
            }
            Some(Request::RequestTxn(inner)) => {
                Response::ResponseTxn(read_path(store, inner, path)?)
            }
            _ => continue,
        };
        responses.push(ResponseOp { response: Some(response) });
    }
    Ok(TxnResponse { header: Some(ResponseHeader::default()), succeeded, responses })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::membership::Membership;
    use anatomy_proto::etcdserverpb::{AlarmType, PutRequest, RangeRequest};

    fn state() -> State {
        State::new(Membership::default(), std::time::Duration::from_secs(1))
    }

    fn op(request: Request) -> RequestOp {
        RequestOp { request: Some(request) }
    }

    fn put(key: &'static str) -> RequestOp {
        let key = Bytes::from_static(key.as_bytes());
        op(Request::RequestPut(PutRequest { key, ..PutRequest::default() }))
    }

    fn get(key: &'static str, revision: i64) -> RequestOp {
        let key = Bytes::from_static(key.as_bytes());
        op(Request::RequestRange(RangeRequest { key, revision, ..RangeRequest::default() }))
    }

    /// Returns the transaction of an apiserver's create: put the key if it does not exist, else
    /// read it.
    fn create(key: &'static str) -> TxnRequest {
        let compare = Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: Bytes::from_static(key.as_bytes()),
            target_union: Some(TargetUnion::ModRevision(0)),
            ..Compare::default()
        };
        TxnRequest { compare: vec![compare], success: vec![put(key)], failure: vec![get(key, 0)] }
    }

    #[test]
    fn second_create_of_a_key_fails_and_reads_it() {
        let mut state = state();
        assert!(apply(&mut state, &create("a")).unwrap().succeeded);
        let second = apply(&mut state, &create("a")).unwrap();
        assert!(!second.succeeded);
        let Some(Response::ResponseRange(range)) = &second.responses[0].response else {
            panic!("{second:?}");
        };
        assert_eq!(range.kvs[0].mod_revision, 2);
        assert_eq!(state.store.revision(), 2);
    }

    #[test]
    fn transaction_with_a_future_read_changes_nothing() {
        let mut state = state();
        let txn = TxnRequest { success: vec![put("a"), get("a", 9)], ..TxnRequest::default() };
        assert_eq!(apply(&mut state, &txn), Err(RpcError::FutureRevision));
        assert_eq!(state.store.revision(), 1);
    }

    #[test]
    fn nested_transaction_shares_the_revision() {
        let mut state = state();
        let inner = op(Request::RequestTxn(create("b")));
        let txn = TxnRequest { success: vec![put("a"), inner], ..TxnRequest::default() };
        assert!(!is_read_only(&txn));
        apply(&mut state, &txn).unwrap();
        assert_eq!(state.store.events(2, 2).count(), 2);
        assert_eq!(state.store.revision(), 2);
    }

    #[test]
    fn full_member_rejects_transactions_that_could_put() {
        let mut state = state();
        state.alarms.insert((1, AlarmType::Nospace as i32));
        let reads = TxnRequest { success: vec![get("a", 0)], ..TxnRequest::default() };
        assert!(apply(&mut state, &reads).is_ok());
        // Its comparison fails, so it would only read.
        let mut txn = create("a");
        txn.compare[0].result = CompareResult::Greater.into();
        assert_eq!(apply(&mut state, &txn), Err(RpcError::NoSpace));
    }

    #[test]
    fn comparison_with_operand_of_another_kind_uses_zero() {
        let compare = Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Version.into(),
            target_union: Some(TargetUnion::Lease(3)),
            key: Bytes::from_static(b"a"),
            ..Compare::default()
        };
        assert!(holds(&Store::default(), &compare), "an operand of another kind counts as 0");
        assert!(holds(&Store::default(), &Compare { result: 77, ..compare }));
    }

    #[test]
    fn value_comparison_with_a_missing_key_fails() {
        let compare = Compare {
            result: CompareResult::NotEqual.into(),
            target: CompareTarget::Value.into(),
            target_union: Some(TargetUnion::Value(Bytes::from_static(b"x"))),
            key: Bytes::from_static(b"a"),
            ..Compare::default()
        };
        assert!(!holds(&Store::default(), &compare));
    }
}
