//! Records which files of this machine the programs depend on, so that a cache of results can notice their changes.
//!
//! An input is a path that a program executes, opens for reading or calls `stat` on, whether or not it exists.
//! Recording changes nothing in a run. It belongs to the process and its forks, which append to one file in memory.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use harness_env::Lock;
use rustix::fs::{MemfdFlags, OFlags, fcntl_setfl, memfd_create};

use crate::container::{OWN, Shared};

static LOG: OnceLock<File> = OnceLock::new();
/// What this process has written to the log.
static LOGGED: Lock<BTreeSet<Input>> = Lock::new(BTreeSet::new());

/// A path on this machine that a program has used.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

pub(crate) fn is_recording() -> bool {
    LOG.get().is_some()
}

/// Records an absolute path as the programs of a container see it.
pub(crate) fn note(container: &Shared, path: &Path, is_opened: bool) {
    let sources = match &container.root {
        Some(root) => root.upgrade().map(|root| root.sources(path)).unwrap_or_default(),
        None => vec![path.to_owned()],
    };
    // These have no files of the machine, and the stores are reached through /proc.
    let is_of_machine = |path: &PathBuf| !OWN.iter().any(|own| path.starts_with(own));
    sources.into_iter().filter(is_of_machine).for_each(|path| add(Input { path, is_opened }));
}
