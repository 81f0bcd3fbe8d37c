//! The data of log entries. Every member decodes an entry when it applies it, and again at each
//! start, so nothing enters the log unless it decodes.

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use anatomy_proto::raftpb::{ConfChange, Entry, EntryType};
use bytes::Bytes;
use prost::Message;

use super::rpc_error::RpcError;

/// The maximum size of a request whatever `--max-request-bytes` says. It fits into a record of the
/// log and into a message to a member of any release.
pub const REQUEST_BYTES_MAX: usize = 500 << 20;

/// Encodes a request of at most `bytes_max` bytes for the log.
///
/// # Errors
/// [`RpcError::RequestTooLarge`], and [`RpcError::TooDeep`]: the decoder limits the nesting, and an
/// entry is one level deeper than the client's message.
pub fn encode(request: &InternalRaftRequest, bytes_max: usize) -> Result<Bytes, RpcError> {
    let data = Bytes::from(request.encode_to_vec());
    if data.len() > bytes_max.min(REQUEST_BYTES_MAX) {
        return Err(RpcError::RequestTooLarge);
    }
    InternalRaftRequest::decode(data.clone()).map_err(|_| RpcError::TooDeep)?;
    Ok(data)
}

/// Whether the data of a proposed entry decodes.
pub(super) fn is_readable(entry: &Entry) -> bool {
    match entry.r#type() {
        _ if entry.data.len() > REQUEST_BYTES_MAX => false,
        EntryType::EntryNormal => InternalRaftRequest::decode(entry.data.clone()).is_ok(),
        EntryType::EntryConfChange => ConfChange::decode(entry.data.clone()).is_ok(),
    }
}
