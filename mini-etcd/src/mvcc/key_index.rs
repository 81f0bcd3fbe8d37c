//! The revisions of one key.
//!
//! The revisions are grouped in generations: each begins with the put that creates the key and ends
//! with its deletion. Versions count within a generation. Compaction drops revisions that are no
//! longer readable.

use std::collections::BTreeSet;

use super::Revision;
use crate::defects::{Defect, Defects};

/// The revisions of one key, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyIndex {
    generations: Vec<Generation>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Generation {
    /// The main revision of the first put, which compaction may have dropped from `revisions`.
    created: i64,
    /// The number of changes in this generation, including compacted ones.
    changes: i64,
    revisions: Vec<Revision>,
    deleted: bool,
}

/// The state of a key at a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The revision of the last change.
    pub modified: Revision,
    /// The main revision of the put that created the key.
    pub created: i64,
    /// The number of puts since then, from 1.
    pub version: i64,
}

impl KeyIndex {
    /// Records a put.
    pub fn put(&mut self, at: Revision) {
        match self.generations.last_mut() {
            Some(last) if !last.deleted => {
                last.changes += 1;
                last.revisions.push(at);
            }
            _ => self.restore(at.main, 1, at),
        }
    }

    /// Restores a put whose generation began before the oldest kept revision.
    pub fn restore(&mut self, created: i64, version: i64, at: Revision) {
        let generation =
            Generation { created, changes: version, revisions: vec![at], deleted: false };
        // Most keys never get a second generation, and `push` would make room for four.
        self.generations.reserve_exact(usize::from(self.generations.is_empty()));
        self.generations.push(generation);
    }

    /// Restores a deletion without the revisions before it.
    pub fn restore_deleted(&mut self, at: Revision) {
        let generation = Generation { created: 0, changes: 1, revisions: vec![at], deleted: true };
        self.generations.push(generation);
    }

    /// Records a deletion. The key must exist.
    pub fn delete(&mut self, at: Revision) {
        let last = self.generations.last_mut().expect("a deleted key existed");
        assert!(!last.deleted, "a deleted key existed");
        last.changes += 1;
        last.revisions.push(at);
        last.deleted = true;
    }

    /// Whether the key exists now.
    pub fn exists(&self) -> bool {
        self.generations.last().is_some_and(|last| !last.deleted)
    }

    /// Returns the state of the key after the changes of `main`.
    pub fn get(&self, main: i64) -> Option<Found> {
        let generation = match self.generations.last()? {
            last if last.revisions[0].main <= main => last,
            _ => {
                let begun = self.generations.partition_point(|it| it.revisions[0].main <= main);
                self.generations[..begun].last()?
            }
        };
        let upto = match generation.revisions.last() {
            // Most reads are of the current revision, and the key of a leader lock has thousands.
            Some(last) if last.main <= main => generation.revisions.len(),
            _ => generation.revisions.partition_point(|r| r.main <= main),
        };
        if generation.deleted && upto == generation.revisions.len() {
            return None;
        }
        Some(Found {
            modified: generation.revisions[upto - 1],
            created: generation.created,
            version: generation.changes - (generation.revisions.len() - upto) as i64,
        })
    }

    /// Returns the changes of the main revisions `from..=to`, in order.
    pub(super) fn between(&self, from: i64, to: i64) -> impl Iterator<Item = Revision> {
        let is_older = move |at: &Revision| at.main < from;
        let over = self.generations.partition_point(|it| it.revisions.last().is_some_and(is_older));
        let later = self.generations[over..].iter().map(|generation| &generation.revisions);
        let changes = later.flat_map(move |all| &all[all.partition_point(is_older)..]);
        changes.copied().take_while(move |at| at.main <= to)
    }

    /// Drops revisions that are readable only below `main`, and adds the remaining ones up to
    /// `main` to `keep`. Returns whether no revision remains.
    ///
    /// All changes of `main` itself stay, for a watch that starts there (etcd-io/etcd#19179: a
    /// deletion was lost).
    pub fn compact(&mut self, main: i64, defects: Defects, keep: &mut BTreeSet<Revision>) -> bool {
        self.generations.retain_mut(|generation| {
            let upto = generation.revisions.partition_point(|r| r.main <= main);
            if upto == 0 {
                return true;
            }
            let gone = generation.deleted && upto == generation.revisions.len();
            let at_main = generation.revisions.partition_point(|r| r.main < main);
            let gone = gone || defects.has(Defect::CompactionDropsLive);
            let first = if gone { at_main } else { at_main.min(upto - 1) };
            generation.revisions.drain(..first);
            generation.revisions.shrink_to(2 * generation.revisions.len());
            keep.extend(generation.revisions.iter().take_while(|r| r.main <= main));
            !generation.revisions.is_empty()
        });
        self.generations.shrink_to(2 * self.generations.len());
        self.generations.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(main: i64) -> Revision {
        Revision { main, sub: 0 }
    }

    #[test]
    fn versions_count_within_a_generation() {
        let mut key = KeyIndex::default();
        key.put(at(2));
        key.put(at(4));
        key.delete(at(5));
        key.put(at(7));
        assert_eq!(key.get(1), None);
        assert_eq!(key.get(3), Some(Found { modified: at(2), created: 2, version: 1 }));
        assert_eq!(key.get(4), Some(Found { modified: at(4), created: 2, version: 2 }));
        assert_eq!(key.get(6), None);
        assert_eq!(key.get(9), Some(Found { modified: at(7), created: 7, version: 1 }));
    }

    #[test]
    fn compaction_keeps_revisions_readable_at_or_after_it() {
        let mut key = KeyIndex::default();
        key.put(at(2));
        key.put(at(4));
        key.put(at(6));
        let before = [key.get(5), key.get(6)];
        let (mut keep, none) = (BTreeSet::new(), Defects::default());
        assert!(!key.compact(5, none, &mut keep));
        assert_eq!(keep, BTreeSet::from([at(4)]));
        assert_eq!([key.get(5), key.get(6)], before);
    }

    #[test]
    fn compaction_removes_keys_deleted_before_it() {
        let mut key = KeyIndex::default();
        key.put(at(2));
        key.delete(at(3));
        let (mut keep, none) = (BTreeSet::new(), Defects::default());
        assert!(!key.clone().compact(3, none, &mut keep), "a watch from 3 still sees the deletion");
        keep.clear();
        assert!(key.compact(4, none, &mut keep));
        assert!(keep.is_empty());
    }
}
