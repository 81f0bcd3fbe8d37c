//! Tests of transactions.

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
fn transaction_with_too_large_reads_is_refused_before_the_log_and_survived_after_it() {
    let mut state = state();
    let mut write = state.store.write();
    write.put(Bytes::from_static(b"a"), vec![0; 2 << 20].into(), 0);
    write.finish();
    let txn = |reads| {
        let success = std::iter::repeat_n(get("a", 0), reads).chain([put("b")]).collect();
        TxnRequest { success, ..TxnRequest::default() }
    };
    assert_eq!(check_reads(&state, &txn(64)), Ok(()));
    assert_eq!(check_reads(&state, &txn(65)), Err(RpcError::ResponseTooLarge));
    assert_eq!(apply(&mut state, &txn(100_000)), Err(RpcError::ResponseTooLarge));
    assert_eq!(state.store.revision(), 3, "all members apply its put");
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
