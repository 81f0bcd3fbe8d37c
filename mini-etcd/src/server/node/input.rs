//! Passes the inputs of the loop to Raft.

use super::Node;
use crate::defects::Defect;
use crate::raft::{self, NONE, Role};
use crate::server::input::Input;

impl Node {
    pub(super) fn handle_input(&mut self, input: Input) -> Result<(), raft::Error> {
        let result = match input {
            Input::Message(message) => self.raft.step(message),
            Input::Propose { .. } | Input::Configure { .. }
                if self.shared.leader.get().id == NONE =>
            {
                // Without a leader, requests that have timed out must not accumulate.
                while let Some(Input::Propose { id, .. } | Input::Configure { id, .. }) =
                    self.blocked.front()
                    && !self.shared.is_awaited(*id)
                {
                    self.blocked.pop_front();
                }
                self.blocked.push_back(input);
                Ok(())
            }
            Input::Propose { data, .. } | Input::ProposeIfLeader(data) => self.raft.propose(data),
            Input::ProposeInTerm { term, data } if self.may_decide(term) => self.raft.propose(data),
            Input::ProposeInTerm { .. } => Ok(()),
            Input::Configure { change, .. } => self.raft.propose_conf_change(&change),
            Input::ReadIndex(context) => {
                self.raft.read_index(context);
                Ok(())
            }
            Input::Transfer(to) => {
                self.raft.transfer_leader(to);
                Ok(())
            }
            Input::Unreachable(id) => {
                self.raft.report_unreachable(id);
                Ok(())
            }
            Input::SnapshotSent { to, ok } => {
                self.raft.report_snapshot(to, ok);
                Ok(())
            }
            Input::Removed => {
                self.shared.removed.set(true);
                Ok(())
            }
            Input::LearnerProgress { id, reply } => {
                let status = self.raft.status();
                let matched = |id: u64| Some(status.progress.get(&id)?.matched);
                let _ = reply.send(matched(id).zip(matched(self.shared.id)));
                Ok(())
            }
        };
        // Raft drops inputs that it cannot use; their callers run into a timeout.
        if let Err(error) = &result {
            tracing::debug!(kind = "etcd.raft.dropped", %error, "Raft dropped an input");
        }
        result
    }

    /// Whether this member still leads in `term`.
    fn may_decide(&self, term: u64) -> bool {
        let (status, defects) = (self.raft.status(), self.shared.config.defects);
        (status.role == Role::Leader && status.term == term)
            || defects.has(Defect::FormerLeaderDecides)
            || defects.has(Defect::LeaseExpiredByFollower)
    }
}
