//! The size of a member's database file.
//!
//! etcd's file never shrinks by itself: compaction frees pages, and only `Defragment` returns them.
//! The store here is in memory, so the file size is the maximum size of the records since the last
//! defragmentation or start.

use std::sync::atomic::{AtomicU64, Ordering};

/// The page size of bbolt.
const PAGE: u64 = 4096;
/// The bytes in use that etcd 3.4 reports for an empty store: its buckets and their roots.
const EMPTY: u64 = 4 * PAGE;

/// The estimated size of the database file.
#[derive(Default)]
pub(crate) struct Database {
    largest: AtomicU64,
}

/// Returns the bytes in use in the file for this size of all records.
fn in_use(records: u64) -> u64 {
    EMPTY + records.next_multiple_of(PAGE)
}

impl Database {
    /// Grows the file for this size of all records.
    pub fn grow(&self, records: u64) {
        self.largest.fetch_max(in_use(records), Ordering::Relaxed);
    }

    /// Shrinks the file to the bytes in use.
    pub fn defragment(&self, records: u64) {
        self.largest.store(in_use(records), Ordering::Relaxed);
    }

    /// Returns the size of the file and the bytes in use.
    pub fn size(&self, records: u64) -> (u64, u64) {
        self.grow(records);
        (self.largest.load(Ordering::Relaxed) + PAGE, in_use(records))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_database_has_the_size_of_an_empty_etcd_database() {
        assert_eq!(Database::default().size(0), (20_480, 16_384));
    }

    #[test]
    fn database_size_shrinks_only_by_defragmentation() {
        let database = Database::default();
        database.grow(100_000);
        let (full, _) = database.size(100_000);
        assert_eq!(database.size(10), (full, EMPTY + PAGE));
        database.defragment(10);
        assert_eq!(database.size(10), (EMPTY + 2 * PAGE, EMPTY + PAGE));
    }
}
