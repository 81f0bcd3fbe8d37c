//! The records in the format of etcd's database file (etcd 3.4 mvcc/revision.go, mvcc/kvstore.go),
//! for its checksum and for `etcdctl snapshot`.

use std::collections::BTreeSet;

use anatomy_proto::mvccpb::KeyValue;
use prost::Message;

use super::record::{Extent, Record};
use super::{Keys, Revision, Store, StoreError};

/// The bucket that holds the records.
pub const KEY_BUCKET: &[u8] = b"key";

/// Encodes a revision as a database key: 8 bytes, `_`, 8 bytes, and `t` for a deletion.
pub fn key(at: Revision, deleted: bool) -> Vec<u8> {
    let mut key = at.main.to_be_bytes().to_vec();
    key.push(b'_');
    key.extend_from_slice(&at.sub.to_be_bytes());
    if deleted {
        key.push(b't');
    }
    key
}

/// Decodes a database key into a revision, and whether it is a deletion.
pub fn parse_key(key: &[u8]) -> Option<(Revision, bool)> {
    let (main, rest) = key.split_first_chunk()?;
    let (sub, end) = rest.strip_prefix(b"_")?.split_first_chunk()?;
    let revision = Revision { main: i64::from_be_bytes(*main), sub: i64::from_be_bytes(*sub) };
    matches!(end, b"" | b"t").then_some((revision, !end.is_empty()))
}

/// Encodes the pair of a record. For a deletion, only the key is written.
fn value(record: &Record) -> Vec<u8> {
    if record.deleted {
        KeyValue { key: record.kv.key.clone(), ..KeyValue::default() }.encode_to_vec()
    } else {
        record.kv.encode_to_vec()
    }
}

impl Store {
    /// Returns the records of an open view after `after` as keys and values of the database, in
    /// order.
    pub fn rows(
        &self,
        view: Extent,
        after: Revision,
    ) -> impl Iterator<Item = (Revision, (Vec<u8>, Vec<u8>))> {
        let records = self.views.records(&self.records, view, after);
        records.map(|(at, record)| (at, (key(at, record.deleted), value(record))))
    }

    /// Returns the checksum over all records up to `at` (0: now) that a compaction at `at` would
    /// keep. It is the same on all members, and the same as etcd's after the same changes
    /// (`HashByRev`).
    ///
    /// # Errors
    /// [`StoreError`] if the revision is not after the last compaction, or is a future one.
    pub fn hash(&self, at: i64) -> Result<u32, StoreError> {
        if at > 0 && at <= self.compacted {
            return Err(StoreError::Compacted);
        }
        let at = self.readable(at)?;
        let everything = Keys::new(bytes::Bytes::new(), bytes::Bytes::from_static(b"\0"));
        let live: BTreeSet<Revision> = self.revisions(&everything, at).collect();
        let mut crc = crc32c::crc32c(KEY_BUCKET);
        for (revision, record) in self.records.range(..=Revision { main: at, sub: i64::MAX }) {
            let compacted = revision.main <= self.compacted;
            if compacted && !live.is_empty() && !live.contains(revision) {
                continue;
            }
            crc = crc32c::crc32c_append(crc, &key(*revision, record.deleted));
            crc = crc32c::crc32c_append(crc, &value(record));
        }
        Ok(crc)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    /// The expected values are the output of `etcdctl endpoint hashkv` from etcd 3.4.23 after the
    /// same commands.
    #[test]
    fn store_hash_equals_that_of_etcd() {
        let mut store = Store::default();
        assert_eq!(store.hash(0), Ok(1_084_519_789), "nothing stored");
        let put = |store: &mut Store, key: &'static str, value: &'static str| {
            let mut write = store.write();
            write.put(Bytes::from_static(key.as_bytes()), Bytes::from_static(value.as_bytes()), 0);
            write.finish();
        };
        put(&mut store, "a", "1");
        put(&mut store, "b", "2");
        put(&mut store, "a", "3");
        let mut write = store.write();
        write.delete_range(&Keys::single(Bytes::from_static(b"b")));
        write.finish();
        assert_eq!(store.hash(0), Ok(1_125_682_900));
        assert_eq!(store.hash(3), Ok(1_827_592_406));
        store.compact(4).unwrap();
        assert_eq!(store.hash(0), Ok(1_468_967_122));
        assert_eq!(store.hash(4), Err(StoreError::Compacted));
    }
}
