//! The records by revision, and the key index.

use std::collections::{BTreeMap, BTreeSet};

use anatomy_proto::mvccpb::KeyValue;
use bytes::Bytes;

use super::key_index::KeyIndex;
use super::record::{Extent, Record};
use super::view::Views;
use super::{Keys, Revision};
use crate::defects::Defects;

/// The store of one member.
#[derive(Clone, Debug, PartialEq)]
pub struct Store {
    pub(super) index: BTreeMap<Bytes, KeyIndex>,
    pub(super) records: BTreeMap<Revision, Record>,
    pub(super) current: i64,
    pub(super) compacted: i64,
    pub(super) bytes: u64,
    pub(super) views: Views,
    pub(super) defects: Defects,
}

/// Why a revision is not readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The revision was compacted.
    #[error("mvcc: required revision has been compacted")]
    Compacted,
    /// The revision does not exist yet.
    #[error("mvcc: required revision is a future revision")]
    Future,
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    /// The pairs in key order, up to the requested limit.
    pub kvs: Vec<KeyValue>,
    /// The number of pairs without the limit.
    pub count: usize,
}

impl Default for Store {
    fn default() -> Self {
        Store {
            index: BTreeMap::new(),
            records: BTreeMap::new(),
            current: 1,
            compacted: -1,
            bytes: 0,
            views: Views::default(),
            defects: Defects::default(),
        }
    }
}

impl Store {
    /// Enables defects, to test the checkers.
    pub fn plant(&mut self, defects: Defects) {
        self.defects = defects;
    }

    /// Returns the revision of the last change.
    pub fn revision(&self) -> i64 {
        self.current
    }

    /// Returns the revision of the last compaction; -1 before the first one.
    pub fn compacted(&self) -> i64 {
        self.compacted
    }

    /// Returns the number of keys, including deleted keys that are not compacted.
    pub fn keys(&self) -> usize {
        self.index.len()
    }

    /// Returns the approximate size of all records in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of records: one for each kept change of a key.
    pub(crate) fn record_count(&self) -> u64 {
        self.records.len() as u64
    }

    /// Returns the range of revisions.
    pub fn extent(&self) -> Extent {
        Extent { revision: self.current, compacted: self.compacted }
    }

    /// Opens a view of the current records.
    pub(crate) fn open_view(&mut self) -> Extent {
        let view = self.extent();
        self.views.open(view);
        view
    }

    /// Closes a view.
    pub(crate) fn close_view(&mut self, view: Extent) {
        self.views.close(view);
    }

    /// Whether a view is open.
    pub(crate) fn has_views(&self) -> bool {
        self.views.has_open()
    }

    /// Returns the revision that `at` stands for (0: the current one).
    ///
    /// # Errors
    /// [`StoreError`] if it is not readable.
    pub fn readable(&self, at: i64) -> Result<i64, StoreError> {
        match at {
            _ if at > self.current => Err(StoreError::Future),
            _ if at <= 0 => Ok(self.current),
            _ if at < self.compacted => Err(StoreError::Compacted),
            _ => Ok(at),
        }
    }

    /// Reads `keys` at revision `at` (0: the current one), up to `limit` pairs (0: all).
    ///
    /// # Errors
    /// [`StoreError`] if the revision is not readable.
    pub fn range(&self, keys: &Keys, at: i64, limit: usize) -> Result<Found, StoreError> {
        let at = self.readable(at)?;
        Ok(self.read(keys, at, limit))
    }

    /// Does the same as [`Store::range`] for a revision that is readable.
    pub(super) fn read(&self, keys: &Keys, at: i64, limit: usize) -> Found {
        let mut found = Found { kvs: Vec::new(), count: 0 };
        for revision in self.revisions(keys, at) {
            found.count += 1;
            if limit == 0 || found.kvs.len() < limit {
                found.kvs.push(self.records[&revision].kv.clone());
            }
        }
        found
    }

    /// Returns the last change of each key that existed at `at`, in key order.
    pub(super) fn revisions(&self, keys: &Keys, at: i64) -> impl Iterator<Item = Revision> {
        let entries = keys.bounds().into_iter().flat_map(|bounds| self.index.range(bounds));
        entries.filter_map(move |(_, index)| Some(index.get(at)?.modified))
    }

    /// Returns the number of keys at `at` (0: now).
    ///
    /// # Errors
    /// [`StoreError`] if the revision is not readable.
    pub fn count(&self, keys: &Keys, at: i64) -> Result<usize, StoreError> {
        let at = self.readable(at)?;
        Ok(self.revisions(keys, at).count())
    }

    /// Removes the history before `at`. The revisions from `at` on stay readable.
    ///
    /// # Errors
    /// [`StoreError`] if `at` is compacted already or is a future revision.
    pub fn compact(&mut self, at: i64) -> Result<(), StoreError> {
        if at <= self.compacted {
            return Err(StoreError::Compacted);
        }
        if at > self.current {
            return Err(StoreError::Future);
        }
        // The previous compaction has left nothing to remove of the keys that have not changed since.
        let first = Revision { main: self.compacted, sub: 0 };
        let changes = self.records.range(first..=Revision { main: at, sub: i64::MAX });
        let keys: BTreeSet<Bytes> = changes.map(|(_, record)| record.kv.key.clone()).collect();
        self.compacted = at;
        for key in keys {
            let index = self.index.get_mut(&key).expect("each record is in the index");
            let (before, mut keep) = (Vec::from_iter(index.between(0, at)), BTreeSet::new());
            if index.compact(at, self.defects, &mut keep) {
                self.index.remove(&key);
            }
            for revision in before.into_iter().filter(|revision| !keep.contains(revision)) {
                let record = self.records.remove(&revision).expect("each change has a record");
                self.bytes -= record.size();
                self.views.keep(at, revision, &record);
            }
        }
        Ok(())
    }
}
