//! Linearizable reads without a log entry.
//!
//! A leader records its commit index, then sends heartbeats to confirm its leadership. After a
//! quorum has responded, it may serve every earlier read at that index (Ongaro 2014, section 6.4).
//! A follower forwards the request to its leader.

use std::collections::BTreeSet;

use anatomy_proto::raftpb::{Entry, Message, MessageType};
use bytes::Bytes;

use super::NONE;
use super::core::{Raft, message};
use super::ready::ReadState;
use super::storage::Storage;
use crate::defects::Defect;

impl<S: Storage> Raft<S> {
    /// Handles a read request as leader. Before the leader has committed an entry of its own term,
    /// it does not know the commit index and drops the request; the caller sends it again (etcd:
    /// every 500 ms).
    pub(super) fn handle_read_index(&mut self, m: Message) {
        let Some(ctx) = m.entries.into_iter().next().map(|e| e.data) else { return };
        let committed = self.log.committed;
        if !self.log.matches(committed, self.term) {
            return;
        }
        let alone = self.tracker.has_quorum(&BTreeSet::from([self.id]));
        if alone || self.config.defects.has(Defect::StaleLeaderRead) {
            self.answer_read(m.from, committed, ctx);
            return;
        }
        self.read_only.add(ctx.clone(), m.from, committed, self.id);
        self.broadcast_heartbeat(ctx);
    }

    /// Counts the response to the heartbeat that carried `ctx`.
    pub(super) fn acknowledge_read(&mut self, from: u64, ctx: &Bytes) {
        let confirmed = match self.read_only.acknowledge(ctx, from) {
            Some(acks) => self.tracker.has_quorum(acks),
            None => false,
        };
        if confirmed {
            for (ctx, read) in self.read_only.take_up_to(ctx) {
                self.answer_read(read.from, read.index, ctx);
            }
        }
    }

    /// Checks the pending reads again: after a membership change, the present acknowledgements may
    /// be a quorum.
    pub(super) fn recheck_reads(&mut self) {
        let ctx = self.read_only.last_ctx();
        self.acknowledge_read(self.id, &ctx);
    }

    fn answer_read(&mut self, from: u64, index: u64, ctx: Bytes) {
        if from == NONE || from == self.id {
            self.read_states.push(ReadState { index, ctx });
            return;
        }
        let entries = vec![Entry { data: ctx, ..Default::default() }];
        let answer = message(MessageType::MsgReadIndexResp, from);
        self.send(Message { index, entries, ..answer });
    }

    /// Handles the leader's response to a read that this follower forwarded.
    pub(super) fn handle_read_index_response(&mut self, m: Message) {
        let index = m.index;
        if let Some(entry) = m.entries.into_iter().next() {
            self.read_states.push(ReadState { index, ctx: entry.data });
        }
    }
}
