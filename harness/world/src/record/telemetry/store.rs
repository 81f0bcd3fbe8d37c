//! The writes that etcd has committed.
//!
//! Simulated members report their log entries. A real etcd's log is not readable during a run, so
//! the simulated apiservers report the writes that they see.

use std::collections::BTreeMap;

use anatomy_proto::etcdserverpb::request_op::Request;
use anatomy_proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestOp, TxnRequest};
use bytes::Bytes;
use prost::Message;

use super::with;
use crate::record::states::objects::is_recorded;

#[derive(Default)]
pub(crate) struct Store {
    /// The log entries that changed a recorded object, with their times.
    pub entries: Vec<(f64, Bytes)>,
    /// The commit time of each revision.
    pub commits: BTreeMap<i64, f64>,
    /// The latest revision of each key that an apiserver has reported.
    reported: BTreeMap<Vec<u8>, i64>,
}

impl Store {
    fn add_entry(&mut self, at: f64, revision: i64, entry: &[u8]) {
        self.commits.entry(revision).or_insert(at);
        if is_recorded(entry) {
            // The entry can be a part of a much larger buffer.
            self.entries.push((at, Bytes::copy_from_slice(entry)));
        }
    }

    fn add_write(&mut self, at: f64, revision: i64, key: &[u8], value: &[u8]) {
        if self.reported.get(key).is_some_and(|known| *known >= revision) {
            return;
        }
        self.reported.insert(key.to_vec(), revision);
        let [key, value] = [key, value].map(Bytes::copy_from_slice);
        let put = Request::RequestPut(PutRequest { key, value, ..Default::default() });
        let success = vec![RequestOp { request: Some(put) }];
        let txn = Some(TxnRequest { success, ..Default::default() });
        let entry = InternalRaftRequest { txn, ..Default::default() };
        self.add_entry(at, revision, &entry.encode_to_vec());
    }
}

/// Records a log entry that has changed the store.
pub(crate) fn stored(revision: i64, entry: &[u8]) {
    with(|record| {
        let at = record.now();
        record.store.add_entry(at, revision, entry);
    });
}

/// Records a write that an apiserver has seen. A deletion has an empty value.
pub(crate) fn write_seen(revision: i64, key: &[u8], value: &[u8]) {
    with(|record| {
        let at = record.now();
        record.store.add_write(at, revision, key, value);
    });
}

#[test]
fn repeated_and_outdated_writes_are_dropped() {
    let mut store = Store::default();
    for (at, revision, key) in [
        (1.0, 7, "/registry/pods/shop/a"),
        (2.0, 7, "/registry/pods/shop/a"),
        (3.0, 5, "/registry/pods/shop/a"),
        (4.0, 6, "/registry/pods/shop/b"),
        (5.0, 8, "/registry/configmaps/shop/c"),
    ] {
        store.add_write(at, revision, key.as_bytes(), b"{}");
    }
    assert_eq!(Vec::from_iter(store.entries.iter().map(|it| it.0)), [1.0, 4.0]);
    assert_eq!(Vec::from_iter(store.commits), [(6, 4.0), (7, 1.0), (8, 5.0)]);
}
