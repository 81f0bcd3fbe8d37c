//! Snapshot files, `{term}-{index}.snap`: a full state, or an increment to another file.
//!
//! A store keeps its history until it is compacted, and a snapshot is due every few thousand
//! entries. Full snapshots only would rewrite that history each time. So a file can name another
//! one as its base and hold only the later changes. A file is synced before it gets its final name.
//!
//! ```text
//! | CRC of the rest u32 | head length u32 | head: position, members, base, version | state |
//! ```

use std::path::{Path, PathBuf};

use anatomy_proto::raftpb::SnapshotMetadata;
use bytes::{Buf, Bytes};
use harness_env::Disk;
use harness_env::disk::Open;
use prost::Message;

use super::record::Marker;
use super::{Error, TEMPORARY, at, format, read_file};

/// The unit of writes, so that the member copies only one piece at a time.
const PIECE_BYTES: usize = 256 << 10;

/// The metadata of a snapshot file.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Head {
    /// The last entry in the snapshot, and the members.
    #[prost(message, required, tag = "1")]
    pub metadata: SnapshotMetadata,
    /// The file that this one extends.
    #[prost(message, optional, tag = "2")]
    pub base: Option<Marker>,
    /// Whether another member sent it, so that it can be newer than the log.
    #[prost(bool, tag = "3")]
    pub received: bool,
}

/// A snapshot file in memory, before it is written.
#[derive(Debug)]
pub struct Draft {
    /// Its position in the log.
    pub marker: Marker,
    /// Whether it extends another file.
    pub adds: bool,
    bytes: Vec<u8>,
    crc: crc32fast::Hasher,
}

impl Draft {
    /// Creates a draft with an empty state.
    pub fn new(head: &Head) -> Self {
        let marker = Marker { index: head.metadata.index, term: head.metadata.term };
        let (crc, bytes) = (crc32fast::Hasher::new(), vec![0; 4]);
        let mut draft = Draft { marker, adds: head.base.is_some(), bytes, crc };
        draft.append(|bytes| {
            let head = format::stamp(head, format::SNAPSHOT);
            bytes.extend_from_slice(&(head.len() as u32).to_le_bytes());
            bytes.extend(head);
        });
        draft
    }

    /// Appends the bytes that `write` adds.
    pub fn append<T>(&mut self, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        let begin = self.bytes.len();
        let result = write(&mut self.bytes);
        self.crc.update(&self.bytes[begin..]);
        result
    }
}

/// A saved snapshot.
#[derive(Clone, Debug, PartialEq)]
pub struct Saved {
    /// The last entry in the snapshot, and the members.
    pub metadata: SnapshotMetadata,
    /// The full state and its increments, in order.
    pub parts: Vec<Bytes>,
}

/// Returns the name of a snapshot file.
pub fn file_name(marker: &Marker) -> String {
    format!("{:016x}-{:016x}.snap", marker.term, marker.index)
}

fn parse(path: &Path) -> Option<Marker> {
    let (term, index) = path.to_str()?.strip_suffix(".snap")?.split_once('-')?;
    let hex = |text: &str| u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
    Some(Marker { term: hex(term)?, index: hex(index)? })
}

/// Writes a snapshot file. Durable on return.
///
/// # Errors
/// [`Error::Io`].
pub async fn save(disk: &dyn Disk, dir: &Path, draft: Draft) -> Result<(), Error> {
    let Draft { marker, mut bytes, crc, .. } = draft;
    bytes[..4].copy_from_slice(&crc.finalize().to_le_bytes());
    let (path, temporary) = (dir.join(file_name(&marker)), dir.join(TEMPORARY));
    let file = disk.open(&temporary, Open::Truncate).await.map_err(at(&temporary))?;
    for (i, piece) in bytes.chunks(PIECE_BYTES).enumerate() {
        file.write_at((i * PIECE_BYTES) as u64, piece).await.map_err(at(&temporary))?;
    }
    file.sync().await.map_err(at(&temporary))?;
    disk.rename(&temporary, &path).await.map_err(at(&path))?;
    disk.sync_dir(dir).await.map_err(at(dir))
}

/// Removes all snapshot files except `keep`.
///
/// # Errors
/// [`Error::Io`].
pub async fn retain(disk: &dyn Disk, dir: &Path, keep: &[Marker]) -> Result<(), Error> {
    for marker in list(disk, dir).await?.iter().filter(|marker| !keep.contains(marker)) {
        let path = dir.join(file_name(marker));
        disk.remove(&path).await.map_err(at(path))?;
    }
    Ok(())
}

/// Returns the snapshots in `dir`, oldest first, and removes an incomplete file of a crash or a
/// full disk.
///
/// # Errors
/// [`Error::Io`].
pub async fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<Marker>, Error> {
    let names = disk.list(dir).await.map_err(at(dir))?;
    remove_incomplete(disk, dir, &names).await?;
    Ok(markers(&names))
}

/// Removes the incomplete file of a crash or a full disk, if it is among the `names` in `dir`.
pub(super) async fn remove_incomplete(
    disk: &dyn Disk,
    dir: &Path,
    names: &[PathBuf],
) -> Result<(), Error> {
    if names.iter().any(|name| name.ends_with(TEMPORARY)) {
        let path = dir.join(TEMPORARY);
        disk.remove(&path).await.map_err(at(path))?;
    }
    Ok(())
}

/// Returns the snapshots among the names in a directory, oldest first.
pub(super) fn markers(names: &[PathBuf]) -> Vec<Marker> {
    let mut markers: Vec<Marker> =
        names.iter().filter_map(|path| parse(Path::new(path.file_name()?))).collect();
    markers.sort_by_key(|marker| (marker.index, marker.term));
    markers
}

/// Reads a snapshot file and its bases. Returns the state and the files' positions, oldest first.
///
/// # Errors
/// [`Error::Io`], [`Error::Newer`], and [`Error::Damaged`] if a checksum, a position or a base is
/// not valid.
pub async fn load(
    disk: &dyn Disk,
    dir: &Path,
    marker: &Marker,
) -> Result<(Saved, Vec<Marker>), Error> {
    let (Head { metadata, mut base, .. }, data) = read(disk, dir, marker).await?;
    let (mut parts, mut chain) = (vec![data], vec![marker.clone()]);
    while let Some(marker) = base {
        let (head, data) = read(disk, dir, &marker).await?;
        parts.insert(0, data);
        chain.insert(0, marker);
        base = head.base;
    }
    Ok((Saved { metadata, parts }, chain))
}

/// Reads one snapshot file.
///
/// # Errors
/// As [`load`].
pub async fn read(disk: &dyn Disk, dir: &Path, marker: &Marker) -> Result<(Head, Bytes), Error> {
    let path: PathBuf = dir.join(file_name(marker));
    let bytes = read_file(disk, &path).await?;
    let damaged = |what: &str| Error::Damaged { path: path.clone(), offset: 0, what: what.into() };
    let (head, data) = split(bytes.into()).map_err(damaged)?;
    format::check(&path, format::of(&head), format::SNAPSHOT)?;
    let head = Head::decode(head).map_err(|_| damaged("expected a head"))?;
    let place = Marker { index: head.metadata.index, term: head.metadata.term };
    if place != *marker {
        return Err(damaged("expected a snapshot of the index and term in its name"));
    }
    if head.base.as_ref().is_some_and(|base| base.index >= marker.index) {
        return Err(damaged("expected a base that is older"));
    }
    Ok((head, data))
}

/// Splits a file into its head and its state.
fn split(mut bytes: Bytes) -> Result<(Bytes, Bytes), &'static str> {
    let crc = bytes.try_get_u32_le().map_err(|_| "expected a checksum")?;
    if crc32fast::hash(&bytes) != crc {
        return Err("the snapshot's checksum does not match");
    }
    let length = bytes.try_get_u32_le().map_err(|_| "expected the head's length")? as usize;
    if length > bytes.len() {
        return Err("the head is longer than the file");
    }
    Ok((bytes.split_to(length), bytes))
}
