//! Leases: keys that are deleted together when their lease is not renewed in time.
//!
//! Leases and their keys change only through Raft entries. Only the leader (the primary lessor in
//! etcd) tracks *when* they expire: it renews them without a log entry and proposes to revoke
//! expired ones. A new leader gives every lease its full time to live again, unless the log holds a
//! checkpoint: from 3.4 on the leader can log the remaining time every few minutes (etcd 3.4
//! lease/lessor.go).

pub(crate) mod lessor;

use bytes::Bytes;

pub use lessor::{Lessor, Renewed};

/// The longest time to live in seconds (etcd 3.2 lease/lessor.go `maxLeaseTTL`).
pub(crate) const TTL_MAX: i64 = 9_000_000_000;

/// Why an operation on a lease failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaseError {
    /// The lease does not exist.
    #[error("requested lease not found")]
    NotFound,
    /// The id is in use.
    #[error("lease already exists")]
    Exists,
    /// The time to live is above [`TTL_MAX`].
    #[error("too large lease TTL")]
    TooLargeTtl,
    /// This member is not the leader, and only the leader tracks expiry.
    #[error("not the primary lessor")]
    NotPrimary,
    /// The lease has expired, and its revocation is in progress.
    #[error("the lease is being revoked")]
    RunOut,
}

/// The result of `LeaseTimeToLive`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeToLive {
    /// Seconds granted.
    pub granted: i64,
    /// Seconds left.
    pub remaining: i64,
    /// The attached keys, in order.
    pub keys: Vec<Bytes>,
}

/// A lease in a snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LeaseImage {
    /// Its id.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// Its time to live in seconds.
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// Seconds left at its last checkpoint; 0 without one.
    #[prost(int64, tag = "3")]
    pub remaining: i64,
}
