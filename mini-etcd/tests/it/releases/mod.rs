//! Tests the data that former releases wrote (`tests/fixtures/write.sh`).

mod power_loss;
mod upgrade;

use std::path::{Path, PathBuf};

use harness_env::Disk;
use harness_env::disk::Open;

const RELEASES: [&str; 10] = [
    "761d643", "c2033d1", "1ebddd0d", "4fa67815", "5541c591", "d660433d", "0be81dd9", "f07761f2",
    "bcf7ca48", "2bf18f98",
];

/// The files of a data directory, by their paths from its parent.
type Files = Vec<(PathBuf, Vec<u8>)>;

fn fixture(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(release)
}

fn files(release: &str, member: &str) -> Files {
    let mut files = Vec::new();
    for dir in ["member/wal", "member/snap"].map(|dir| Path::new(member).join(dir)) {
        for entry in std::fs::read_dir(fixture(release).join(&dir)).unwrap().map(Result::unwrap) {
            files.push((dir.join(entry.file_name()), std::fs::read(entry.path()).unwrap()));
        }
    }
    files.sort();
    files
}

/// Writes files durably.
async fn install(disk: &dyn Disk, files: Files) {
    for (path, bytes) in files {
        let dir = path.parent().unwrap();
        disk.create_dir_all(dir).await.unwrap();
        disk.open(&path, Open::Truncate).await.unwrap().write_synced(0, bytes).await.unwrap();
        disk.sync_dir(dir).await.unwrap();
    }
}
