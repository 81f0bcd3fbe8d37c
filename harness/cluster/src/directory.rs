//! Temporary directories for the real files of runs and searches.
//!
//! The `tempfile` crate draws its names from `fastrand`, which the seed controls inside a run.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use harness_sim::posix::unsimulated;

use crate::Sim;

/// Replaces the system's temporary directory in a search, whose runs can be killed before they clean up.
pub(crate) static PARENT: OnceLock<PathBuf> = OnceLock::new();

/// A directory that is created on first use, and removed when it is dropped.
#[derive(Default)]
pub(crate) struct Directory(OnceLock<PathBuf>);

impl Directory {
    /// Creates a subdirectory unless it exists.
    pub fn create(&self, relative: impl AsRef<Path>) -> io::Result<PathBuf> {
        unsimulated(|| {
            if self.0.get().is_none() {
                _ = self.0.set(create_unique()?);
            }
            let path = self.0.wait().join(relative);
            fs::create_dir_all(&path).map(|()| path)
        })
    }

    pub fn contains(&self, path: &Path) -> bool {
        self.0.get().is_some_and(|root| path.starts_with(root))
    }
}

fn create_unique() -> io::Result<PathBuf> {
    static CREATED: AtomicU64 = AtomicU64::new(0);
    let parent = PARENT.get().cloned().unwrap_or_else(std::env::temp_dir);
    loop {
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("anatomy-{:07}-{number:06}", std::process::id()));
        match DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            result => return result.and_then(|()| path.canonicalize()),
        }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        _ = self.0.get().map(fs::remove_dir_all);
    }
}

impl Sim {
    /// Returns a host's directory for `std::fs` and `tokio::fs`. It is empty in each new run, and
    /// survives the host's restarts. The test can fill it before it adds the host.
    ///
    /// These are real files: a power loss does not damage them, and disk faults do not affect them.
    /// The path differs between runs, so keep it out of notes and messages.
    ///
    /// # Panics
    /// If the name is not a valid host name, or the directory cannot be created.
    #[track_caller]
    pub fn dir(self, host: &str) -> PathBuf {
        crate::hosts::check_name(host);
        match self.state().directory.create(Path::new("hosts").join(host)) {
            Ok(path) => path,
            Err(error) => panic!("cannot create a temporary directory for {host}: {error}"),
        }
    }
}
