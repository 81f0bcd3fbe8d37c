//! Keeps the log and the snapshot files in proportion to the store.
//!
//! etcd counts only entries, so 10,000 large requests stay in memory and on disk whatever a
//! compaction has freed. Here bytes also make a snapshot due, and limit the entries that stay.

use anatomy_proto::raftpb::Entry;

use crate::raft::{MemStorage, Storage as _};

/// The bytes of entries, or of compacted records, that are never worth a snapshot.
const WASTE_MIN: u64 = 32 << 20;
/// The bytes of the entries that stay for slow followers.
const CATCH_UP_BYTES: usize = 16 << 20;

/// The sizes since the start of the last snapshot, in bytes.
pub(crate) struct Growth {
    /// The store in the snapshot.
    pub saved: u64,
    /// The entries after it.
    pub logged: u64,
    /// Whether the snapshot was due to [`Growth::is_wasteful`].
    pub is_reclaiming: bool,
}

impl Growth {
    /// Starts to count at a snapshot of a store of this size.
    pub fn after(saved: u64) -> Self {
        Growth { saved, logged: 0, is_reclaiming: false }
    }

    pub fn add_entry(&mut self, entry: &Entry) {
        self.logged += entry.data.len() as u64;
    }

    /// Whether a snapshot of a store of this size frees much memory or disk. The bounds grow with
    /// the store, so that the work for snapshots stays proportional to the writes.
    pub fn is_wasteful(&self, stored: u64) -> bool {
        self.logged >= WASTE_MIN.max(stored / 8) || self.saved >= stored + WASTE_MIN.max(stored)
    }
}

/// Returns the last entry to drop from memory after a snapshot at `index`, of which at most `count`
/// entries stay.
pub(super) fn last_dropped(log: &MemStorage, index: u64, count: u64) -> u64 {
    let first = (index.saturating_sub(count) + 1).max(log.first_index());
    let entries = log.entries(first.min(index + 1), index + 1, u64::MAX).unwrap_or_default();
    let mut bytes = 0;
    let too_old = entries.iter().rev().find(|entry| {
        bytes += entry.data.len();
        bytes > CATCH_UP_BYTES
    });
    too_old.map_or(first - 1, |entry| entry.index)
}
