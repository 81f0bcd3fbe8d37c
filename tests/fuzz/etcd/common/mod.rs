//! The bodies of the fuzz targets of mini-etcd. `mini-etcd/tests/it/fuzzed.rs` runs them on their
//! seeds, to which every find is added.
#![allow(dead_code, reason = "each target uses one body")]

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use anatomy_proto::raftpb::{Entry, SnapshotMetadata};
use bytes::Bytes;
use harness_env::Disk;
use harness_env::disk::Open;
use harness_env::local::LocalNet;
use mini_etcd::defects::Defects;
use mini_etcd::mvcc::Keys;
use mini_etcd::server::membership::Membership;
use mini_etcd::server::state::State;
use mini_etcd::server::{apply, entry};
use mini_etcd::storage::open::{snap_dir, wal_dir};
use mini_etcd::storage::record::{Identity, Marker};
use mini_etcd::storage::snap::{self, Draft, Head};
use mini_etcd::storage::{Error, Opened, Storage, bolt_reader, etcd_wal};
use prost::Message;
use tokio::time::Instant;

const DATA: &str = "data";

fn with_disk<F: Future>(body: impl FnOnce(Arc<dyn Disk>) -> F) -> F::Output {
    let disk = LocalNet::default().env("etcd", [127, 0, 0, 1].into(), None).disk();
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(body(disk))
}

async fn write(disk: &dyn Disk, path: &Path, bytes: &[u8]) {
    disk.open(path, Open::Truncate).await.unwrap().write_at(0, bytes).await.unwrap();
}

async fn open(disk: &Arc<dyn Disk>) -> Result<(Storage, Opened), Error> {
    let opened = Storage::open(disk.clone(), Path::new(DATA), Defects::default()).await?;
    Ok(opened.expect("a log file is never taken for absent data"))
}

fn empty_state() -> State {
    State::new(Membership::default(), Duration::from_secs(1))
}

/// Returns a log file with right checksums, for headers of 12 or of 16 bytes.
fn with_checksums(file: &[u8], header: usize) -> Vec<u8> {
    let crc = |start: u32, a: &[u8], b: &[u8]| {
        crc32fast::hash(&[&start.to_le_bytes()[..], a, b].concat())
    };
    let (mut file, mut at, mut chain) = (file.to_vec(), 0, 0);
    while let Some(length) = file[at..].first_chunk().map(|word| u32::from_le_bytes(*word) as usize)
        && let Some(body) = file.get(at + header..at + header + length).filter(|_| length > 0)
    {
        let lengths = &file[at..at + header - 8];
        let first = crc(if header == 12 { chain } else { at as u32 }, lengths, &[]);
        chain = crc(chain, lengths, body);
        let checksums = [first, chain].map(u32::to_le_bytes);
        file[at + header - 8..at + header].copy_from_slice(checksums.as_flattened());
        at += header + length;
    }
    file
}

/// A log file is refused unchanged, or opens and can be continued. Returns whether it opened.
pub fn log(data: &[u8]) -> bool {
    drop(etcd_wal::read(data));
    let check = |file: Vec<u8>| {
        with_disk(|disk| async move {
            let path = wal_dir(Path::new(DATA)).join("0000000000000000-0000000000000000.wal");
            write(&*disk, &path, &file).await;
            let Ok((mut storage, mut opened)) = open(&disk).await else {
                let left = disk.open(&path, Open::Existing).await.unwrap();
                assert_eq!(left.read_at(0, file.len() + 1).await.unwrap(), file);
                return false;
            };
            let entry = Entry { index: opened.entries.len() as u64 + 1, ..Entry::default() };
            storage.wal.save(None, std::slice::from_ref(&entry), true).await.unwrap();
            opened.entries.push(entry);
            drop(storage);
            let again = open(&disk).await.unwrap().1;
            assert_eq!((again.state, again.entries), (opened.state, opened.entries));
            true
        })
    };
    [data.to_vec(), with_checksums(data, 12), with_checksums(data, 16)].map(check).contains(&true)
}

/// A snapshot file is refused, or gives a state that a member can use and store again. Returns
/// whether it gave one. The input is also read as a backup.
pub fn snapshot(data: &[u8]) -> bool {
    drop(bolt_reader::Database::open(data).map(|database| database.bucket(b"key")));
    let Some((_, rest)) = data.split_first_chunk::<4>() else { return false };
    let head = rest.split_first_chunk().and_then(|(length, rest)| {
        Head::decode(rest.get(..u32::from_le_bytes(*length) as usize)?).ok()
    });
    let SnapshotMetadata { index, term, .. } = head.unwrap_or_default().metadata;
    let loaded = with_disk(|disk| async move {
        let (dir, marker) = (snap_dir(Path::new(DATA)), Marker { index, term });
        let file = [&crc32fast::hash(rest).to_le_bytes()[..], rest].concat();
        write(&*disk, &dir.join(snap::file_name(&marker)), &file).await;
        snap::load(&*disk, &dir, &marker).await
    });
    let mut state = empty_state();
    if !loaded.is_ok_and(|(saved, _)| state.restore(&saved.parts).is_ok()) {
        return false;
    }
    state.lessor.promote(Instant::now(), Duration::from_secs(1));
    let mut changes = state.store.write();
    changes.put("key1".into(), Bytes::new(), 0);
    changes.delete_range(&Keys::new("key2".into(), "\0".into()));
    let revision = changes.finish();
    state.store.compact(revision).unwrap();
    let mut again = empty_state();
    again.restore(&[state.encode().into()]).unwrap();
    assert_eq!(again.store.hash(0), state.store.hash(0));
    true
}

/// Logs and applies requests, each with its length as prefix. After an empty one the member writes
/// a snapshot. A restart must give the same state. Returns the revision.
pub fn requests(mut data: &[u8]) -> i64 {
    with_disk(|disk| async move {
        let created = Storage::create(disk.clone(), Path::new(DATA), Identity::default());
        let (mut storage, mut state, now) = (created.await.unwrap(), empty_state(), Instant::now());
        let (mut index, mut saved) = (0, state.store.extent());
        while let Some(request) = next_request(&mut data) {
            let Ok(data) = entry::encode(&request, 1 << 20) else { continue };
            index += 1;
            let entry = Entry { index, term: 1, data, ..Entry::default() };
            storage.wal.save(None, std::slice::from_ref(&entry), true).await.unwrap();
            drop(apply::apply(&mut state, request, now));
            if entry.data.is_empty() {
                let base = storage.base().filter(|_| saved.only_grew_until(state.store.extent()));
                let after = base.as_ref().map_or(0, |_| saved.revision);
                let metadata = SnapshotMetadata { index, term: 1, conf_state: None };
                let mut draft = Draft::new(&Head { metadata, base, received: false });
                let mut rest = draft.append(|bytes| state.begin(after, bytes));
                while !draft.append(|bytes| state.encode_more(&mut rest, 100, bytes)) {}
                let written = storage.write_snapshot(draft).await.unwrap();
                storage.commit_snapshot(written).await.unwrap();
                saved = state.store.extent();
            }
        }
        drop(storage);
        let (opened, mut again) = (open(&disk).await.unwrap().1, empty_state());
        opened.snapshot.inspect(|saved| again.restore(&saved.parts).unwrap());
        for entry in opened.entries {
            drop(apply::apply(&mut again, Message::decode(entry.data).unwrap(), now));
        }
        assert_eq!(again.encode(), state.encode());
        assert_eq!(again.store.bytes(), state.store.bytes());
        let all = Keys::new(Bytes::new(), "\0".into());
        for at in [0, state.store.compacted()] {
            assert_eq!(again.store.range(&all, at, 0), state.store.range(&all, at, 0));
        }
        for id in state.lessor.ids() {
            assert_eq!(again.lessor.revoke(id), state.lessor.revoke(id));
        }
        state.store.revision()
    })
}

/// Decodes a transaction on its own, as the gRPC service does, which allows one more level.
fn next_request(data: &mut &[u8]) -> Option<InternalRaftRequest> {
    let length = prost::decode_length_delimiter(&mut *data).ok()?;
    let message = data.split_off(..length)?;
    let mut request = InternalRaftRequest::decode(message).ok().or_else(|| {
        let txn = Some(Message::decode(message).ok()?);
        Some(InternalRaftRequest { txn, ..InternalRaftRequest::default() })
    })?;
    // The lease service replaces the id 0.
    request.lease_grant.take_if(|grant| grant.id == 0);
    Some(request)
}
