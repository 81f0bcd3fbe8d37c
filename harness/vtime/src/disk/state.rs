//! The changes of a disk that are not durable, and their end: a sync, their age or a power loss.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::content::{Content, Lost};
use super::files::{self, Finder};
use super::mapping::Mapping;
use super::names::Names;
use super::{Damage, Loss, Moment, Scope, WHOLE};

/// The age at which Linux writes changes back without a sync (`vm.dirty_expire_centisecs`).
const WRITEBACK: Duration = Duration::from_secs(30);
/// The seconds between its searches for such changes (`vm.dirty_writeback_centisecs`), and ours in mapped files.
const SEARCH_SECONDS: u64 = 5;

pub(super) struct State {
    /// The paths of the files, and of the removed ones that a power loss can bring back.
    folders: [PathBuf; 2],
    /// The files with changes that are not durable, by their inodes.
    pub contents: BTreeMap<u64, Content>,
    /// The files that programs have mapped for writing.
    pub mappings: BTreeMap<u64, Mapping>,
    pub names: Names,
    pub now: Moment,
    /// Whether a write has taken the last free bytes, since the disk became full.
    pub is_exhausted: bool,
    /// The files whose data a failed sync has dropped, until someone reports them.
    pub dropped: Vec<PathBuf>,
    /// What such a sync does to a file.
    pub failed_sync: Damage,
    /// Their inodes, until their descriptors know.
    pub failed: Vec<u64>,
    /// The end of the space that `fallocate` has given to a file.
    pub allocated: BTreeMap<u64, u64>,
    /// Each [`Flush`] has a clone.
    flushes: Arc<()>,
}

/// A sync that has begun.
pub(super) struct Flush {
    scope: Scope,
    /// The number of earlier syncs.
    began: u64,
    /// The number of changed names that it makes durable.
    names: Option<u64>,
    _count: Arc<()>,
}

impl State {
    pub fn new(files: PathBuf, kept: PathBuf) -> Self {
        State {
            contents: BTreeMap::new(),
            mappings: BTreeMap::new(),
            names: Names::new(files.clone(), kept.clone()),
            folders: [files, kept],
            now: Moment::default(),
            is_exhausted: false,
            dropped: Vec::new(),
            failed_sync: Damage::Zeros,
            failed: Vec::new(),
            allocated: BTreeMap::new(),
            flushes: Arc::default(),
        }
    }

    /// Sets the time, and makes old changes durable.
    pub fn set_time(&mut self, time: Duration) {
        if self.now.time.as_secs() / SEARCH_SECONDS != time.as_secs() / SEARCH_SECONDS {
            // A file that cannot be read now is compared at its next sync.
            let _ = self.search_all();
        }
        let before = std::mem::replace(&mut self.now.time, time);
        if before.as_secs() != time.as_secs() {
            let is_old = |it: Moment| it.time + WRITEBACK <= time;
            self.contents.retain(|_, content| content.commit(is_old));
            self.names.commit(is_old);
        }
    }

    pub fn begin_sync(&mut self, scope: Scope) -> io::Result<Flush> {
        match &scope {
            Scope::All => self.search_all()?,
            Scope::Names => {}
            Scope::Files(parts) => self.search(parts)?,
        }
        let began = self.now.syncs;
        self.now.syncs += 1;
        // As in the file systems with a journal, a sync of a new file includes its name and all earlier ones.
        let names = match &scope {
            Scope::Files(parts) => {
                parts.iter().filter_map(|(inode, _)| self.names.creation_of(*inode)).max()
            }
            _ => Some(self.names.count()),
        };
        Ok(Flush { scope, began, names, _count: self.flushes.clone() })
    }

    pub fn complete_sync(&mut self, flush: Flush) {
        let is_covered = |it: Moment| it.syncs <= flush.began;
        match &flush.scope {
            Scope::All => self.contents.retain(|_, content| content.commit(is_covered)),
            Scope::Names => {}
            Scope::Files(parts) => {
                for (inode, _) in parts {
                    if self.contents.get_mut(inode).is_some_and(|it| !it.commit(is_covered)) {
                        self.contents.remove(inode);
                    }
                }
            }
        }
        flush.names.inspect(|count| self.names.commit_first(*count));
    }

    /// Linux marks the pages of a failed sync as clean, and can evict them at once. A second sync then succeeds
    /// without them. The file keeps its length.
    pub fn fail_sync(&mut self, flush: Flush) -> io::Result<()> {
        let Flush { scope: Scope::Files(parts), _count: count, .. } = flush else { return Ok(()) };
        drop(count);
        // Another sync may be writing the same pages, and would then succeed without them.
        if Arc::strong_count(&self.flushes) > 1 {
            return Ok(());
        }
        let finder = Finder::new(&self.folders);
        // A mapped page stays in memory.
        for (inode, _) in parts.iter().filter(|(inode, _)| !self.mappings.contains_key(inode)) {
            let Some(content) = self.contents.remove(inode) else { continue };
            let Some(place) = finder.find(*inode, &content.path) else { continue };
            let unused = &mut fastrand::Rng::with_seed(0);
            if content.damage(&files::open(&place)?, self.failed_sync, unused)? != Lost::Nothing {
                self.dropped.push(content.path);
                self.failed.push(*inode);
            }
        }
        Ok(())
    }

    /// Returns whether a damage would now leave something that neither [`Damage::All`] nor a kill leaves.
    pub fn is_distinct(&self, damage: Damage) -> bool {
        self.contents.values().any(|content| match damage {
            Damage::Data => content.is_truncated() || !self.names.are_durable(),
            Damage::Torn => content.can_tear(),
            Damage::Zeros => content.is_appended(),
            Damage::All | Damage::Random(_) => false,
        })
    }

    pub fn lose_power(&mut self, damage: Damage) -> io::Result<Loss> {
        let seed = if let Damage::Random(seed) = damage { seed } else { 0 };
        let (mut random, mut loss) = (fastrand::Rng::with_seed(seed), Loss::default());
        self.search_all()?;
        self.mappings.clear();
        let finder = Finder::new(&self.folders);
        // Inodes are numbered by all users of the kernel, but in the order of their creation.
        for (inode, content) in std::mem::take(&mut self.contents) {
            let Some(place) = finder.find(inode, &content.path) else { continue };
            let files = match content.damage(&files::open(&place)?, damage, &mut random)? {
                Lost::Nothing => continue,
                Lost::Part => &mut loss.torn,
                Lost::All => &mut loss.lost,
                Lost::End => &mut loss.zeroed,
            };
            files.push(place.strip_prefix(&self.folders[0]).map_or(content.path, PathBuf::from));
        }
        let [renamed, synced] = self.names.renames(self.now);
        loss.names = self.names.damage(damage, &mut random)?;
        let is_undone = |path: &PathBuf| loss.names.iter().any(|it| it.path() == path);
        let is_damaged = |path: &PathBuf| loss.lost.contains(path) || loss.torn.contains(path);
        loss.stricter = if synced.iter().any(is_undone) {
            Some("usually keeps a rename that a sync has followed")
        } else if renamed.iter().any(|path| is_damaged(path) && !is_undone(path)) {
            Some("writes a file before a rename replaces another with it")
        } else {
            (!loss.zeroed.is_empty()).then_some("writes appended data before the new length")
        };
        Ok(loss)
    }

    pub fn search_all(&mut self) -> io::Result<()> {
        self.search(&Vec::from_iter(self.mappings.keys().map(|inode| (*inode, WHOLE))))
    }

    /// Records the writes through mappings in parts of files.
    pub fn search(&mut self, parts: &[(u64, Range<u64>)]) -> io::Result<()> {
        let finder = Finder::new(&self.folders);
        for (inode, bytes) in parts {
            let Some(mapping) = self.mappings.get_mut(inode) else { continue };
            let Some(place) = finder.find(*inode, &mapping.path) else {
                self.mappings.remove(inode);
                continue;
            };
            if let Ok(path) = place.strip_prefix(&self.folders[0]) {
                path.clone_into(&mut mapping.path);
            }
            let (file, path) = (files::open(&place)?, mapping.path.clone());
            let length = file.metadata()?.len();
            mapping.compare(&file, bytes.clone(), |offset, old| {
                let content =
                    self.contents.entry(*inode).or_insert_with(|| Content::new(path.clone()));
                content.save(self.now, length, offset..offset + 1, |sector, _| {
                    sector.copy_from_slice(&old[..sector.len()]);
                    Ok(())
                })
            })?;
        }
        Ok(())
    }
}
