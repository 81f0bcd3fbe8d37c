//! Views of all records at one revision, for backups.
//!
//! Records never change, so a view copies none. Those that a compaction removes are kept until no
//! open view contains them, as bbolt keeps the pages of its read transactions. So the memory depends
//! on the changes since the oldest view, not on the number of views.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::Revision;
use super::record::{Extent, Record};

/// The open views of a store.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Views {
    /// The number of open views by their extent, the oldest first.
    open: BTreeMap<Extent, usize>,
    /// The records that compactions removed, with the revision of the compaction.
    removed: BTreeMap<Revision, (i64, Record)>,
}

impl Views {
    /// Keeps a record that the compaction at `by` removes, if an open view contains it.
    pub fn keep(&mut self, by: i64, at: Revision, record: &Record) {
        if self.open.last_key_value().is_some_and(|(newest, _)| at.main <= newest.revision) {
            self.removed.insert(at, (by, record.clone()));
        }
    }

    /// Opens a view of the current records.
    pub fn open(&mut self, view: Extent) {
        *self.open.entry(view).or_default() += 1;
    }

    /// Closes a view.
    pub fn close(&mut self, view: Extent) {
        let Views { open, removed } = self;
        if let Some(count) = open.get_mut(&view) {
            *count -= 1;
            if *count == 0 {
                open.remove(&view);
            }
        }
        match open.first_key_value() {
            Some((oldest, _)) => removed.retain(|_, (by, _)| *by > oldest.compacted),
            None => removed.clear(),
        }
    }

    /// Whether a view is open.
    pub fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// Returns the records of an open view after `after`, in order.
    pub fn records<'a>(
        &'a self,
        present: &'a BTreeMap<Revision, Record>,
        view: Extent,
        after: Revision,
    ) -> impl Iterator<Item = (Revision, &'a Record)> {
        let last = Revision { main: view.revision, sub: i64::MAX };
        let range = (Bound::Excluded(after), Bound::Included(last));
        let mut present = present.range(range).map(|(at, record)| (*at, record)).peekable();
        let removed = self.removed.range(range);
        let mut removed = removed
            .filter(move |(_, (by, _))| *by > view.compacted)
            .map(|(at, (_, record))| (*at, record))
            .peekable();
        std::iter::from_fn(move || match (present.peek(), removed.peek()) {
            (Some((a, _)), Some((b, _))) if b < a => removed.next(),
            (None, _) => removed.next(),
            _ => present.next(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::{Keys, Store};
    use bytes::Bytes;
    use proptest::prelude::*;

    fn all(store: &Store, view: Extent) -> Vec<(Revision, Record)> {
        let records = store.views.records(&store.records, view, Revision { main: 0, sub: 0 });
        records.map(|(at, record)| (at, record.clone())).collect()
    }

    #[derive(Clone, Debug)]
    enum Action {
        Put(u8),
        Delete(u8),
        Compact(u8),
        Open,
        Close(u8),
    }

    fn action() -> impl Strategy<Value = Action> {
        prop_oneof![
            4 => (0u8..4).prop_map(Action::Put),
            1 => (0u8..4).prop_map(Action::Delete),
            2 => any::<u8>().prop_map(Action::Compact),
            2 => Just(Action::Open),
            2 => any::<u8>().prop_map(Action::Close),
        ]
    }

    proptest! {
        #[test]
        fn open_views_never_change_and_closed_ones_keep_nothing(
            actions in prop::collection::vec(action(), 0..60),
        ) {
            let mut store = Store::default();
            let mut open: Vec<(Extent, Vec<(Revision, Record)>)> = Vec::new();
            for action in actions {
                match action {
                    Action::Put(key) => {
                        let mut write = store.write();
                        write.put(Bytes::from(vec![key]), Bytes::new(), 0);
                        write.finish();
                    }
                    Action::Delete(key) => {
                        let mut write = store.write();
                        write.delete_range(&Keys::single(Bytes::from(vec![key])));
                        write.finish();
                    }
                    Action::Compact(at) => drop(store.compact(i64::from(at) % 40)),
                    Action::Open => {
                        let view = store.open_view();
                        let now = store.records.iter().map(|(at, record)| (*at, record.clone()));
                        open.push((view, now.collect()));
                    }
                    Action::Close(which) => {
                        if !open.is_empty() {
                            let (view, _) = open.swap_remove(usize::from(which) % open.len());
                            store.close_view(view);
                        }
                    }
                }
                for (view, before) in &open {
                    prop_assert_eq!(&all(&store, *view), before);
                }
            }
            open.iter().for_each(|(view, _)| store.close_view(*view));
            prop_assert_eq!(store.views, Views::default());
        }
    }
}
