//! Observes the members, for the Raft checker and to know the leader.

use std::sync::Arc;

use mini_etcd::server::observer::{Observation, Observer};

use crate::record::leaders::Leaders;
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
        Arc::new(MemberObserver { machine: machine.to_owned(), observers: self.clone() })
    }
}

struct MemberObserver {
    machine: String,
    observers: MemberObservers,
}

impl Observer for MemberObserver {
    fn observe(&self, member: u64, what: Observation<'_>) {
        self.observers.leaders.record(&self.machine, &what);
        self.observers.raft.observe(member, what);
    }
}
