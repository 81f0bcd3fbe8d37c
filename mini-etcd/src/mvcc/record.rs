//! A change in the store, and the range of revisions that a store holds.

use anatomy_proto::mvccpb::KeyValue;

/// One change.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Record {
    /// The pair; for a deletion, only its key and `mod_revision`.
    pub kv: KeyValue,
    pub deleted: bool,
}

impl Record {
    /// Returns the approximate size of the record in etcd's database file, in bytes.
    pub fn size(&self) -> u64 {
        pair_bytes(&self.kv)
    }
}

/// Returns the approximate size of a pair in etcd's database file.
pub(crate) fn pair_bytes(kv: &KeyValue) -> u64 {
    (kv.key.len() + kv.value.len() + 64) as u64
}

/// The range of revisions in a store. Later ones are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Extent {
    /// The revision of the last change.
    pub revision: i64,
    /// The revision of the last compaction.
    pub compacted: i64,
}

impl Extent {
    /// Whether the store only added records between `self` and `now`.
    pub fn only_grew_until(self, now: Extent) -> bool {
        self.compacted == now.compacted
    }
}
