//! Applies puts and deletions, alone or as parts of a transaction.

use anatomy_proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, ResponseHeader,
};

use super::rpc_error::RpcError;
use crate::lease::Lessor;
use crate::mvcc::{Keys, Write};

/// Returns a header that contains only the revision.
pub fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

/// Checks that a put is possible.
pub(super) fn check_put(
    put: &PutRequest,
    exists: impl FnOnce() -> bool,
    lessor: &Lessor,
) -> Result<(), RpcError> {
    if put.lease != 0 && !lessor.contains(put.lease) {
        return Err(RpcError::LeaseNotFound);
    }
    if (put.ignore_value || put.ignore_lease) && !exists() {
        return Err(RpcError::KeyNotFound);
    }
    Ok(())
}

/// Returns how many bytes a put may add to the database (etcd 3.2 etcdserver/quota.go `costPut`).
pub fn put_cost(put: &PutRequest) -> u64 {
    const OVERHEAD: u64 = 256;
    OVERHEAD + (put.key.len() + put.value.len()) as u64
}

/// Executes a checked put. Returns the response and the lease of the key.
pub(super) fn put(write: &mut Write<'_>, put: PutRequest) -> (PutResponse, i64) {
    let (mut value, mut lease) = (put.value, put.lease);
    if put.ignore_value || put.ignore_lease {
        let old = write.get(&put.key).unwrap_or_default();
        value = if put.ignore_value { old.value } else { value };
        lease = if put.ignore_lease { old.lease } else { lease };
    }
    let previous = write.put(put.key, value, lease);
    let prev_kv = previous.filter(|_| put.prev_kv);
    (PutResponse { header: None, prev_kv }, lease)
}

/// Executes a deletion and calls `detach` with each key.
pub(super) fn delete_range(
    write: &mut Write<'_>,
    request: &DeleteRangeRequest,
    detach: &mut dyn FnMut(&bytes::Bytes),
) -> DeleteRangeResponse {
    let keys = Keys::new(request.key.clone(), request.range_end.clone());
    let gone = write.delete_range(&keys);
    gone.iter().for_each(|kv| detach(&kv.key));
    DeleteRangeResponse {
        header: None,
        deleted: gone.len() as i64,
        prev_kvs: if request.prev_kv { gone } else { Vec::new() },
    }
}
