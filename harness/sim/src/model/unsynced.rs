//! What a failed sync loses of a file on the [simulated disk](crate::io::disk).
//!
//! Linux marks the pages as clean and can evict them, so a second sync succeeds without them. The file keeps its
//! length, and each description that was open gets the error once.

use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use harness_env::Lock;
use turmoil_fs::shim::std::fs::File;

/// The changes of one file since its last sync. Clones are the same file.
#[derive(Clone, Default)]
pub(crate) struct Unsynced(Arc<Lock<Changes>>);

#[derive(Default)]
struct Changes {
    /// The least length of the file since its first write. All later bytes are new.
    kept: Option<u64>,
    /// The bytes that each write has replaced, with their offset.
    replaced: Vec<(u64, Vec<u8>)>,
    /// The number of syncs that have lost something.
    losses: u32,
}

/// An open file.
pub(crate) struct Description {
    file: Unsynced,
    seen_losses: AtomicU32,
}

impl Unsynced {
    pub(crate) fn open(self) -> Description {
        let seen_losses = self.0.lock().losses.into();
        Description { file: self, seen_losses }
    }
}

impl Description {
    /// Records that a write is about to replace these bytes.
    pub fn save(&self, file: &File, bytes: Range<u64>) -> io::Result<()> {
        let changes = &mut *self.file.0.lock();
        let kept = match changes.kept {
            _ if bytes.is_empty() => return Ok(()),
            Some(kept) => kept,
            None => *changes.kept.insert(file.metadata()?.len()),
        };
        if bytes.start < kept {
            let mut old = vec![0; (bytes.end.min(kept) - bytes.start) as usize];
            file.read_exact_at(&mut old, bytes.start)?;
            changes.replaced.push((bytes.start, old));
        }
        Ok(())
    }

    pub fn truncate(&self, length: u64) {
        let changes = &mut *self.file.0.lock();
        changes.kept = changes.kept.map(|kept| kept.min(length));
    }

    pub fn commit(&self) {
        let changes = &mut *self.file.0.lock();
        *changes = Changes { losses: changes.losses, ..Changes::default() };
    }

    /// Brings back the replaced bytes, and turns the appended ones into zeros.
    pub fn lose(&self, file: &File) -> io::Result<()> {
        let changes = &mut *self.file.0.lock();
        let Some(kept) = changes.kept.take() else { return Ok(()) };
        changes.losses += 1;
        for (offset, old) in changes.replaced.drain(..).rev().filter(|(offset, _)| *offset < kept) {
            file.write_all_at(&old[..old.len().min((kept - offset) as usize)], offset)?;
        }
        file.write_all_at(&vec![0; file.metadata()?.len().saturating_sub(kept) as usize], kept)
    }

    /// Returns whether a sync has lost something since the last call.
    pub fn take_error(&self) -> bool {
        let losses = self.file.0.lock().losses;
        self.seen_losses.swap(losses, Relaxed) != losses
    }
}
