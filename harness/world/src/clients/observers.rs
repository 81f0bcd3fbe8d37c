//! Observes the members, for the Raft checker and to know the leader.

use std::sync::Arc;

use mini_etcd::server::observer::{Observation, Observer};

use super::client_history::ClientHistory;
use crate::record::leaders::{Leaders, MemberObserver};
use harness_checkers::raft;

/// The observations of all members. Clones share them.
#[derive(Clone, Default)]
pub struct MemberObservers {
    /// The Raft checker.
    pub raft: raft::Listener,
    /// The leaders.
    pub leaders: Leaders,
}

impl MemberObservers {
    /// An observer for the member on a machine.
    pub fn on(&self, machine: &str) -> Arc<dyn Observer> {
        let (leaders, raft) = (self.leaders.clone(), Some(self.raft.clone()));
        Arc::new(MemberObserver { machine: machine.to_owned(), leaders, raft })
    }

    /// As [`MemberObservers::on`], and notes in `history` when the Raft checker finds each violation.
    pub(crate) fn timed(&self, machine: &str, history: ClientHistory) -> Arc<dyn Observer> {
        Arc::new(Timed { inner: self.on(machine), raft: self.raft.clone(), history })
    }
}

struct Timed {
    inner: Arc<dyn Observer>,
    raft: raft::Listener,
    history: ClientHistory,
}

impl Observer for Timed {
    fn observe(&self, member: u64, what: Observation<'_>) {
        self.inner.observe(member, what);
        for violation in self.raft.violations() {
            let times = &mut self.history.data().violation_times;
            if times.iter().all(|(known, _)| *known != violation) {
                times.push((violation, self.history.elapsed()));
            }
        }
    }
}
