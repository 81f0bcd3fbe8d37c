//! The inputs that the tasks of a member send to the loop around Raft.

use anatomy_proto::raftpb::{ConfChange, Message};
use bytes::Bytes;

/// An input of the loop.
pub(crate) enum Input {
    /// A message from a member.
    Message(Message),
    /// A request to propose once there is a leader.
    Propose { id: u64, data: Bytes },
    /// A request to propose only if there is a leader now.
    ProposeIfLeader(Bytes),
    /// A decision of the leader of a term, to propose only if that leader still leads. It is not
    /// forwarded to another leader.
    ProposeInTerm { term: u64, data: Bytes },
    /// A membership change to propose once there is a leader.
    Configure { id: u64, change: ConfChange },
    /// A request for the index of a linearizable read.
    ReadIndex(Bytes),
    /// A request to transfer the leadership to a member.
    Transfer(u64),
    /// A failed delivery to a member.
    Unreachable(u64),
    /// The result of sending a snapshot.
    SnapshotSent { to: u64, ok: bool },
    /// Another member reports that this one was removed.
    Removed,
    /// A request for the last matched indices of a learner and of this leader.
    LearnerProgress { id: u64, reply: tokio::sync::oneshot::Sender<Option<(u64, u64)>> },
}
