//! Raft as in etcd 3.1–3.4 (Ongaro 2014): a state machine that gets ticks and messages and returns
//! entries to save, messages to send and entries to apply. It has no I/O, no clock and no random
//! generator, so it runs on real and simulated disks. [`Ready`] describes the loop around it.
//!
//! Two rules are newer, and clients cannot observe them. A leader counts itself only after its
//! entries are saved (etcd 3.6; before, a cluster of one could acknowledge an entry that a power
//! failure then removed, etcd#14370). A rejected append carries the term of its hint (etcd 3.5).

mod config;
mod core;
mod election;
mod follower;
mod inbound;
mod inflights;
mod log;
mod mem_storage;
mod membership;
mod progress;
mod raw_node;
mod read_index;
mod read_only;
mod ready;
mod replication;
mod status;
mod step;
mod storage;
mod tracker;
mod transfer;
mod unstable;

pub use config::{Config, Jitter};
pub use mem_storage::MemStorage;
pub use progress::{Progress, ProgressState};
pub use raw_node::RawNode;
pub use ready::{ReadState, Ready, Role, SoftState};
pub use status::Status;
pub use storage::{Storage, StorageError};

/// The id that no member has: no leader, no vote, no recipient.
pub const NONE: u64 = 0;

/// Why a call on a [`RawNode`] had no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There is no leader for the proposal, or the leader is transferring its leadership.
    #[error("raft proposal dropped: no leader that accepts proposals")]
    ProposalDropped,
    /// A peer sent a message that a member only sends to itself.
    #[error("raft message of type {0} is local and cannot come from a peer")]
    LocalMessage(i32),
    /// A response from a node that is not a member.
    #[error("raft response from {0}, which is not a member")]
    UnknownPeer(u64),
    /// This member's log, or the leader's, lacks committed entries.
    #[error(
        "the log does not hold what was committed (up to {commit}, here {last}): it was lost or \
         is that of another member"
    )]
    LogLost {
        /// The index that is known to be committed.
        commit: u64,
        /// The last entry that agrees with the committed log, as far as known.
        last: u64,
    },
    /// A message that no member could have sent.
    #[error("malformed raft message from {from}: {reason}")]
    Malformed {
        /// The sender according to the message.
        from: u64,
        /// The problem and the expected value.
        reason: &'static str,
    },
}
