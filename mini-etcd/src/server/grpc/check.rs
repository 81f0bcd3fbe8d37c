//! Validates requests before they are processed (etcd 3.4 etcdserver/api/v3rpc/key.go).

use std::collections::{BTreeMap, BTreeSet};

use anatomy_proto::etcdserverpb::request_op::Request;
use anatomy_proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use bytes::Bytes;

use crate::server::rpc_error::RpcError;

pub(super) fn range(request: &RangeRequest) -> Result<(), RpcError> {
    if request.key.is_empty() { Err(RpcError::EmptyKey) } else { Ok(()) }
}

pub(super) fn put(request: &PutRequest) -> Result<(), RpcError> {
    if request.key.is_empty() {
        return Err(RpcError::EmptyKey);
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(RpcError::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(RpcError::LeaseProvided);
    }
    Ok(())
}

pub(super) fn delete_range(request: &DeleteRangeRequest) -> Result<(), RpcError> {
    if request.key.is_empty() { Err(RpcError::EmptyKey) } else { Ok(()) }
}

/// Checks a transaction, with at most `ops_max` operations (`--max-txn-ops`) on its longest path.
pub(super) fn txn(request: &TxnRequest, ops_max: usize) -> Result<(), RpcError> {
    operations(request, ops_max)?;
    changes(&request.success)?;
    changes(&request.failure)?;
    Ok(())
}

fn operations(request: &TxnRequest, ops_max: usize) -> Result<(), RpcError> {
    let TxnRequest { compare, success, failure } = request;
    let longest = compare.len().max(success.len()).max(failure.len());
    let left = ops_max.checked_sub(longest).ok_or(RpcError::TooManyOps)?;
    if compare.iter().any(|compare| compare.key.is_empty()) {
        return Err(RpcError::EmptyKey);
    }
    for op in success.iter().chain(failure) {
        match &op.request {
            Some(Request::RequestRange(request)) => range(request)?,
            Some(Request::RequestPut(request)) => put(request)?,
            Some(Request::RequestDeleteRange(request)) => delete_range(request)?,
            Some(Request::RequestTxn(request)) => operations(request, left)?,
            None => return Err(RpcError::KeyNotFound),
        }
    }
    Ok(())
}

/// Returns the keys that a branch puts and deletes. A key may be put only once, and not also be
/// deleted (`checkIntervals`).
///
/// As in etcd, the puts of a nested transaction are compared with the deletions of earlier and
/// outer transactions, but its deletions are not compared with their puts. Deletions without an end
/// (`"\0"`) are not compared at all.
fn changes(branch: &[RequestOp]) -> Result<(BTreeSet<Bytes>, Ranges), RpcError> {
    let requests = || branch.iter().filter_map(|op| op.request.as_ref());
    let mut deleted = Ranges::default();
    for request in requests() {
        let Request::RequestDeleteRange(DeleteRangeRequest { key, range_end, .. }) = request else {
            continue;
        };
        match range_end[..] {
            [0] => {}
            [] => deleted.insert(key.clone(), [&key[..], &[0]].concat().into()),
            _ => deleted.insert(key.clone(), range_end.clone()),
        }
    }
    let mut put: BTreeSet<Bytes> = BTreeSet::new();
    for request in requests() {
        let Request::RequestTxn(inner) = request else { continue };
        let (success, failure) = (changes(&inner.success)?, changes(&inner.failure)?);
        // Only one branch is executed, so both may put the same key.
        let may_be: BTreeSet<Bytes> = success.0.union(&failure.0).cloned().collect();
        for key in may_be {
            note_put(key, &mut put, &deleted)?;
        }
        for (start, end) in success.1.0.into_iter().chain(failure.1.0) {
            deleted.insert(start, end);
        }
    }
    for request in requests() {
        let Request::RequestPut(request) = request else { continue };
        note_put(request.key.clone(), &mut put, &deleted)?;
    }
    Ok((put, deleted))
}

fn note_put(key: Bytes, put: &mut BTreeSet<Bytes>, deleted: &Ranges) -> Result<(), RpcError> {
    if deleted.contains(&key) || !put.insert(key) { Err(RpcError::DuplicateKey) } else { Ok(()) }
}

/// Disjoint ranges of keys: their exclusive ends by their starts.
#[derive(Default)]
struct Ranges(BTreeMap<Bytes, Bytes>);

impl Ranges {
    /// Adds a range and merges it with those that it touches.
    fn insert(&mut self, mut start: Bytes, mut end: Bytes) {
        if start >= end {
            return;
        }
        while let Some((other, other_end)) = self.0.range(..=end.clone()).next_back()
            && *other_end >= start
        {
            let other = other.clone();
            end = end.max(other_end.clone());
            self.0.remove(&other);
            start = start.min(other);
        }
        self.0.insert(start, end);
    }

    fn contains(&self, key: &Bytes) -> bool {
        self.0.range(..=key.clone()).next_back().is_some_and(|(_, end)| key < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put_op(key: &'static str) -> RequestOp {
        let key = Bytes::from_static(key.as_bytes());
        let put = PutRequest { key, ..PutRequest::default() };
        RequestOp { request: Some(Request::RequestPut(put)) }
    }

    fn delete_op(key: &'static str, end: &'static str) -> RequestOp {
        let (key, range_end) =
            (Bytes::from_static(key.as_bytes()), Bytes::from_static(end.as_bytes()));
        let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
        RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
    }

    fn check(success: Vec<RequestOp>) -> Result<(), RpcError> {
        txn(&TxnRequest { success, ..TxnRequest::default() }, 128)
    }

    #[test]
    fn transaction_cannot_change_a_key_twice() {
        assert_eq!(check(vec![put_op("a"), put_op("b"), delete_op("c", "")]), Ok(()));
        assert_eq!(check(vec![put_op("a"), put_op("a")]), Err(RpcError::DuplicateKey));
        assert_eq!(check(vec![put_op("b"), delete_op("a", "c")]), Err(RpcError::DuplicateKey));
        assert_eq!(check(vec![put_op("b"), delete_op("b", "")]), Err(RpcError::DuplicateKey));
        assert_eq!(check(vec![delete_op("a", "\0"), put_op("b")]), Ok(()), "as etcd 3.4.23");
        assert_eq!(check(vec![delete_op("a", "c"), delete_op("b", "")]), Ok(()));
    }

    fn nested(success: Vec<RequestOp>, failure: Vec<RequestOp>) -> RequestOp {
        let inner = TxnRequest { compare: vec![], success, failure };
        RequestOp { request: Some(Request::RequestTxn(inner)) }
    }

    #[test]
    fn both_branches_of_a_nested_transaction_can_change_a_key() {
        let both = || nested(vec![put_op("a")], vec![put_op("a")]);
        assert_eq!(check(vec![both()]), Ok(()));
        assert_eq!(check(vec![both(), put_op("a")]), Err(RpcError::DuplicateKey));
        assert_eq!(check(vec![both(), both()]), Err(RpcError::DuplicateKey));
    }

    #[test]
    fn nested_put_conflicts_with_earlier_and_outer_deletions() {
        let deletes = || nested(vec![delete_op("a", "")], vec![]);
        let puts = || nested(vec![put_op("a")], vec![]);
        assert_eq!(check(vec![puts(), delete_op("a", "")]), Err(RpcError::DuplicateKey));
        assert_eq!(check(vec![deletes(), puts()]), Err(RpcError::DuplicateKey));
        assert_eq!(check(vec![puts(), deletes()]), Ok(()));
    }

    #[test]
    fn operation_limit_includes_nested_transactions() {
        let many = |n: usize| -> Vec<RequestOp> { (0..n).map(|_| delete_op("a", "")).collect() };
        assert_eq!(check(many(128)), Ok(()));
        assert_eq!(check(many(129)), Err(RpcError::TooManyOps));
        assert_eq!(check(vec![nested(many(127), vec![])]), Ok(()));
        assert_eq!(check(vec![nested(many(128), vec![])]), Err(RpcError::TooManyOps));
    }

    proptest::proptest! {
        #[test]
        fn merged_ranges_contain_the_keys_of_their_parts(
            parts in proptest::collection::vec((0u8..20, 0u8..20), 0..8),
        ) {
            let (mut ranges, key) = (Ranges::default(), |byte| Bytes::from(vec![byte]));
            parts.iter().for_each(|(start, end)| ranges.insert(key(*start), key(*end)));
            for byte in 0..20 {
                let expected = parts.iter().any(|(start, end)| (*start..*end).contains(&byte));
                proptest::prop_assert_eq!(ranges.contains(&key(byte)), expected);
            }
        }
    }

    #[test]
    fn operation_without_request_is_rejected() {
        assert_eq!(check(vec![RequestOp { request: None }]), Err(RpcError::KeyNotFound));
    }
}
