//! Applies committed entries.

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use anatomy_proto::raftpb::{ConfChange, ConfChangeType, Entry, EntryType};
use prost::Message as _;
use tokio::time::Instant;

use super::Node;
use crate::raft::NONE;
use crate::server::apply::{self, Reply};
use crate::server::counters::Kind;
use crate::server::endpoint::Endpoint;
use crate::server::input::Input;
use crate::server::observer::Observation;

impl Node {
    pub(super) fn apply(&mut self, entry: Entry) {
        let (index, applied) = (entry.index, entry.clone());
        self.growth.add_entry(&entry);
        // Decode from a slice to copy the fields: a stored key must not keep its whole message in
        // memory after a compaction.
        let data = &entry.data[..];
        let decoded = match entry.r#type() {
            // A new leader's empty entry.
            EntryType::EntryNormal if data.is_empty() => Ok(()),
            EntryType::EntryNormal => {
                InternalRaftRequest::decode(data).map(|request| self.apply_request(request))
            }
            EntryType::EntryConfChange => {
                ConfChange::decode(data).map(|change| self.apply_change(change))
            }
        };
        // Its checksum matched, so an earlier release proposed these bytes. No member has applied
        // them, and no client was told that they were.
        if decoded.is_err() {
            tracing::warn!(
                kind = "etcd.entry.skipped",
                index,
                "skipped entry {index} of the log, which does not decode and was never acknowledged"
            );
        }
        self.applied = index;
        self.observe(|node| Observation::Applied {
            entry: &applied,
            revision: node.shared.state().store.revision(),
            members: &node.members,
        });
    }

    fn apply_request(&mut self, request: InternalRaftRequest) {
        let id = request.header.as_ref().map_or(0, |header| header.id);
        let (is_alarm, kind) = (request.alarm.is_some(), Kind::of(&request));
        if request.compaction.is_some() {
            // The compaction may drop records that the draft still lacks.
            self.extend_snapshot(usize::MAX);
        }
        let (outcome, is_over) = {
            let mut state = self.shared.state();
            let before = state.store.revision();
            let outcome = apply::apply(&mut state, request, Instant::now());
            if outcome.is_ok() {
                self.shared.metrics.applied(&kind, before, &state.store);
            }
            self.shared.leases.set(state.lessor.is_watching());
            self.shared.subscriptions.notify(&state.store, before);
            (outcome, !state.is_full() && self.shared.is_over_quota(&state.store, 0))
        };
        self.shared.resolve(id, outcome);
        if is_alarm {
            self.raising_alarm = false;
        } else if is_over && !self.raising_alarm {
            self.raising_alarm = true;
            drop(self.handle_input(Input::ProposeIfLeader(
                self.shared.space_alarm().encode_to_vec().into(),
            )));
        }
    }

    fn apply_change(&mut self, mut change: ConfChange) {
        let id = change.id;
        let validated = self.shared.state().membership.validate(&change);
        let context = match validated {
            Ok(context) => context,
            Err(error) => {
                change.node_id = NONE;
                self.members = self.raft.apply_conf_change(&change);
                return self.shared.resolve(id, Err(error));
            }
        };
        self.members = self.raft.apply_conf_change(&change);
        let node = change.node_id;
        let addr = Endpoint::of_peer(&context.member);
        let (list, count) = {
            let members = &mut self.shared.state().membership;
            members.apply(&change, context);
            (members.list(), members.members.len())
        };
        if change.r#type() == ConfChangeType::ConfChangeRemoveNode {
            self.shared.transport.remove(node);
            if node == self.shared.id {
                self.shared.removed.set(true);
            }
        } else if let Some(addr) = addr {
            self.shared.transport.add(node, addr);
        }
        // Only the leader reports the change. At the start of a cluster there is none.
        if self.shared.is_leader() {
            match change.r#type() {
                ConfChangeType::ConfChangeAddNode | ConfChangeType::ConfChangeAddLearnerNode => {
                    tracing::info!(
                        kind = "etcd.member.added",
                        members = count,
                        "etcd has {count} members"
                    );
                }
                _ => tracing::debug!(
                    kind = "etcd.member.changed",
                    members = count,
                    "etcd's members changed"
                ),
            }
        }
        self.shared.resolve(id, Ok(Reply::Members(list)));
    }
}
