//! The errors of the client.

use std::net::SocketAddr;

use tonic::{Code, Status};

use super::channel::Failure;

/// Why a request failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// etcd returned an error, or the connection broke during a write ([`Code::Internal`]: the
    /// write may have been applied).
    #[error("{1} ({0:?})")]
    Status(Code, String),
    /// No endpoint is connected.
    #[error("etcd client: no available endpoints")]
    NoAddress,
    /// A dial timed out.
    #[error("dialling {endpoint}: not connected after {after:?}")]
    Timeout {
        /// The dialled address.
        endpoint: SocketAddr,
        /// The timeout.
        after: std::time::Duration,
    },
    /// A dial failed.
    #[error("dialling {endpoint}: {reason}")]
    Dial {
        /// The dialled address.
        endpoint: SocketAddr,
        /// The error of the network.
        reason: String,
    },
    /// The client is being dropped.
    #[error("etcd client: closed")]
    Closed,
}

impl Error {
    /// Returns the status code, if etcd or gRPC returned one.
    pub fn code(&self) -> Option<Code> {
        match self {
            Error::Status(code, _) => Some(*code),
            Error::NoAddress => Some(Code::Unavailable),
            Error::Timeout { .. } | Error::Dial { .. } | Error::Closed => None,
        }
    }

    /// Converts a status: etcd's own errors keep their text, and gRPC's `Unavailable` means that no
    /// endpoint is connected (clientv3 `toErr`).
    pub(super) fn from_status(status: &Status) -> Self {
        match status.code() {
            Code::Unavailable if !is_etcd(status) => Error::NoAddress,
            code => Error::Status(code, status.message().to_owned()),
        }
    }

    /// Converts a failure for a fail-fast call (grpc-go 1.0.4 `rpc_util.go`, `toRPCErr`).
    pub(super) fn status_of(failure: Failure) -> Status {
        match failure {
            Failure::Status(status) => status,
            Failure::Lost => Status::internal("transport is closing"),
            Failure::Draining => Status::unavailable("the server stops accepting new RPCs"),
        }
    }
}

/// Whether this is one of etcd's own errors (`rpctypes.Error`), which share this prefix.
pub(super) fn is_etcd(status: &Status) -> bool {
    status.message().starts_with("etcdserver: ")
}
