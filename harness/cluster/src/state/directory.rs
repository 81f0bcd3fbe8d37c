//! Temporary directories for the real files of runs and searches.
//!
//! The `tempfile` crate draws its names from `fastrand`, which the seed controls inside a run.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once, OnceLock};

use harness_env::Lock;
use harness_sim::posix::unsimulated;
use harness_sim::program_driver::outside;

use crate::state;

/// Replaces the system's temporary directory in a search, whose runs can be killed before they clean up.
pub(crate) static PARENT: Lock<Option<PathBuf>> = Lock::new(None);

/// A directory that is created on first use, and removed when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    root: OnceLock<PathBuf>,
    /// The subdirectories that have moved to the disk of a real program, with their new paths.
    moved: Lock<BTreeMap<PathBuf, PathBuf>>,
}

/// Returns the run's directory. It outlives the run's state, because destructors can still use the files.
pub(crate) fn directory() -> Arc<Directory> {
    Arc::clone(&state::get::<Arc<Directory>>())
}

impl Directory {
    /// Creates a subdirectory unless it exists.
    pub fn create(&self, relative: impl AsRef<Path>) -> io::Result<PathBuf> {
        if let Some(path) = self.moved.lock().get(relative.as_ref()) {
            return Ok(path.clone());
        }
        unsimulated(|| {
            if self.root.get().is_none() {
                _ = self.root.set(create_unique()?);
            }
            let path = self.root.wait().join(relative);
            fs::create_dir_all(&path).map(|()| path)
        })
    }

    /// Moves a subdirectory to a disk. Its old path stays valid.
    #[cfg(feature = "programs")]
    pub fn move_to(&self, relative: &Path, disk: &harness_vtime::Disk) -> io::Result<()> {
        if self.moved.lock().insert(relative.to_owned(), disk.path()).is_some() {
            return Ok(());
        }
        let old = self.root.get().map(|root| root.join(relative));
        let Some(old) = old.filter(|path| path.exists()) else { return Ok(()) };
        disk.import(&old)?;
        fs::remove_dir_all(&old)?;
        std::os::unix::fs::symlink(disk.path(), old)
    }

    /// Returns the name of a file in pins and reports. It leaves out what differs between runs and machines.
    pub fn shorten(&self, path: &Path) -> String {
        let short = match self.root.get().and_then(|root| path.strip_prefix(root).ok()) {
            // The first two parts name a host or a volume.
            Some(own) => own.iter().skip(2).collect(),
            None if path.is_absolute() => path.file_name().unwrap_or_default().into(),
            None => path.to_owned(),
        };
        if short.as_os_str().is_empty() { ".".to_owned() } else { short.display().to_string() }
    }

    pub fn root(&self) -> Option<PathBuf> {
        self.root.get().cloned()
    }

    /// Like [`contains`](Self::contains), with the subdirectories that have moved.
    pub fn owns(&self, path: &Path) -> bool {
        self.contains(path) || self.moved.lock().values().any(|moved| path.starts_with(moved))
    }

    pub fn contains(&self, path: &Path) -> bool {
        self.root.get().is_some_and(|root| path.starts_with(root))
    }
}

fn create_unique() -> io::Result<PathBuf> {
    static CREATED: AtomicU64 = AtomicU64::new(0);
    static GUARD: Once = Once::new();
    let of_search = PARENT.lock().clone();
    let parent = of_search.clone().unwrap_or_else(std::env::temp_dir);
    let prefix = format!("anatomy-{:07}-", std::process::id());
    if of_search.is_none() {
        let prefix = parent.join(&prefix);
        // A run's own thread cannot start programs.
        GUARD.call_once(|| {
            if state::is_active() { outside(|| start_guard(prefix)) } else { start_guard(prefix) }
        });
    }
    loop {
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("{prefix}{number:06}"));
        match DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            result => return result.and_then(|()| path.canonicalize()),
        }
    }
}

/// Starts a shell that waits for the end of this process. If that was killed, the shell removes its
/// directories, and kills what the runs of a search have started.
fn start_guard(prefix: PathBuf) {
    const SCRIPT: &str = r#"read -r _
        for file in "$0"*/*.group; do group=${file##*/}; kill -9 "-${group%.group}"; done
        rm -rf -- "$0"* || { sleep 1; rm -rf -- "$0"*; }"#;
    let mut command = Command::new("/bin/sh");
    command.args(["-c", SCRIPT]).arg(prefix).process_group(0);
    // Without a shell, only the clean-up after a kill is lost.
    let guard = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    // Its input stays open until this process ends.
    std::mem::forget(guard);
}

impl Drop for Directory {
    fn drop(&mut self) {
        _ = self.root.get().map(fs::remove_dir_all);
    }
}
