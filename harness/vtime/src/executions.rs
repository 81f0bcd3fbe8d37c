//! Tells an observer which files the programs execute. Without an observer, no file is looked at.
//!
//! Observing changes nothing in the run.

use std::fs;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::process::Process;
use crate::task::Task;

/// It belongs to the process, because each run has a new thread that its caller cannot reach.
static OBSERVER: OnceLock<fn(&Execution)> = OnceLock::new();

/// A binary or a script that a process has just executed.
pub struct Execution<'a> {
    /// The path that the process sees.
    pub path: &'a Path,
    /// The path at which the observer can read it, until the observer returns.
    pub source: &'a Path,
}

/// Calls `observer` at each `exec` of the programs that this process drives from now on. A script is followed by its
/// interpreter. The first observer stays.
pub fn observe_executions(observer: fn(&Execution)) {
    OBSERVER.get_or_init(|| observer);
}

/// Reports the program that a stopped thread has just begun.
pub(crate) fn report(process: &Process, task: &Task) {
    let Some(observer) = OBSERVER.get() else { return };
    let binary = PathBuf::from(format!("/proc/{}/exe", task.tid));
    let executed = executed_path(process, task);
    // That file has been reported before, or it is our own binary, which `probe` starts.
    if executed.as_deref() == Some(Path::new("/proc/self/exe")) {
        return;
    }
    if let Some(path) = executed
        && let Some(file) = task.look_up(&path)
    {
        let source = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        observer(&Execution { path: &path, source: &source });
        if inode(&source) == inode(&binary) {
            return;
        }
    }
    if let Ok(path) = fs::read_link(&binary) {
        observer(&Execution { path: &path, source: &binary });
    }
}

/// Returns the path that was passed to `exec`, as an absolute one.
pub(crate) fn executed_path(process: &Process, task: &Task) -> Option<PathBuf> {
    let given = process.read_path(process.auxiliary(libc::AT_EXECFN)?).ok()?;
    Some(task.absolute(libc::AT_FDCWD, &given)?.components().collect())
}

fn inode(path: &Path) -> Option<[u64; 2]> {
    path.metadata().ok().map(|file| [file.dev(), file.ino()])
}
