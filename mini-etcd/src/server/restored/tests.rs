//! Tests of the backups of all releases.

use std::sync::Arc;

use harness_env::Disk;
use harness_env::disk::Open;

use super::*;
use crate::Profile;
use crate::storage::tests::memory::Memory;
use crate::storage::{self, bolt};

macro_rules! fixture {
    ($name:literal) => {
        &include_bytes!(concat!("../../../tests/fixtures/", $name))[..]
    };
}

/// Returns the whole database file of a member that has applied its first log entry.
fn database(state: &State) -> Vec<u8> {
    let rows = state.store.rows(state.store.extent(), crate::mvcc::Revision { main: 0, sub: 0 });
    let mut buckets = state.buckets(1);
    buckets.insert(KEY_BUCKET, bolt::Contents::Rows(rows.map(|(_, row)| row).collect()));
    bolt::frame(bolt::FIRST, buckets).join()
}

fn config() -> Config {
    let addr = ([127, 0, 0, 1], 2379).into();
    Config::new("default", addr, addr, Profile::V3_4)
}

#[test]
fn backups_of_former_releases_and_of_this_one_restore_whole() {
    for (backup, format, answer) in [
        (fixture!("761d643/backup.db"), None, fixture!("761d643/hash.json")),
        (fixture!("c2033d1/backup.db"), None, fixture!("c2033d1/hash.json")),
        (fixture!("1ebddd0d/backup.db"), Some(1), fixture!("1ebddd0d/hash.json")),
        (fixture!("4fa67815/backup.db"), Some(1), fixture!("4fa67815/hash.json")),
        (fixture!("5541c591/backup.db"), Some(1), fixture!("5541c591/hash.json")),
        (fixture!("d660433d/backup.db"), Some(1), fixture!("d660433d/hash.json")),
        (fixture!("0be81dd9/backup.db"), Some(1), fixture!("0be81dd9/hash.json")),
        (fixture!("f07761f2/backup.db"), Some(1), fixture!("f07761f2/hash.json")),
        (fixture!("bcf7ca48/backup.db"), Some(1), fixture!("bcf7ca48/hash.json")),
        (fixture!("2bf18f98/backup.db"), Some(1), fixture!("2bf18f98/hash.json")),
    ] {
        let answer: serde_json::Value = serde_json::from_slice(answer).unwrap();
        let again = database(&restore(backup, Membership::default(), &config()).unwrap());
        assert_eq!((format_of(backup), format_of(&again)), (format, Some(format::BACKUP)));
        for file in [backup, &again[..]] {
            let mut state = restore(file, Membership::default(), &config()).unwrap();
            assert_eq!(answer[0]["HashKV"]["hash"], state.store.hash(0).unwrap());
            assert_eq!(answer[0]["HashKV"]["header"]["revision"], state.store.revision());
            assert_eq!((state.store.compacted(), state.is_full()), (6, true));
            let lease = state.lessor.ids()[0];
            assert_eq!(state.lessor.revoke(lease).unwrap(), ["leased1", "leased2"]);
        }
    }
}

#[tokio::test]
async fn backup_of_a_newer_release_is_refused_unchanged() {
    let (disk, config) = (Memory::default(), config());
    let version = (format::BACKUP + 1).to_be_bytes().to_vec();
    let backup = bolt::file(vec![(&b"meta"[..], vec![(FORMAT_KEY.to_vec(), version)])]);
    let log = wal_dir(&config.data_dir).join(Name { number: 0, first: 0 }.file());
    let database = snap_dir(&config.data_dir).join("db");
    for (path, bytes) in [(log, fixture!("restored.wal")), (database, &backup[..])] {
        disk.open(&path, Open::Truncate).await.unwrap().write_at(0, bytes).await.unwrap();
    }
    let before = disk.0.lock().unwrap().clone();
    let directory = Directory::lock(Arc::new(disk.clone()), &config.data_dir).await.unwrap();
    let error = take_over(&directory, &config).await.unwrap_err();
    std::assert_matches!(error, Error::Storage(storage::Error::Newer { .. }), "{error}");
    assert!(*disk.0.lock().unwrap() == before);
}
