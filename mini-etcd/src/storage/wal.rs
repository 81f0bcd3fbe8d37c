//! Appends records to the log.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anatomy_proto::raftpb::{Entry, HardState};
use harness_env::disk::Open;
use harness_env::{Disk, File};

use super::record::{Identity, Marker, Place, Record};
use super::segment::{Contents, Name};
use super::{Error, TEMPORARY, at, format, format1};

/// The size at which the log starts a new file. etcd's files have 64 MB.
pub const SEGMENT_BYTES: u64 = 16 << 20;

/// The number of bytes to reserve in a file at a time.
const RESERVE_BYTES: u64 = 1 << 20;

/// The write-ahead log, open for appending.
pub struct Wal {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    identity: Identity,
    names: Vec<Name>,
    file: Arc<dyn File>,
    length: u64,
    /// The length that is durable.
    synced: u64,
    /// The end of the reserved space in the file: zeros that no record has replaced yet.
    reserved: u64,
    /// The records for the next write.
    pending: Vec<u8>,
    chain: u32,
    /// The index of the last entry.
    last: u64,
    /// The last hard state, repeated at the head of each file.
    state: HardState,
    segment_bytes: u64,
    /// Whether the last file has format 1, so that the next write needs a new one.
    is_format_1: bool,
}

impl Wal {
    /// Creates a log in `dir` with the identity of its member and `records`. A
    /// rename replaces an existing first file in `dir`.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub async fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        identity: Identity,
        records: Vec<Record>,
        segment_bytes: u64,
    ) -> Result<Wal, Error> {
        disk.create_dir_all(dir).await.map_err(at(dir))?;
        let name = Name { number: 0, first: 0 };
        let path = dir.join(TEMPORARY);
        let file = disk.open(&path, Open::Truncate).await.map_err(at(&path))?;
        let mut wal = Wal {
            disk,
            dir: dir.into(),
            identity,
            names: vec![name],
            file,
            length: 0,
            synced: 0,
            reserved: 0,
            pending: Vec::new(),
            chain: 0,
            last: 0,
            state: HardState::default(),
            segment_bytes,
            is_format_1: false,
        };
        let head = [vec![Record::Identity(wal.identity.clone())], records].concat();
        wal.append(&head, true).await?;
        wal.publish(name).await?;
        Ok(wal)
    }

    /// Continues the log in `dir` after `contents`, and truncates a torn tail.
    ///
    /// If the previous process was killed during a write, `contents` may be only in the page cache.
    /// So it is synced before this member acknowledges any of it.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub async fn resume(
        disk: Arc<dyn Disk>,
        dir: &Path,
        contents: &Contents,
        identity: Identity,
        segment_bytes: u64,
    ) -> Result<Wal, Error> {
        let name = contents.names.last().expect("a log has a file");
        let path = dir.join(name.file());
        let file = disk.open(&path, Open::Existing).await.map_err(at(&path))?;
        if contents.torn {
            file.set_len(contents.length).await.map_err(at(&path))?;
        }
        file.sync().await.map_err(at(&path))?;
        disk.sync_dir(dir).await.map_err(at(dir))?;
        let mut wal = Wal {
            disk,
            dir: dir.into(),
            identity,
            names: contents.names.clone(),
            file,
            length: contents.length,
            synced: contents.length,
            reserved: 0,
            pending: Vec::new(),
            chain: contents.chain,
            last: 0,
            state: HardState::default(),
            segment_bytes,
            is_format_1: contents.is_format_1,
        };
        contents.records.iter().for_each(|record| wal.track(record));
        Ok(wal)
    }

    /// Writes Raft's state and entries. With `sync` they are durable on return. Without it, entries
    /// are written, and a hard state alone waits for the next write.
    ///
    /// # Errors
    /// [`Error::Io`]; the log cannot be used after one.
    pub async fn save(
        &mut self,
        state: Option<&HardState>,
        entries: &[Entry],
        sync: bool,
    ) -> Result<(), Error> {
        let mut records: Vec<Record> = entries.iter().cloned().map(Record::Entry).collect();
        records.extend(state.copied().map(Record::State));
        if records.is_empty() {
            return Ok(());
        }
        self.migrate().await?;
        self.append(&records, sync).await?;
        if self.length >= self.segment_bytes { self.cut().await } else { Ok(()) }
    }

    /// Records that a snapshot file is complete. Durable on return.
    ///
    /// # Errors
    /// [`Error::Io`]; the log cannot be used after one.
    pub(crate) async fn mark_snapshot(&mut self, marker: Marker) -> Result<(), Error> {
        self.migrate().await?;
        self.append(&[Record::Snapshot(marker)], true).await
    }

    /// Removes files that only hold entries before `index`.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub async fn release(&mut self, index: u64) -> Result<(), Error> {
        while self.names.len() > 1 && self.names[1].first <= index {
            let path = self.dir.join(self.names[0].file());
            self.disk.remove(&path).await.map_err(at(&path))?;
            self.names.remove(0);
        }
        Ok(())
    }

    /// Appends records. A hard state that need not be durable stays in memory, as in etcd
    /// (pkg/ioutil/pagewriter.go): only its commit index changed, and a leader determines that
    /// again.
    async fn append(&mut self, records: &[Record], sync: bool) -> Result<(), Error> {
        for record in records {
            let offset = self.length + self.pending.len() as u64;
            let place = Place { offset, synced: self.synced, chain: self.chain };
            self.chain = record.encode(place, &mut self.pending);
            self.track(record);
        }
        if !sync && records.iter().all(|record| matches!(record, Record::State(_))) {
            return Ok(());
        }
        let bytes = std::mem::take(&mut self.pending);
        let offset = self.length;
        self.length += bytes.len() as u64;
        self.write(offset, bytes, sync)
            .await
            .map_err(|e| at(self.dir.join(self.names[self.names.len() - 1].file()))(e))?;
        if sync {
            self.synced = self.length;
        }
        Ok(())
    }

    async fn write(&mut self, offset: u64, bytes: Vec<u8>, sync: bool) -> io::Result<()> {
        if self.length > self.reserved && self.file.reserve(self.length + RESERVE_BYTES).await? {
            self.reserved = self.length + RESERVE_BYTES;
        }
        match sync {
            true => self.file.write_synced(offset, bytes).await,
            false => self.file.write_at(offset, &bytes).await,
        }
    }

    fn track(&mut self, record: &Record) {
        match record {
            Record::Entry(entry) => self.last = entry.index,
            Record::State(state) => self.state = *state,
            Record::Snapshot(marker) => self.last = self.last.max(marker.index),
            Record::Identity(_) | Record::Continued => {}
        }
    }

    /// Continues a log of format 1 in a new file. That waits for the first write, so that a
    /// directory that the member refuses stays as it was.
    async fn migrate(&mut self) -> Result<(), Error> {
        if self.is_format_1 {
            self.cut().await?;
            let (dir, format) = (self.dir.display(), format::LOG);
            tracing::info!(
                kind = "etcd.log.migrated",
                "migrated the log in {dir} from format 1 to format {format}"
            );
        }
        Ok(())
    }

    /// Starts the next file. Then the previous one gets a last record that says so: without it, a
    /// log that has lost its newest file would look complete.
    async fn cut(&mut self) -> Result<(), Error> {
        let path = self.dir.join(self.names[self.names.len() - 1].file());
        if self.reserved > self.length {
            self.file.set_len(self.length).await.map_err(at(&path))?;
        }
        self.file.sync().await.map_err(at(&path))?;
        let end = Place { offset: self.length, synced: self.length, chain: self.chain };
        let number = self.names[self.names.len() - 1].number + 1;
        let name = Name { number, first: self.last + 1 };
        let temporary = self.dir.join(TEMPORARY);
        let next = self.disk.open(&temporary, Open::Truncate).await.map_err(at(&temporary))?;
        let previous = std::mem::replace(&mut self.file, next);
        (self.length, self.synced, self.reserved, self.chain) = (0, 0, 0, number as u32);
        let head = [Record::Identity(self.identity.clone()), Record::State(self.state)];
        self.append(&head, true).await?;
        self.publish(name).await?;
        self.names.push(name);
        let mut bytes = Vec::new();
        match std::mem::take(&mut self.is_format_1) {
            true => format1::encode(&Record::Continued, end.chain, &mut bytes),
            false => Record::Continued.encode(end, &mut bytes),
        };
        previous.write_synced(end.offset, bytes).await.map_err(at(path))
    }

    /// Gives a new file its final name, after its first records are durable.
    async fn publish(&mut self, name: Name) -> Result<(), Error> {
        let (path, temporary) = (self.dir.join(name.file()), self.dir.join(TEMPORARY));
        self.disk.rename(&temporary, &path).await.map_err(at(&path))?;
        self.file = self.disk.open(&path, Open::Existing).await.map_err(at(&path))?;
        self.disk.sync_dir(&self.dir).await.map_err(at(&self.dir))
    }
}
