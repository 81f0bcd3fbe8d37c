//! Durable state: a write-ahead log of Raft's hard state and entries, and snapshot files.
//!
//! The directory layout is etcd's (`member/wal`, `member/snap`, hexadecimal names); the record
//! format is not. A record is durable after a synced [`Wal::save`] returns; Raft messages that
//! depend on it are sent after that. On start, the member loads the newest snapshot whose marker is
//! in the log, from one or more files, and replays the entries after it.

pub(crate) mod bolt;
pub mod bolt_reader;
mod directory;
pub mod etcd_wal;
pub(crate) mod format;
mod format1;
pub mod open;
pub mod record;
pub(crate) mod segment;
pub mod snap;
pub(crate) mod unsynced;
pub(crate) mod wal;

#[cfg(test)]
pub(crate) mod tests;

use std::io;
use std::path::{Path, PathBuf};

use harness_env::Disk;
use harness_env::disk::Open;

pub(crate) use directory::Directory;
pub use open::{Opened, PendingSnapshot, Storage};
pub use wal::Wal;

/// The name of an incomplete file. A file with another name is complete.
const TEMPORARY: &str = "next.tmp";

/// An error of the disk or in its files.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The contents of a file are not valid.
    #[error("{path} is damaged at byte {offset}: {what}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The position in bytes.
        offset: u64,
        /// The problem and the expected contents.
        what: String,
    },
    /// A directory holds files of a member, but not its log.
    #[error("{path} belongs to a member whose log is missing: expected the log in {log}")]
    LogMissing {
        /// One of the files.
        path: PathBuf,
        /// The directory of the log.
        log: PathBuf,
    },
    /// Another member has locked the data directory.
    #[error("another process is using the data directory {path}")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// A file has the format of a later release.
    #[error(
        "{path} was written by a newer release of mini-etcd: it has format version {found}, and \
         this release reads versions up to {newest}"
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u32,
        /// The last format that this release reads.
        newest: u32,
    },
}

/// Adds the path to an I/O error.
pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
    let path = path.into();
    move |source| Error::Io { path, source }
}

/// Returns the names in a directory, or none if it does not exist.
async fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<PathBuf>, Error> {
    match disk.list(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names.map_err(at(dir)),
    }
}

/// Returns the contents of a file.
pub(crate) async fn read_file(disk: &dyn Disk, path: &Path) -> Result<Vec<u8>, Error> {
    let file = disk.open(path, Open::Existing).await.map_err(at(path))?;
    let length = file.len().await.map_err(at(path))?;
    file.read_at(0, length as usize).await.map_err(at(path))
}
