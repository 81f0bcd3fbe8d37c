//! Errors of a request.

use std::io;
use std::time::Duration;

use serde_json::Value;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The apiserver rejected the request.
    #[error("{code} {reason}: {message}")]
    Status {
        /// The HTTP status.
        code: u16,
        /// The machine-readable reason: `NotFound`, `Conflict`, `ServerTimeout`, …
        reason: String,
        /// The message of the server.
        message: String,
        /// The time to wait before a retry (`Retry-After`).
        retry_after: Option<Duration>,
    },
    /// The client's own timeout expired.
    #[error("no answer within the client's time-out")]
    Timeout,
    /// The connection failed.
    #[error("connection to the apiserver: {0}")]
    Io(#[from] io::Error),
    /// The response is not valid for this API.
    #[error("answer to {path}: {detail}")]
    Decode {
        /// The path of the request.
        path: String,
        /// The expected and the actual content.
        detail: String,
    },
}

impl Error {
    /// Converts a `Status` object, or any other body of a response with status `code`.
    pub fn from_status(code: u16, body: &Value, retry_after: Option<Duration>) -> Self {
        let text = |field: &str| body.get(field).and_then(Value::as_str).map(str::to_string);
        Error::Status {
            code,
            reason: text("reason").unwrap_or_else(|| "Unknown".to_string()),
            message: text("message").unwrap_or_else(|| "the server gave no reason".to_string()),
            retry_after,
        }
    }

    pub(crate) fn from_hyper(error: &hyper::Error) -> Self {
        let mut source = std::error::Error::source(error);
        while let Some(cause) = source {
            if let Some(io) = cause.downcast_ref::<io::Error>() {
                return Error::Io(io::Error::new(io.kind(), io.to_string()));
            }
            source = cause.source();
        }
        let kind = if error.is_incomplete_message() || error.is_canceled() || error.is_closed() {
            io::ErrorKind::UnexpectedEof
        } else {
            io::ErrorKind::InvalidData
        };
        Error::Io(io::Error::new(kind, error.to_string()))
    }

    /// Returns the HTTP status, if the server responded.
    pub fn code(&self) -> Option<u16> {
        match self {
            Error::Status { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Returns the message of the server, or a description of any other error.
    pub fn message(&self) -> String {
        match self {
            Error::Status { message, .. } => message.clone(),
            error => error.to_string(),
        }
    }

    /// Whether the object does not exist.
    pub fn is_not_found(&self) -> bool {
        self.code() == Some(404)
    }

    /// Whether an object with this name exists.
    pub fn is_already_exists(&self) -> bool {
        matches!(self, Error::Status { reason, .. } if reason == "AlreadyExists")
    }

    /// Whether the object has changed since it was read.
    pub fn is_conflict(&self) -> bool {
        self.code() == Some(409) && !self.is_already_exists()
    }

    /// Whether the apiserver refused the connection.
    pub(crate) fn is_connection_refused(&self) -> bool {
        matches!(self, Error::Io(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

/// Treats the absence of an object as success.
///
/// # Errors
/// Every other error.
pub fn ignore_not_found<T>(result: Result<T, Error>) -> Result<(), Error> {
    match result {
        Err(error) if !error.is_not_found() => Err(error),
        _ => Ok(()),
    }
}
