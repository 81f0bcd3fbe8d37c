//! Limits on the size and the nesting of messages.
//!
//! etcd rejects requests above `--max-request-bytes` with its own error. Requests that exceed this
//! limit by more than 512 KiB are already rejected by gRPC (etcd 3.2 etcdserver/api/v3rpc/grpc.go
//! `grpcOverheadBytes`), where tonic's error has another code and text than grpc-go's.

use std::fmt::Display;

use http::{HeaderValue, Response};
use tonic::body::Body;
use tonic::{Code, Status};

use crate::server::entry::REQUEST_BYTES_MAX;
use crate::server::rpc_error::RpcError;

/// The bytes that gRPC allows above the maximum request size.
const OVERHEAD: usize = 512 << 10;

/// Returns the maximum size of a message to decode.
pub(super) fn message_bytes(max_request_bytes: usize) -> usize {
    max_request_bytes.min(REQUEST_BYTES_MAX) + OVERHEAD
}

/// Returns the text with which grpc-go rejects a large message.
pub(super) fn too_large(found: impl Display, limit: impl Display) -> String {
    format!("grpc: received message larger than max ({found} vs. {limit})")
}

/// Replaces tonic's error for large messages by that of grpc-go, and prost's error for deep ones by
/// one that names the limit.
pub(super) fn with_go_errors(mut response: Response<Body>) -> Response<Body> {
    let headers = response.headers_mut();
    let Some(message) = headers.get(Status::GRPC_MESSAGE) else { return response };
    if message.as_bytes().ends_with(b"recursion%20limit%20reached") {
        return Status::from(RpcError::TooDeep).into_http();
    }
    let Some((found, limit)) = message.to_str().ok().and_then(sizes) else { return response };
    let message = too_large(found, limit).replace(' ', "%20");
    if let Ok(message) = HeaderValue::from_str(&message) {
        headers.insert(Status::GRPC_MESSAGE, message);
        headers.insert(Status::GRPC_STATUS, HeaderValue::from(Code::ResourceExhausted as i32));
    }
    response
}

/// Returns the two sizes from tonic's text, in which spaces are escaped.
fn sizes(message: &str) -> Option<(&str, &str)> {
    let rest = message.split_once("message%20length%20too%20large:%20found%20")?.1;
    let (found, rest) = rest.split_once("%20bytes,%20the%20limit%20is:%20")?;
    Some((found, rest.split_once("%20bytes")?.0))
}
