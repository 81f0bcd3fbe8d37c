//! Tests of the log and of snapshots under crashes and damage.

mod formats;
pub(crate) mod memory;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anatomy_proto::raftpb::{ConfState, Entry, HardState, SnapshotMetadata};
use bytes::Bytes;
use harness_env::Disk;
use harness_env::disk::Open;
use proptest::prelude::*;

use memory::Memory;

use super::record::{Identity, Marker, Record};
use super::snap::{self, Draft, Head, Saved};
use super::wal::Wal;
use super::{Error, Opened, Storage, open::wal_dir, segment};
use crate::defects::Defects;

const DATA: &str = "data";

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

fn identity() -> Identity {
    Identity { member: 7, cluster: 9 }
}

fn entry(index: u64, term: u64, size: usize) -> Entry {
    Entry { index, term, data: Bytes::from(vec![index as u8 | 1; size]), ..Entry::default() }
}

fn metadata(index: u64) -> SnapshotMetadata {
    let conf_state = Some(ConfState { nodes: vec![7], learners: vec![] });
    SnapshotMetadata { index, term: 1, conf_state }
}

fn snapshot(index: u64, data: &str, base: Option<Marker>) -> Draft {
    let mut draft = Draft::new(&Head { metadata: metadata(index), base, received: false });
    draft.append(|bytes| bytes.extend_from_slice(data.as_bytes()));
    draft
}

async fn save(storage: &mut Storage, draft: Draft) {
    let written = storage.write_snapshot(draft).await.unwrap();
    storage.commit_snapshot(written).await.unwrap();
}

/// Returns the parts of the newest snapshot.
async fn parts(disk: &Memory) -> Vec<Bytes> {
    reopen(disk).await.unwrap().snapshot.unwrap().parts
}

async fn reopen(disk: &Memory) -> Result<Opened, Error> {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    Ok(Storage::open(disk, Path::new(DATA), Defects::default()).await?.expect("there is a log").1)
}

async fn created(disk: &Memory) -> Storage {
    Storage::create(Arc::new(disk.clone()), Path::new(DATA), identity()).await.unwrap()
}

fn log_file(disk: &Memory) -> PathBuf {
    let files = disk.0.lock().unwrap();
    files.keys().rfind(|path| path.extension().is_some_and(|ext| ext == "wal")).unwrap().clone()
}

#[test]
fn opening_a_directory_without_a_log_returns_none() {
    block_on(async {
        let disk: Arc<dyn Disk> = Arc::new(Memory::default());
        assert!(Storage::open(disk, Path::new(DATA), Defects::default()).await.unwrap().is_none());
    });
}

#[test]
fn entry_replaces_all_entries_from_its_index_on() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        let old: Vec<Entry> = (1..=5).map(|i| entry(i, 1, 10)).collect();
        storage.wal.save(None, &old, true).await.unwrap();
        let state = HardState { term: 2, vote: 3, commit: 2 };
        storage.wal.save(Some(&state), &[entry(3, 2, 4)], true).await.unwrap();
        let opened = reopen(&disk).await.unwrap();
        assert_eq!(opened.entries, [old[0].clone(), old[1].clone(), entry(3, 2, 4)]);
        assert_eq!((opened.state, opened.identity), (state, identity()));
    });
}

#[test]
fn entries_covered_by_a_snapshot_are_not_replayed() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        let entries: Vec<Entry> = (1..=5).map(|i| entry(i, 1, 10)).collect();
        storage.wal.save(None, &entries, true).await.unwrap();
        save(&mut storage, snapshot(3, "state", None)).await;
        let opened = reopen(&disk).await.unwrap();
        let saved = Saved { metadata: metadata(3), parts: vec!["state".into()] };
        assert_eq!(opened.snapshot, Some(saved));
        assert_eq!(opened.entries, entries[3..]);
    });
}

#[test]
fn snapshot_without_marker_is_ignored() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        let entries: Vec<Entry> = (1..=5).map(|i| entry(i, 1, 10)).collect();
        storage.wal.save(None, &entries, true).await.unwrap();
        let _not_committed = storage.write_snapshot(snapshot(3, "state", None)).await.unwrap();
        let opened = reopen(&disk).await.unwrap();
        assert_eq!((opened.snapshot, opened.entries), (None, entries));
    });
}

#[test]
fn incomplete_snapshot_is_removed_and_foreign_files_stay() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        let dir = Path::new(DATA).join("member").join("snap");
        for name in ["next.tmp", "1-5.snap"] {
            disk.open(&dir.join(name), Open::Truncate).await.unwrap();
        }
        save(&mut storage, snapshot(3, "whole", None)).await;
        disk.open(&dir.join("next.tmp"), Open::Truncate).await.unwrap();
        assert_eq!(parts(&disk).await, ["whole"]);
        let left = disk.list(&dir).await.unwrap();
        assert_eq!(left, ["0000000000000001-0000000000000003.snap", "1-5.snap"].map(PathBuf::from));
    });
}

fn snapshot_files(disk: &Memory) -> Vec<String> {
    let files = disk.0.lock().unwrap();
    let names = files.keys().map(|path| path.file_name().unwrap().to_str().unwrap().to_owned());
    names.filter(|name| name.ends_with(".snap")).collect()
}

#[test]
fn snapshot_is_read_from_a_full_file_and_its_increments() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        let entries: Vec<Entry> = (1..=10).map(|i| entry(i, 1, 10)).collect();
        storage.wal.save(None, &entries, true).await.unwrap();
        save(&mut storage, snapshot(3, "whole", None)).await;
        for (index, data) in [(5, "and more"), (8, "and more still")] {
            let file = snapshot(index, data, storage.base());
            save(&mut storage, file).await;
        }
        assert_eq!(parts(&disk).await, ["whole", "and more", "and more still"]);
        // A restart continues the chain of files.
        let again: Arc<dyn Disk> = Arc::new(disk.clone());
        let opened = Storage::open(again, Path::new(DATA), Defects::default()).await.unwrap();
        let mut storage = opened.unwrap().0;
        assert_eq!(storage.base(), Some(Marker { index: 8, term: 1 }));
        // Without its marker, a full snapshot replaces nothing.
        let written = storage.write_snapshot(snapshot(9, "whole again", None)).await.unwrap();
        assert_eq!(parts(&disk).await.len(), 3);
        storage.commit_snapshot(written).await.unwrap();
        assert_eq!(parts(&disk).await, ["whole again"]);
        // Obsolete files are removed when the next one is written.
        assert_eq!(snapshot_files(&disk).len(), 4);
        let _not_committed =
            storage.write_snapshot(snapshot(10, "x", storage.base())).await.unwrap();
        assert_eq!(snapshot_files(&disk), [9, 10].map(|i| format!("{:016x}-{i:016x}.snap", 1)));
    });
}

#[test]
fn snapshot_has_at_most_a_hundred_files() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        for index in 1..=100 {
            let base = storage.base();
            assert_eq!(base.is_none(), index == 1);
            save(&mut storage, snapshot(index, "x", base)).await;
        }
        assert_eq!(storage.base(), None, "a whole one is due");
    });
}

#[test]
fn snapshot_with_invalid_base_is_reported_with_its_path() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        save(&mut storage, snapshot(3, "whole", None)).await;
        let itself = Some(Marker { index: 5, term: 1 });
        save(&mut storage, snapshot(5, "added", itself)).await;
        let Err(Error::Damaged { path, what, .. }) = reopen(&disk).await else {
            panic!("it opens")
        };
        assert!(path.ends_with("0000000000000001-0000000000000005.snap"), "{path:?}");
        assert_eq!(what, "expected a base that is older");
        // A missing base, and a file under another one's name.
        save(&mut storage, snapshot(6, "added", Some(Marker { index: 2, term: 1 }))).await;
        let Err(Error::Io { path, .. }) = reopen(&disk).await else { panic!("it opens") };
        assert!(path.ends_with("0000000000000001-0000000000000002.snap"), "{path:?}");
        save(&mut storage, snapshot(7, "whole", None)).await;
        let dir = Path::new(DATA).join("member").join("snap");
        let file = |index: u64| dir.join(format!("{:016x}-{index:016x}.snap", 1));
        disk.rename(&file(7), &file(6)).await.unwrap();
        let six = Marker { index: 6, term: 1 };
        let Err(Error::Damaged { what, .. }) = snap::load(&disk, &dir, &six).await else {
            panic!("it is read")
        };
        assert_eq!(what, "expected a snapshot of the index and term in its name");
    });
}

/// Writes a log of several files and a snapshot that needs all its entries.
async fn member_with_snapshot(disk: &Memory) {
    let dir = wal_dir(Path::new(DATA));
    let mut wal =
        Wal::create(Arc::new(disk.clone()), &dir, identity(), vec![], 1000).await.unwrap();
    for i in 1..=20 {
        wal.save(None, &[entry(i, 1, 100)], true).await.unwrap();
    }
    drop(wal);
    let open = Storage::open(Arc::new(disk.clone()), Path::new(DATA), Defects::default());
    let mut storage = open.await.unwrap().unwrap().0;
    save(&mut storage, snapshot(20, "state", None)).await;
}

#[test]
fn directory_with_a_missing_short_emptied_or_foreign_file_is_refused_unchanged() {
    block_on(async {
        let whole = Memory::default();
        member_with_snapshot(&whole).await;
        let files: Vec<PathBuf> = whole.0.lock().unwrap().keys().cloned().collect();
        assert!(files.len() > 3 && files[0].ends_with("0000000000000001-0000000000000014.snap"));
        for (i, changed) in files.iter().enumerate() {
            for change in ["missing", "short", "emptied", "foreign"] {
                let disk = Memory(Arc::new(Mutex::new(whole.0.lock().unwrap().clone())), false);
                match change {
                    "missing" => disk.remove(changed).await.unwrap(),
                    "short" => disk.with(changed, |file| file.truncate(file.len() / 2)),
                    "emptied" => disk.with(changed, Vec::clear),
                    _ => disk.with(changed, |file| *file = b"another program's file".to_vec()),
                }
                let before = disk.0.lock().unwrap().clone();
                if (i, change) == (1, "missing") {
                    let opened = reopen(&disk).await.unwrap();
                    assert!(opened.snapshot.is_some(), "the snapshot replaces the oldest log file");
                    continue;
                }
                let error = reopen(&disk).await.unwrap_err().to_string();
                assert!(error.contains("data/member"), "{change} {changed:?}: {error}");
                assert_eq!(*disk.0.lock().unwrap(), before, "{change} {changed:?}");
            }
        }
        whole.0.lock().unwrap().retain(|path, _| *path == files[0]);
        let error = reopen(&whole).await.unwrap_err().to_string();
        assert!(error.contains("a member whose log is missing"), "{error}");
    });
}

#[test]
fn newer_snapshot_from_another_member_without_marker_is_ignored() {
    block_on(async {
        let disk = Memory::default();
        let storage = created(&disk).await;
        let mut draft = Draft::new(&Head { metadata: metadata(9), base: None, received: true });
        draft.append(|bytes| bytes.extend_from_slice(b"state"));
        let _not_committed = storage.write_snapshot(draft).await.unwrap();
        assert_eq!(reopen(&disk).await.unwrap().snapshot, None);
    });
}

#[test]
fn log_is_split_into_files_and_old_ones_are_removed() {
    block_on(async {
        let disk = Memory::default();
        let dir = wal_dir(Path::new(DATA));
        let mut wal =
            Wal::create(Arc::new(disk.clone()), &dir, identity(), vec![], 1000).await.unwrap();
        for i in 1..=40 {
            wal.save(None, &[entry(i, 1, 100)], true).await.unwrap();
        }
        let contents = segment::read_all(&disk, &dir, Defects::default()).await.unwrap();
        assert!(contents.names.len() > 3, "{:?}", contents.names);
        wal.release(20).await.unwrap();
        let left = segment::read_all(&disk, &dir, Defects::default()).await.unwrap();
        assert!(left.names.len() < contents.names.len());
        assert!(left.names[0].first <= 21, "entries from 20 on are still there");
    });
}

#[test]
fn reserved_space_is_only_in_the_last_file_and_reads_as_empty() {
    block_on(async {
        let disk = Memory(Arc::default(), true);
        let dir = wal_dir(Path::new(DATA));
        let mut wal =
            Wal::create(Arc::new(disk.clone()), &dir, identity(), vec![], 1000).await.unwrap();
        for i in 1..=20 {
            wal.save(None, &[entry(i, 1, 100)], true).await.unwrap();
        }
        let read = async || segment::read_all(&disk, &dir, Defects::default()).await.unwrap();
        let contents = read().await;
        assert!(contents.names.len() > 1 && contents.torn);
        assert!(disk.with(&log_file(&disk), |file| file.len()) > 1 << 20);
        let disk_too = Arc::new(disk.clone());
        let mut wal = Wal::resume(disk_too, &dir, &contents, identity(), 1000).await.unwrap();
        wal.save(None, &[entry(21, 1, 100)], true).await.unwrap();
        let after = read().await.records;
        assert_eq!(after[..contents.records.len()], contents.records);
        assert_eq!(after[contents.records.len()..], [Record::Entry(entry(21, 1, 100))]);
    });
}

#[test]
fn commit_index_alone_is_written_with_the_next_entry() {
    block_on(async {
        let disk = Memory::default();
        let mut storage = created(&disk).await;
        let state = |commit| HardState { term: 1, vote: 7, commit };
        storage.wal.save(Some(&state(0)), &[entry(1, 1, 10)], true).await.unwrap();
        storage.wal.save(Some(&state(1)), &[], false).await.unwrap();
        assert_eq!(reopen(&disk).await.unwrap().state, state(0));
        storage.wal.save(None, &[entry(2, 1, 10)], true).await.unwrap();
        let opened = reopen(&disk).await.unwrap();
        assert_eq!((opened.state, opened.entries.len()), (state(1), 2));
    });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// Zeros before the last write cannot be a torn end, whatever they cover.
    #[test]
    fn hole_before_the_last_write_is_reported_with_its_offset(
        saves in prop::collection::vec((1usize..4, 0usize..700), 1..12),
        (from, to) in any::<(prop::sample::Index, prop::sample::Index)>(),
    ) {
        block_on(async {
            let disk = Memory::default();
            let mut storage = created(&disk).await;
            let mut next = 1;
            let path = log_file(&disk);
            let mut last_write = 0;
            for (count, size) in saves {
                last_write = disk.with(&path, |file| file.len());
                let batch: Vec<Entry> =
                    (next..next + count as u64).map(|i| entry(i, 1, size)).collect();
                storage.wal.save(None, &batch, true).await.unwrap();
                next += count as u64;
            }
            let hole = from.index(last_write);
            let hole = hole..hole + 1 + to.index(last_write - hole);
            let is_changed = disk.with(&path, |file| {
                let is_changed = file[hole.clone()].iter().any(|byte| *byte != 0);
                file[hole.clone()].fill(0);
                is_changed
            });
            match reopen(&disk).await {
                Err(Error::Damaged { path: found, offset, .. }) => {
                    prop_assert_eq!(found, path);
                    prop_assert!(offset <= hole.end as u64);
                }
                other => prop_assert!(!is_changed, "{:?}", other),
            }
            Ok(())
        })?;
    }

    /// Entries that were synced before the crash survive, whichever sectors of the last write are
    /// lost.
    #[test]
    fn crash_loses_no_synced_entry(
        saves in prop::collection::vec((1usize..4, 0usize..700), 1..12),
        lost in 0usize..3000,
        sectors in any::<Option<u8>>(),
    ) {
        block_on(async {
            let disk = Memory::default();
            let mut storage = created(&disk).await;
            let (mut all, mut durable, mut durable_len) = (Vec::new(), 0, 0);
            for (i, (count, size)) in saves.iter().enumerate() {
                let next = all.len() as u64 + 1;
                let batch: Vec<Entry> =
                    (next..next + *count as u64).map(|i| entry(i, 1, *size)).collect();
                storage.wal.save(None, &batch, true).await.unwrap();
                all.extend(batch);
                if i + 1 < saves.len() {
                    durable = all.len();
                    durable_len = disk.with(&log_file(&disk), |file| file.len());
                }
            }
            // The last save is not durable: truncate it, or replace sectors by zeros.
            if durable > 0 {
                disk.with(&log_file(&disk), |file| match sectors {
                    None => file.truncate(durable_len.max(file.len().saturating_sub(lost))),
                    Some(sectors) => {
                        for (i, byte) in file.iter_mut().enumerate().skip(durable_len) {
                            let is_lost = sectors >> (i / 512 % 8) & 1 == 1;
                            *byte = if is_lost { 0 } else { *byte };
                        }
                    }
                });
            }
            let entries = reopen(&disk).await.unwrap().entries;
            prop_assert!(entries.len() >= durable);
            prop_assert_eq!(&entries[..], &all[..entries.len()]);
            Ok(())
        })?;
    }

    /// Arbitrary file contents are read or rejected.
    #[test]
    fn opening_files_with_random_bytes_does_not_panic(
        log in prop::collection::vec(any::<u8>(), 0..400),
        snap in prop::collection::vec(any::<u8>(), 0..200),
        after in any::<bool>(),
    ) {
        block_on(async {
            let disk = Memory::default();
            let mut storage = created(&disk).await;
            save(&mut storage, snapshot(3, "state", None)).await;
            let path = log_file(&disk);
            disk.with(&path, |file| {
                if !after {
                    file.clear();
                }
                file.extend(&log);
            });
            drop(Storage::open(Arc::new(disk.clone()), Path::new(DATA), Defects::default()).await);
            let file = disk.0.lock().unwrap().keys().find(|p| p.extension().unwrap() == "snap").unwrap().clone();
            disk.with(&file, |bytes| *bytes = snap);
            drop(Storage::open(Arc::new(disk.clone()), Path::new(DATA), Defects::default()).await);
        });
    }

    /// A flipped bit is reported with its position, and never read as another record.
    #[test]
    fn flipped_bit_is_reported_as_damage_with_its_offset(
        sizes in prop::collection::vec(0usize..300, 1..10),
        place in any::<prop::sample::Index>(),
        bit in 0u8..8,
    ) {
        block_on(async {
            let disk = Memory::default();
            let mut storage = created(&disk).await;
            for (i, size) in sizes.iter().enumerate() {
                storage.wal.save(None, &[entry(i as u64 + 1, 1, *size)], true).await.unwrap();
            }
            let path = log_file(&disk);
            let at = disk.with(&path, |file| {
                let at = place.index(file.len());
                file[at] ^= 1 << bit;
                at
            });
            match reopen(&disk).await {
                Err(Error::Damaged { path: found, offset, .. }) => {
                    prop_assert_eq!(found, path);
                    prop_assert!(offset <= at as u64);
                }
                other => prop_assert!(false, "{:?}", other),
            }
            Ok(())
        })?;
    }
}

/// A crash can lose the pages of the record that ends a file, after the next file has its name.
#[test]
fn lost_last_record_of_an_older_log_file_is_not_damage() {
    block_on(async {
        let disk = Memory::default();
        member_with_snapshot(&disk).await;
        let first = wal_dir(Path::new(DATA)).join(segment::Name { number: 0, first: 0 }.file());
        disk.with(&first, |file| {
            let end = file.len() - super::record::CONTINUED_BYTES;
            file[end..].fill(0);
        });
        assert!(reopen(&disk).await.unwrap().snapshot.is_some());
    });
}
