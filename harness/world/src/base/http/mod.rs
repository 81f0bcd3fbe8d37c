//! HTTP/1.1 for the simulated services, with small bodies and reused connections.

mod client;
mod server;

use bytes::Bytes;
use http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use client::HANDSHAKE_PATH;
pub use client::{Client, OutgoingRequest, RequestError};
pub(crate) use server::serve_with_backlog;
pub use server::{IncomingRequest, listen, serve};

/// The largest body that a program reads.
pub const BODY_BYTES_MAX: usize = 1 << 20;

/// A response with its whole body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// The body.
    pub body: Bytes,
}

impl Answer {
    /// A response with this body.
    pub fn text(status: StatusCode, body: impl Into<Bytes>) -> Self {
        Answer { status, body: body.into() }
    }

    /// A response with a JSON body.
    pub fn json<T: Serialize>(status: StatusCode, value: &T) -> Self {
        Answer { status, body: to_json(value) }
    }

    /// The response for an unknown path.
    pub fn not_found(expected: &str) -> Self {
        Answer::text(StatusCode::NOT_FOUND, format!("expected {expected}"))
    }

    /// Parses the JSON body.
    ///
    /// # Errors
    /// The body has another type.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_slice(&self.body).map_err(|e| format!("answer of {}: {e}", self.status))
    }
}

/// Encodes a value as JSON.
pub fn to_json<T: Serialize>(value: &T) -> Bytes {
    serde_json::to_vec(value).expect("the bank's types have text keys").into()
}
