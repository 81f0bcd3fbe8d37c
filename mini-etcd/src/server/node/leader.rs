//! A change of the leader.

use tokio::time::Instant;

use super::Node;
use crate::Profile;
use crate::raft::{NONE, Role, SoftState};
use crate::server::input::Input;
use crate::server::shared::Leader;

impl Node {
    pub(super) fn lead(&mut self, soft: SoftState) {
        let before = self.shared.leader.get();
        let status = self.raft.status();
        if before.id != soft.leader || before.term != status.term {
            let elected = before.elected + u64::from(soft.leader != NONE);
            let leads = soft.role == Role::Leader;
            // Up to 3.3 every member records the time of a new leader, from 3.4 on only the leader
            // itself (etcd 3.2 etcdserver/raft.go `lt`, 3.4 etcdserver/server.go
            // `leadElectedTime`).
            let notes = leads || self.shared.config.profile < Profile::V3_4;
            let is_new = soft.leader != NONE && before.id != soft.leader;
            let since = if is_new && notes { Instant::now() } else { before.since };
            let leader = Leader { id: soft.leader, term: status.term, elected, since };
            {
                let lessor = &mut self.shared.state().lessor;
                if leads && before.id != self.shared.id {
                    lessor.promote(Instant::now(), self.shared.config.election);
                } else if !leads && before.id == self.shared.id {
                    lessor.demote();
                }
                self.shared.leases.set(lessor.is_watching());
            }
            self.shared.leader.set(leader);
            if leads && before.id != self.shared.id {
                let (term, name) = (status.term, &self.shared.config.name);
                tracing::info!(
                    kind = "etcd.leader",
                    member = %name,
                    term,
                    "{name} became leader at term {term}"
                );
            }
        }
        if soft.leader != NONE {
            for input in std::mem::take(&mut self.blocked) {
                let (Input::Propose { id, .. } | Input::Configure { id, .. }) = &input else {
                    continue;
                };
                if self.shared.is_awaited(*id) {
                    drop(self.handle_input(input));
                }
            }
        }
    }
}
