//! Tests of older and newer formats. `tests/it/releases` has those with the files of real releases.

use super::*;
use crate::storage::open::snap_dir;
use crate::storage::record::{self, END};
use crate::storage::segment::Name;
use crate::storage::{format, format1};

fn state(commit: u64) -> Record {
    Record::State(HardState { term: 2, vote: 7, commit })
}

/// Returns the records of a member that wrote each entry with the commit index of the previous one.
fn writes(indices: std::ops::RangeInclusive<u64>) -> Vec<Record> {
    indices.flat_map(|i| [state(i - 1), Record::Entry(entry(i, 2, 300))]).collect()
}

/// Writes a log file of format 1 and returns its path.
fn old_file(disk: &Memory, name: Name, records: &[Record]) -> PathBuf {
    let (mut bytes, mut chain) = (Vec::new(), name.number as u32);
    for record in [Record::Identity(identity())].iter().chain(records) {
        chain = format1::encode(record, chain, &mut bytes);
    }
    let path = wal_dir(Path::new(DATA)).join(name.file());
    disk.0.lock().unwrap().insert(path.clone(), bytes);
    path
}

const FIRST: Name = Name { number: 0, first: 0 };

async fn opened(disk: &Memory) -> Storage {
    let open = Storage::open(Arc::new(disk.clone()), Path::new(DATA), Defects::default());
    open.await.unwrap().unwrap().0
}

/// Returns the error for a directory, and checks that no file has changed.
async fn refusal(disk: &Memory) -> Error {
    let before = disk.0.lock().unwrap().clone();
    let error = reopen(disk).await.unwrap_err();
    assert!(*disk.0.lock().unwrap() == before, "{error}");
    error
}

#[tokio::test]
async fn log_of_format_1_continues_in_a_new_file_until_a_snapshot_replaces_it() {
    let disk = Memory::default();
    old_file(&disk, FIRST, &writes(1..=4));
    let last = old_file(&disk, Name { number: 1, first: 5 }, &writes(5..=9));
    disk.with(&last, |file| file.truncate(file.len() - 100));
    let mut storage = opened(&disk).await;
    storage.wal.save(None, &[entry(9, 3, 1), entry(10, 3, 1)], true).await.unwrap();
    let expected = (1..=8).map(|i| entry(i, 2, 300)).chain([entry(9, 3, 1), entry(10, 3, 1)]);
    let found = reopen(&disk).await.unwrap();
    assert_eq!((found.entries, Record::State(found.state)), (expected.collect(), state(8)));

    let newest = log_file(&disk);
    let bytes = disk.0.lock().unwrap().remove(&newest).unwrap();
    assert_eq!(record::version(&bytes, 2), Some(format::LOG));
    assert!(refusal(&disk).await.to_string().contains("file number 2 is missing"));
    disk.0.lock().unwrap().insert(newest.clone(), bytes);

    save(&mut storage, snapshot(9, "state", None)).await;
    storage.wal.release(9).await.unwrap();
    assert_eq!(disk.list(newest.parent().unwrap()).await.unwrap().len(), 1);
    assert_eq!(reopen(&disk).await.unwrap().entries, [entry(10, 3, 1)]);
}

#[tokio::test]
async fn flipped_bit_in_format_1_is_damage() {
    let disk = Memory::default();
    let path = old_file(&disk, FIRST, &writes(1..=2));
    for at in 0..disk.with(&path, |file| file.len()) {
        disk.with(&path, |file| file[at] ^= 1 << (at % 8));
        std::assert_matches!(refusal(&disk).await, Error::Damaged { .. }, "byte {at}");
        disk.with(&path, |file| file[at] ^= 1 << (at % 8));
    }
}

#[tokio::test]
async fn hole_in_format_1_is_a_torn_end_only_within_one_write() {
    let one_write = (1..=9).map(|i| Record::Entry(entry(i, 2, 300))).chain([state(0)]).collect();
    for (records, is_torn) in [(writes(1..=9), false), (one_write, true)] {
        let disk = Memory::default();
        let path = old_file(&disk, FIRST, &records);
        disk.with(&path, |file| file[512..1024].fill(0));
        match is_torn {
            true => assert_eq!(reopen(&disk).await.unwrap().entries, [entry(1, 2, 300)]),
            false => assert!(refusal(&disk).await.to_string().contains("was written after it")),
        }
    }
}

#[tokio::test]
async fn unmarked_snapshot_of_format_1_is_dropped_only_if_a_leader_can_have_sent_it() {
    for (nodes, is_received) in [(vec![7], false), (vec![7, 8, 9], true)] {
        let disk = Memory::default();
        old_file(&disk, FIRST, &writes(1..=2));
        let conf_state = Some(ConfState { nodes, learners: vec![] });
        let metadata = SnapshotMetadata { conf_state, ..metadata(9) };
        let draft = Draft::new(&Head { metadata, base: None, received: false });
        snap::save(&disk, &snap_dir(Path::new(DATA)), draft).await.unwrap();
        if is_received {
            opened(&disk).await.wal.save(None, &[entry(3, 2, 1)], true).await.unwrap();
            assert_eq!(reopen(&disk).await.unwrap().entries.len(), 3);
        } else {
            assert!(refusal(&disk).await.to_string().contains("needed entry 9"));
        }
    }
}

#[tokio::test]
async fn log_or_snapshot_of_a_newer_release_is_refused_unchanged() {
    let body = [&[1], &format::stamp(&identity(), format::LOG + 1)[..], &[END]].concat();
    let lengths = [(body.len() as u32).to_le_bytes(), [0; 4]].concat();
    let checksums = [record::crc(0, &[&lengths]), record::crc(0, &[&lengths, &body])];
    let log = [&lengths[..], checksums.map(u32::to_le_bytes).as_flattened(), &body[..]].concat();

    let head = format::stamp(&(), format::SNAPSHOT + 1);
    let rest = [&(head.len() as u32).to_le_bytes()[..], &head[..]].concat();
    let snapshot_file = [&crc32fast::hash(&rest).to_le_bytes()[..], &rest[..]].concat();

    let (wal, snaps) = (wal_dir(Path::new(DATA)), snap_dir(Path::new(DATA)));
    let named = |index| snaps.join(snap::file_name(&Marker { index, term: 1 }));
    let files =
        [(wal.join(FIRST.file()), &log), (named(3), &snapshot_file), (named(4), &snapshot_file)];
    for (path, start) in files {
        let disk = Memory::default();
        save(&mut created(&disk).await, snapshot(3, "state", None)).await;
        disk.open(&snaps.join("next.tmp"), Open::Truncate).await.unwrap();
        disk.0.lock().unwrap().insert(path.clone(), start.clone());
        let error = refusal(&disk).await.to_string();
        let expected = format!("{} was written by a newer release of mini-etcd", path.display());
        assert!(error.starts_with(&expected), "{error}");
    }
}
