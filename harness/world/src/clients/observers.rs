//! Observes the members, for the Raft checker and to know the leader.

use std::sync::Arc;

use mini_etcd::server::observer::Observer;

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
}
