//! The errors that stop a member.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::{raft, storage};

/// Why a member cannot run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An error of the disk or in its files.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The log lacks entries that this member acknowledged. The member must not vote: other members
    /// may have counted these entries.
    #[error(transparent)]
    LogLost(#[from] raft::Error),
    /// Listening on an address failed.
    #[error("cannot listen on {addr}: {source}")]
    Listen {
        /// The address.
        addr: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// Listening on a Unix socket failed.
    #[error("cannot listen on unix://{path}: {source}")]
    ListenOnSocket {
        /// The socket's file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// `initial-cluster` does not contain this member with its Unix socket.
    #[error(
        "`initial-cluster` has no member `{name}` at unix://{path}: the list must include this \
         member"
    )]
    SocketNotInCluster {
        /// The member's name.
        name: String,
        /// Its advertised socket.
        path: PathBuf,
    },
    /// `initial-cluster` does not contain this member with its peer address.
    #[error(
        "`initial-cluster` has no member `{name}` at {addr}: the list must include this member"
    )]
    NotInCluster {
        /// The member's name.
        name: String,
        /// Its advertised peer address.
        addr: SocketAddr,
    },
    /// The member took part in the cluster before it lost its data.
    #[error(
        "member {id:x} has already been bootstrapped, but has no data: remove it from the cluster \
         and add it again"
    )]
    Bootstrapped {
        /// The member's id.
        id: u64,
    },
    /// No member of the cluster to join has responded.
    #[error("cannot fetch cluster info from the members named in `initial-cluster`: {0}")]
    NoPeerAnswered(String),
    /// `initial-cluster` does not match the cluster to join.
    #[error("`initial-cluster` does not match the cluster: expected {expected}, found {found}")]
    ClusterMismatch {
        /// The members according to the cluster.
        expected: String,
        /// The members according to the setting.
        found: String,
    },
    /// The data directory belongs to etcd.
    #[error(
        "{path} belongs to etcd: {what}. mini-etcd reads only what `etcdctl snapshot restore` created"
    )]
    Foreign {
        /// The file.
        path: PathBuf,
        /// The difference from a restored snapshot.
        what: &'static str,
    },
    /// A snapshot or log entry that mini-etcd did not write.
    #[error("index {index} of the log cannot be read: {what}")]
    Undecodable {
        /// The entry's or snapshot's index.
        index: u64,
        /// The expected content.
        what: &'static str,
    },
}
