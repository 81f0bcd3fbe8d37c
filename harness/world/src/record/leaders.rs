//! Records the leader of etcd and its writes, for faults and downtimes. Recording does not change the run.

use std::sync::Arc;

use harness_checkers::raft;
use harness_env::Lock;
use mini_etcd::raft::Role;
use mini_etcd::server::observer::{Observation, Observer};
use tokio::time::Instant;

/// The latest leader and the latest write. Clones share them.
#[derive(Clone, Default)]
pub struct Leaders(Arc<Lock<State>>);

#[derive(Default)]
struct State {
    latest: Option<Leader>,
    /// The highest revision, and when a member first applied it.
    written: Option<(i64, Instant)>,
}

/// The leader with the highest term so far.
#[derive(Clone)]
pub(crate) struct Leader {
    pub machine: String,
    pub term: u64,
    /// When it last acted as the leader; none if it has stepped down or was restarted.
    pub seen: Option<Instant>,
    /// Whether we see no heartbeats of it: it is the only voter, or a real program.
    pub is_alone: bool,
}

impl Leaders {
    /// The machine of the leader with the highest term so far.
    pub fn leader(&self) -> Option<String> {
        self.latest().map(|leader| leader.machine)
    }

    pub(crate) fn latest(&self) -> Option<Leader> {
        self.0.lock().latest.clone()
    }

    /// When the store last changed.
    pub(crate) fn last_write(&self) -> Option<Instant> {
        self.0.lock().written.map(|(_, at)| at)
    }

    /// Records an observation of the member on a machine.
    pub fn record(&self, machine: &str, what: &Observation<'_>) {
        match what {
            Observation::Advanced(status) if status.role == Role::Leader => {
                let (term, seen) = (status.term, Some(Instant::now()));
                let is_alone = status.voters.len() == 1;
                match &mut self.0.lock().latest {
                    Some(leader) if leader.term > term => {}
                    Some(leader) if leader.term == term => {
                        (leader.seen, leader.is_alone) = (seen, is_alone);
                    }
                    old => {
                        *old = Some(Leader { machine: machine.to_owned(), term, seen, is_alone })
                    }
                }
            }
            Observation::Advanced(_) | Observation::Started { .. } => {
                if let Some(leader) = &mut self.0.lock().latest
                    && leader.machine == machine
                {
                    leader.seen = None;
                }
            }
            Observation::Applied { revision, entry, .. } => {
                let written = &mut self.0.lock().written;
                if written.is_none_or(|(known, _)| known < *revision) {
                    *written = Some((*revision, Instant::now()));
                    super::telemetry::stored(*revision, &entry.data);
                }
            }
            _ => {}
        }
    }

    /// Records that a real member has become the leader, or something else.
    pub(crate) fn record_role(&self, machine: &str, term: u64, is_leader: bool) {
        let (machine, seen) = (machine.to_owned(), Some(Instant::now()));
        match &mut self.0.lock().latest {
            Some(leader) if !is_leader && leader.machine == machine => leader.seen = None,
            Some(leader) if leader.term > term => {}
            old if is_leader => *old = Some(Leader { machine, term, seen, is_alone: true }),
            _ => {}
        }
    }

    /// An observer for the member on a machine.
    pub fn on(&self, machine: &str) -> Arc<dyn Observer> {
        Arc::new(MemberObserver { machine: machine.to_owned(), leaders: self.clone(), raft: None })
    }
}

/// Passes the observations of a member to the record, and to the checker of Raft.
pub(crate) struct MemberObserver {
    pub machine: String,
    pub leaders: Leaders,
    pub raft: Option<raft::Listener>,
}

impl Observer for MemberObserver {
    fn observe(&self, member: u64, what: Observation<'_>) {
        self.leaders.record(&self.machine, &what);
        self.raft.as_ref().inspect(|raft| raft.observe(member, what));
    }
}
