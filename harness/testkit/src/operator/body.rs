//! The bodies that the gateway passes on.

use std::io;

use bytes::Bytes;
use http::{HeaderMap, header};
use http_body_util::combinators::UnsyncBoxBody;

pub(crate) type Body = UnsyncBoxBody<Bytes, io::Error>;

/// Removes the headers that describe the transfer of a body.
pub(crate) fn remove_framing(headers: &mut HeaderMap) {
    for name in [header::CONTENT_LENGTH, header::TRANSFER_ENCODING, header::CONNECTION] {
        headers.remove(name);
    }
}
