//! The store in snapshots: as a whole, or the records added since an earlier image.
//!
//! Records are only added until a compaction removes some. Without a compaction in between, an
//! image and the records after it are therefore the image of the present store.

use std::ops::Bound;

use anatomy_proto::mvccpb::KeyValue;

use super::record::Record;
use super::{Revision, Store};

/// Revisions and versions grow by one, so no store reaches this value.
const UNREACHABLE: i64 = 1 << 62;

/// A store in a snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StoreImage {
    /// The revision of the last change.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// The revision of the last compaction; 0 before the first one, and -1 for revision 0.
    #[prost(int64, tag = "2")]
    pub compacted: i64,
    /// The records in the order of their revisions.
    #[prost(message, repeated, tag = "3")]
    pub records: Vec<RecordImage>,
}

/// A record in a snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RecordImage {
    /// The number of the change within its transaction.
    #[prost(int64, tag = "1")]
    pub sub: i64,
    /// Whether it is a deletion.
    #[prost(bool, tag = "2")]
    pub deleted: bool,
    /// The pair.
    #[prost(message, required, tag = "3")]
    pub kv: KeyValue,
}

impl RecordImage {
    /// Returns the revision of the record.
    pub fn revision(&self) -> Revision {
        Revision { main: self.kv.mod_revision, sub: self.sub }
    }
}

impl StoreImage {
    /// Appends the records that were added since this image.
    pub fn extend(&mut self, later: StoreImage) {
        self.records.extend(later.records);
        (self.revision, self.compacted) = (later.revision, later.compacted);
    }

    /// Checks that it is the image of a store.
    pub(crate) fn check(&self) -> Result<(), Inconsistent> {
        let mut last = Revision { main: 1, sub: 0 };
        if !(1..UNREACHABLE).contains(&self.revision) || self.compacted > self.revision {
            return Err(Inconsistent { after: last.main });
        }
        for record in &self.records {
            let (at, kv) = (record.revision(), &record.kv);
            let is_put = (1..UNREACHABLE).contains(&kv.version) && kv.create_revision <= at.main;
            if at <= last || at.main > self.revision || at.sub < 0 || !(record.deleted || is_put) {
                return Err(Inconsistent { after: last.main });
            }
            last = at;
        }
        Ok(())
    }
}

/// An image that decodes, but is not the image of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("after revision {after}: expected a change of a later one, up to the store's")]
pub struct Inconsistent {
    /// The last consistent revision.
    pub after: i64,
}

impl Store {
    /// Returns the image without its records.
    pub fn image(&self) -> StoreImage {
        let compacted = if self.compacted == 0 { -1 } else { self.compacted.max(0) };
        StoreImage { revision: self.current, compacted, records: Vec::new() }
    }

    /// Returns the records after `after`, up to and including the transaction `until`, in order.
    pub fn records(&self, after: Revision, until: i64) -> impl Iterator<Item = RecordImage> {
        let until = Revision { main: until, sub: i64::MAX };
        let between = self.records.range((Bound::Excluded(after), Bound::Included(until)));
        between.map(|(at, record)| RecordImage {
            sub: at.sub,
            deleted: record.deleted,
            kv: record.kv.clone(),
        })
    }

    /// Restores a store from its image.
    ///
    /// # Errors
    /// [`Inconsistent`] if the image is not that of a store.
    pub(crate) fn from_image(image: StoreImage) -> Result<Self, Inconsistent> {
        image.check()?;
        let mut store = Store { current: image.revision, ..Store::default() };
        if image.compacted != 0 {
            store.compacted = image.compacted.max(0);
        }
        for record in image.records {
            let at = record.revision();
            let RecordImage { deleted, kv, .. } = record;
            let key = store.index.entry(kv.key.clone()).or_default();
            match (deleted, key.exists()) {
                (false, true) => key.put(at),
                (false, false) => key.restore(kv.create_revision, kv.version, at),
                (true, true) => key.delete(at),
                (true, false) => key.restore_deleted(at),
            }
            let record = Record { kv, deleted };
            store.bytes += record.size();
            store.records.insert(at, record);
        }
        Ok(store)
    }
}
