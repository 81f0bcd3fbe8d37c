//! A leader's view of one member's log.
//!
//! A leader starts by probing: it sends one append per heartbeat until the member reports where the
//! logs agree. Then it replicates: it sends entries ahead of their acknowledgement, within the
//! inflight window. A member too far behind gets a snapshot, and nothing else until the snapshot
//! has arrived or failed.

use super::inflights::Inflights;

/// How a leader sends to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgressState {
    /// At most one append per heartbeat: the last common entry is not known.
    Probe,
    /// Appends are sent ahead of their acknowledgement.
    Replicate,
    /// A snapshot is under way; nothing else is sent.
    Snapshot,
}

/// The state of one member's log, as known to the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The highest index known to be saved by the member.
    pub matched: u64,
    /// The next index to send.
    pub next: u64,
    /// The way to send entries.
    pub state: ProgressState,
    /// A probe is under way: the leader waits for its response or for the next heartbeat.
    pub paused: bool,
    /// The index of the snapshot under way, while in [`ProgressState::Snapshot`].
    pub pending_snapshot: u64,
    /// Whether the member has sent a message since the last quorum check.
    pub recent_active: bool,
    inflights: Inflights,
}

impl Progress {
    pub(super) fn new(next: u64, max_inflight: usize) -> Self {
        Self {
            matched: 0,
            next,
            state: ProgressState::Probe,
            paused: false,
            pending_snapshot: 0,
            recent_active: false,
            inflights: Inflights::new(max_inflight),
        }
    }

    /// Whether the leader must not send anything at the moment.
    pub fn is_paused(&self) -> bool {
        match self.state {
            ProgressState::Probe => self.paused,
            ProgressState::Replicate => self.inflights.full(),
            ProgressState::Snapshot => true,
        }
    }

    pub(super) fn reset(&mut self, next: u64) {
        self.enter(ProgressState::Probe);
        (self.matched, self.next, self.recent_active) = (0, next, false);
    }

    fn enter(&mut self, state: ProgressState) {
        self.state = state;
        self.paused = false;
        self.pending_snapshot = 0;
        self.inflights.clear();
    }

    /// Probes again; after a snapshot, from the entry that follows it.
    pub(super) fn become_probe(&mut self) {
        let behind_snapshot = self.pending_snapshot + 1;
        self.enter(ProgressState::Probe);
        self.next = behind_snapshot.max(self.matched + 1);
    }

    pub(super) fn become_replicate(&mut self) {
        self.enter(ProgressState::Replicate);
        self.next = self.matched + 1;
    }

    pub(super) fn become_snapshot(&mut self, index: u64) {
        self.enter(ProgressState::Snapshot);
        self.pending_snapshot = index;
    }

    /// Records that an append up to `last` was sent.
    pub(super) fn sent(&mut self, last: u64) {
        match self.state {
            ProgressState::Replicate => {
                self.next = last + 1;
                self.inflights.add(last);
            }
            ProgressState::Probe => self.paused = true,
            ProgressState::Snapshot => unreachable!("a member that awaits a snapshot is paused"),
        }
    }

    /// Records that the member has everything up to `index`. Returns false if that was known.
    pub(super) fn maybe_update(&mut self, index: u64) -> bool {
        let news = index > self.matched;
        if news {
            self.matched = index;
            self.paused = false;
        }
        self.next = self.next.max(index + 1);
        news
    }

    pub(super) fn free_inflights_to(&mut self, index: u64) {
        self.inflights.free_to(index);
    }

    /// Handles the rejection of the append after `rejected`; the logs may agree up to `hint`.
    /// Returns false if the rejection is outdated.
    pub(super) fn maybe_decrease(&mut self, rejected: u64, hint: u64) -> bool {
        if self.state == ProgressState::Replicate {
            if rejected <= self.matched {
                return false;
            }
            self.next = self.matched + 1;
            return true;
        }
        if self.next != rejected + 1 {
            return false;
        }
        self.next = rejected.min(hint + 1).max(1);
        self.paused = false;
        true
    }

    /// Handles the response to a heartbeat: probing goes on, and a full window gets room for one
    /// message.
    pub(super) fn heartbeat_answered(&mut self) {
        self.recent_active = true;
        self.paused = false;
        if self.state == ProgressState::Replicate && self.inflights.full() {
            self.inflights.free_first();
        }
    }

    /// Whether the member has acknowledged the index of its snapshot.
    pub(super) fn snapshot_caught_up(&self) -> bool {
        self.state == ProgressState::Snapshot && self.matched >= self.pending_snapshot
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_pauses_until_it_is_answered() {
        let mut progress = Progress::new(5, 4);
        progress.sent(9);
        assert!(progress.is_paused());
        assert_eq!(progress.next, 5);
        progress.heartbeat_answered();
        assert!(!progress.is_paused());
    }

    #[test]
    fn replication_pauses_when_the_window_is_full() {
        let mut progress = Progress::new(5, 2);
        progress.become_replicate();
        progress.sent(6);
        progress.sent(8);
        assert_eq!((progress.next, progress.is_paused()), (9, true));
        progress.heartbeat_answered();
        assert_eq!(progress.inflights.len(), 1);
    }

    #[test]
    fn rejection_of_a_matched_index_is_ignored() {
        let mut progress = Progress::new(5, 2);
        progress.maybe_update(6);
        progress.become_replicate();
        assert!(!progress.maybe_decrease(6, 3));
        assert!(progress.maybe_decrease(8, 3));
        assert_eq!(progress.next, 7);
    }

    #[test]
    fn rejected_probe_resumes_at_the_hint_but_not_below_entry_one() {
        let mut progress = Progress::new(9, 2);
        assert!(!progress.maybe_decrease(3, 1));
        assert!(progress.maybe_decrease(8, 4));
        assert_eq!(progress.next, 5);
        assert!(progress.maybe_decrease(4, 0));
        assert_eq!(progress.next, 1);
        assert!(progress.maybe_decrease(0, 0));
        assert_eq!(progress.next, 1);
    }

    #[test]
    fn probe_resumes_after_the_snapshot_index() {
        let mut progress = Progress::new(3, 2);
        progress.become_snapshot(20);
        assert!(progress.is_paused());
        progress.become_probe();
        assert_eq!(progress.next, 21);
    }
}
