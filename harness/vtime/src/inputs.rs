//! Records which files of this machine the programs depend on, so that a cache of results can notice their changes.
//!
//! An input is a path that a program executes, opens for reading or calls `stat` on, whether or not it exists.
//! Recording changes nothing in a run. It belongs to the process and its forks, which append to one file in memory.
//! A [`Recorder`] instead gets the inputs of chosen programs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use harness_env::Lock;
use rustix::fs::{MemfdFlags, OFlags, fcntl_setfl, memfd_create};

use crate::container::{OWN, Shared};

static LOG: OnceLock<File> = OnceLock::new();
/// What this process has written to the log.
static LOGGED: Lock<BTreeSet<Input>> = Lock::new(BTreeSet::new());

/// A path on this machine that a program has used.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Input {
    /// It is absolute.
    pub path: PathBuf,
    /// Whether the program has opened it, and so may know the entries of a directory.
    pub is_opened: bool,
}

impl Input {
    /// Returns a letter for `is_opened`, the path, and a zero byte.
    pub fn encode(&self) -> Vec<u8> {
        let letter = if self.is_opened { b"o" } else { b"s" };
        [letter, self.path.as_os_str().as_bytes(), b"\0"].concat()
    }

    /// Reverses [`Input::encode`].
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (letter, path) = bytes.strip_suffix(b"\0")?.split_first()?;
        Some(Input { path: OsStr::from_bytes(path).into(), is_opened: *letter == b'o' })
    }

    /// Returns its present stamp, without reading a file's content.
    pub fn stamp(&self) -> Stamp {
        match self.path.metadata() {
            Err(_) => Stamp::Missing,
            Ok(found) if !found.is_dir() => Stamp::of_file(&found),
            // The times of a directory also change with files that come and go.
            Ok(_) => {
                let entries = self.is_opened.then(|| fs::read_dir(&self.path).ok()).flatten();
                let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
                let hasher = BuildHasherDefault::<DefaultHasher>::default();
                Stamp::Directory { names: hasher.hash_one(BTreeSet::from_iter(names)) }
            }
        }
    }
}

/// Changes whenever an input does. It also differs for a copy of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stamp {
    /// The path leads nowhere.
    Missing,
    /// A directory.
    Directory {
        /// A hash of its entries' names, if it was opened.
        names: u64,
    },
    /// Any other file.
    File {
        /// It tells apart the targets of a link.
        inode: u64,
        /// In bytes.
        length: u64,
        /// The `ctime` in seconds and nanoseconds. Unlike the `mtime`, no tool can set it back.
        changed: [i64; 2],
    },
}

impl Stamp {
    /// Returns the stamp of a file that is not a directory.
    pub fn of_file(found: &Metadata) -> Self {
        let changed = [found.ctime(), found.ctime_nsec()];
        Stamp::File { inode: found.ino(), length: found.len(), changed }
    }
}

/// Collects the inputs of the programs that are [launched](crate::Launch::record_inputs) with a clone of it.
#[derive(Clone, Default)]
pub struct Recorder(Arc<Lock<BTreeMap<Input, Stamp>>>);

impl Recorder {
    /// Returns each input with its stamp from before the first use, so a later change always shows.
    pub fn stamps(&self) -> Vec<(Input, Stamp)> {
        Vec::from_iter(self.0.lock().clone())
    }
}

/// Records the inputs of all programs that this process and its later forks drive from now on.
///
/// # Errors
/// The process cannot open another file.
pub fn start() -> io::Result<()> {
    let log = memfd_create("inputs", MemfdFlags::CLOEXEC)?;
    fcntl_setfl(&log, OFlags::APPEND)?;
    LOG.get_or_init(|| log.into());
    Ok(())
}

/// Returns the [encoded](Input::encode) inputs so far, one after another. Some can be repeated.
///
/// # Errors
/// As [`start`].
pub fn log() -> io::Result<Vec<u8>> {
    // A new descriptor has a position of its own.
    LOG.get().map_or(Ok(Vec::new()), |log| fs::read(format!("/proc/self/fd/{}", log.as_raw_fd())))
}

/// Returns the inputs in a [`log`].
pub fn parse(log: &[u8]) -> impl Iterator<Item = Input> {
    log.split_inclusive(|byte| *byte == 0).filter_map(Input::decode)
}

/// Adds an input, such as one of another process.
///
/// # Panics
/// If the machine has no memory left. A cache must not go on without the input.
pub fn add(input: Input) {
    let Some(mut log) = LOG.get() else { return };
    let mut logged = LOGGED.lock();
    if !logged.contains(&input) {
        log.write_all(&input.encode()).expect("a file in memory can grow");
        logged.insert(input);
    }
}

pub(crate) fn is_recording(container: &Shared) -> bool {
    LOG.get().is_some() || container.recorder.is_some()
}

/// Records an absolute path as the programs of a container see it.
pub(crate) fn note(container: &Shared, path: &Path, is_opened: bool) {
    let sources = match &container.root {
        Some(root) => root.upgrade().map_or_default(|root| root.sources(path)),
        None => vec![path.to_owned()],
    };
    // These have no files of the machine, and the stores are reached through /proc.
    let is_of_machine = |path: &PathBuf| !OWN.iter().any(|own| path.starts_with(own));
    for path in sources.into_iter().filter(is_of_machine) {
        let input = Input { path, is_opened };
        if let Some(Recorder(stamps)) = &container.recorder {
            stamps.lock().entry(input.clone()).or_insert_with_key(Input::stamp);
        }
        add(input);
    }
}
