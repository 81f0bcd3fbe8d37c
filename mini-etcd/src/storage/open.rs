//! Opens a member's durable state and saves its snapshots.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anatomy_proto::raftpb::{Entry, HardState};
use harness_env::Disk;

use super::record::{Identity, Marker, Record};
use super::segment::Contents;
use super::snap::{self, Draft, Head, Saved};
use super::wal::{SEGMENT_BYTES, Wal};
use super::{Directory, Error, TEMPORARY, at, segment};
use crate::defects::Defects;

/// The maximum number of files in a snapshot: a start must read all of them.
const LONGEST_CHAIN: usize = 100;

/// Terms and indices grow by one, so no member reaches this value.
const UNREACHABLE: u64 = 1 << 63;

/// A member's durable state, open for writing. Its directory is locked until it is dropped.
pub struct Storage {
    /// The log.
    pub wal: Wal,
    directory: Directory,
    /// The files of the newest snapshot: a full one, and increments.
    chain: Vec<Marker>,
}

/// A durable snapshot file without a marker in the log.
#[derive(Debug)]
pub struct PendingSnapshot {
    /// Its position in the log.
    pub marker: Marker,
    adds: bool,
}

/// The state of a member at its start.
#[derive(Debug, Default)]
pub struct Opened {
    /// The member and the cluster that the state belongs to.
    pub identity: Identity,
    /// The newest snapshot.
    pub snapshot: Option<Saved>,
    /// Raft's hard state.
    pub state: HardState,
    /// The entries after the snapshot.
    pub entries: Vec<Entry>,
}

/// Returns the directory of the log for a data directory.
pub fn wal_dir(data: &Path) -> PathBuf {
    data.join("member").join("wal")
}

/// Returns the directory of the snapshots for a data directory.
pub fn snap_dir(data: &Path) -> PathBuf {
    data.join("member").join("snap")
}

impl Directory {
    /// Does the same as [`Storage::create`].
    pub async fn create(self, identity: Identity) -> Result<Storage, Error> {
        let (disk, data) = (&self.disk, &self.path);
        let snaps = snap_dir(data);
        disk.create_dir_all(&snaps).await.map_err(at(&snaps))?;
        let dir = wal_dir(data);
        let wal = Wal::create(disk.clone(), &dir, identity, Vec::new(), SEGMENT_BYTES).await?;
        // The entries of these directories must be durable too.
        for dir in [data.join("member"), data.to_owned()] {
            disk.sync_dir(&dir).await.map_err(at(&dir))?;
        }
        Ok(Storage { wal, directory: self, chain: Vec::new() })
    }

    /// Does the same as [`Storage::replace`].
    pub async fn replace(
        &self,
        identity: Identity,
        state: HardState,
        snapshot: Draft,
    ) -> Result<(), Error> {
        let records = vec![Record::Snapshot(snapshot.marker.clone()), Record::State(state)];
        snap::save(&*self.disk, &snap_dir(&self.path), snapshot).await?;
        let dir = wal_dir(&self.path);
        Wal::create(self.disk.clone(), &dir, identity, records, SEGMENT_BYTES).await.map(drop)
    }

    /// Does the same as [`Storage::open`].
    pub async fn open(mut self, defects: Defects) -> Result<Option<(Storage, Opened)>, Error> {
        let (disk, dir, snaps) = (self.disk.clone(), wal_dir(&self.path), snap_dir(&self.path));
        let mut contents = segment::read_all(&*disk, &dir, defects).await?;
        if contents.is_format_1 {
            self.lock_as_format_1().await?;
            // The former owner may have written more before it ended.
            contents = segment::read_all(&*disk, &dir, defects).await?;
        }
        let Some(Record::Identity(identity)) = contents.records.first().cloned() else {
            return match remains(&*disk, &self.path).await? {
                Some(path) => Err(Error::LogMissing { path, log: dir }),
                None => Ok(None),
            };
        };
        let (snapshot, chain) = load_newest(&*disk, &snaps, &contents.records).await?;
        let mut opened = Opened { identity, snapshot, ..Opened::default() };
        let damaged = |what| Error::Damaged { path: dir.clone(), offset: 0, what };
        let last = replay(&contents, &mut opened).map_err(damaged)?;
        check_end(&*disk, &self.path, opened.identity.member, last, &contents).await?;
        let identity = opened.identity.clone();
        let wal = Wal::resume(disk, &dir, &contents, identity, SEGMENT_BYTES).await?;
        Ok(Some((Storage { wal, directory: self, chain }, opened)))
    }
}

impl Storage {
    /// Creates the state of a new member below `data`.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Locked`].
    pub async fn create(
        disk: Arc<dyn Disk>,
        data: &Path,
        identity: Identity,
    ) -> Result<Storage, Error> {
        Directory::lock(disk, data).await?.create(identity).await
    }

    /// Replaces a log with one file below `data` by a snapshot. After a crash there is either the
    /// old log or the snapshot.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Locked`].
    pub async fn replace(
        disk: Arc<dyn Disk>,
        data: &Path,
        identity: Identity,
        state: HardState,
        snapshot: Draft,
    ) -> Result<(), Error> {
        Directory::lock(disk, data).await?.replace(identity, state, snapshot).await
    }

    /// Opens the state below `data`, in the format of any release up to this one. Returns `None` if
    /// there is none, or if a crash came before the first record was durable. Changes nothing
    /// before it has read everything.
    ///
    /// # Errors
    /// Any [`Error`].
    pub async fn open(
        disk: Arc<dyn Disk>,
        data: &Path,
        defects: Defects,
    ) -> Result<Option<(Storage, Opened)>, Error> {
        Directory::lock(disk, data).await?.open(defects).await
    }

    /// Returns the snapshot file to extend next, or `None` if a full snapshot is due.
    pub fn base(&self) -> Option<Marker> {
        self.chain.last().filter(|_| self.chain.len() < LONGEST_CHAIN).cloned()
    }

    /// Writes a snapshot file for [`Storage::commit_snapshot`] and removes obsolete files. The log
    /// can be written meanwhile, but only one snapshot at a time.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn write_snapshot(
        &self,
        draft: Draft,
    ) -> impl Future<Output = Result<PendingSnapshot, Error>> + Send + use<> {
        let (disk, snaps) = (self.directory.disk.clone(), snap_dir(&self.directory.path));
        let chain = self.chain.clone();
        async move {
            snap::retain(&*disk, &snaps, &chain).await?;
            let written = PendingSnapshot { marker: draft.marker.clone(), adds: draft.adds };
            snap::save(&*disk, &snaps, draft).await?;
            Ok(written)
        }
    }

    /// Makes a snapshot the start of the state, by a marker in the log. Durable on return.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub async fn commit_snapshot(&mut self, written: PendingSnapshot) -> Result<(), Error> {
        self.wal.mark_snapshot(written.marker.clone()).await?;
        if !written.adds {
            self.chain.clear();
        }
        self.chain.push(written.marker);
        Ok(())
    }

    /// Removes obsolete snapshot files without waiting for the next snapshot. No snapshot may be
    /// pending.
    pub(crate) async fn remove_obsolete_snapshots(&self) -> Result<(), Error> {
        snap::retain(&*self.directory.disk, &snap_dir(&self.directory.path), &self.chain).await
    }
}

/// Adds the hard state and the entries after the snapshot to `opened`. Returns the last index, or
/// why the records are not those of a member.
fn replay(contents: &Contents, opened: &mut Opened) -> Result<u64, String> {
    let start = opened.snapshot.as_ref().map_or(0, |saved| saved.metadata.index);
    if start >= UNREACHABLE {
        return Err(format!("no member reaches index {start}"));
    }
    let missing = |index: u64| Err(format!("entries before index {index} are missing"));
    if contents.names[0].first > start + 1 {
        return missing(contents.names[0].first);
    }
    for record in &contents.records {
        match record {
            Record::Entry(entry) if entry.index > start => {
                let keep = (entry.index - start - 1) as usize;
                if keep > opened.entries.len() {
                    return missing(entry.index);
                }
                opened.entries.truncate(keep);
                opened.entries.push(entry.clone());
            }
            Record::State(state) => opened.state = *state,
            _ => {}
        }
    }
    // The marker of a leader's snapshot is written before the hard state that follows it.
    opened.state.commit = opened.state.commit.max(start);
    let last = start + opened.entries.len() as u64;
    if opened.state.commit > last {
        return missing(opened.state.commit.saturating_add(1));
    }
    Ok(last)
}

/// Returns a file below `data` that a first write cannot have left.
async fn remains(disk: &dyn Disk, data: &Path) -> Result<Option<PathBuf>, Error> {
    for dir in [wal_dir(data), snap_dir(data)] {
        let names = super::list(disk, &dir).await?;
        if let Some(name) = names.iter().find(|name| !name.ends_with(TEMPORARY)) {
            return Ok(Some(dir.join(name)));
        }
    }
    Ok(None)
}

/// Loads the snapshot of the last marker in the log, and returns the files that it consists of. A
/// file without a marker is left from a crash between the two writes, and the log still holds its
/// entries.
async fn load_newest(
    disk: &dyn Disk,
    snaps: &Path,
    records: &[Record],
) -> Result<(Option<Saved>, Vec<Marker>), Error> {
    let marker = |record: &Record| match record {
        Record::Snapshot(marker) => Some(marker.clone()),
        _ => None,
    };
    let Some(newest) = records.iter().rev().find_map(marker) else {
        return Ok((None, Vec::new()));
    };
    let (saved, chain) = snap::load(disk, snaps, &newest).await?;
    Ok((Some(saved), chain))
}

/// Checks that the log, which ends at entry `last`, is not shorter than this member's snapshots. Only
/// a snapshot from another member can be newer. Then removes what a crash has left.
async fn check_end(
    disk: &dyn Disk,
    data: &Path,
    member: u64,
    last: u64,
    contents: &Contents,
) -> Result<(), Error> {
    let (log, snaps) = (wal_dir(data), snap_dir(data));
    let names = disk.list(&snaps).await.map_err(at(&snaps))?;
    let mut unmarked = Vec::new();
    for marker in snap::markers(&names).iter().filter(|marker| marker.index > last) {
        let ((head, _), file) = (snap::read(disk, &snaps, marker).await?, snap::file_name(marker));
        if contents.is_format_1 && may_be_received(&head, member) {
            unmarked.push(snaps.join(file));
        } else if !head.received {
            let newest = contents.names.last().map_or(log.clone(), |name| log.join(name.file()));
            let what = format!("it ends at entry {last}, but {file} needed entry {}", marker.index);
            return Err(Error::Damaged { path: newest, offset: contents.length, what });
        }
    }
    // After the migration they would count as this member's own. The leader sends another one.
    for path in &unmarked {
        disk.remove(path).await.map_err(at(path))?;
        disk.sync_dir(&snaps).await.map_err(at(&snaps))?;
    }
    snap::remove_incomplete(disk, &snaps, &names).await
}

/// Whether another member may have sent a snapshot of 761d643, whose head does not say so.
fn may_be_received(head: &Head, member: u64) -> bool {
    let mut voters = head.metadata.conf_state.iter().flat_map(|members| &members.nodes);
    head.base.is_none() && voters.any(|voter| *voter != member)
}
