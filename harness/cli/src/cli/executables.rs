//! Records the files that a run's real programs execute, so that `replay` can name the one that differs.
//!
//! Only `run` and `replay` record them. A file is hashed once, however many processes execute it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use harness_env::Lock;
use harness_scenario::{escape, given_programs};
use harness_world::Execution;

/// The most files that are listed for each kind of difference. Later ones are usually consequences.
const LISTED_MAX: usize = 5;

static RECORDING: LazyLock<Lock<Recording>> = LazyLock::new(Lock::default);

/// An executed binary or script.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Executable {
    /// Its path in the simulation.
    pub path: String,
    /// The hash of its content.
    pub hash: String,
}

#[derive(Default)]
struct Recording {
    hashed: BTreeSet<FileVersion>,
    executables: Vec<Executable>,
}

/// Identifies a file without reading it. The inode cannot, because each container has its own device numbers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileVersion {
    path: PathBuf,
    size: u64,
    modified: Option<SystemTime>,
}

/// Begins a new recording, for the one run that this process executes next.
pub fn start_recording() {
    *RECORDING.lock() = Recording::default();
    harness_world::observe_executions(|execution| RECORDING.lock().add(execution));
}

/// Returns the recorded files in the order of their first execution.
pub fn recorded() -> Vec<Executable> {
    RECORDING.lock().executables.clone()
}

impl Recording {
    fn add(&mut self, execution: &Execution) {
        let Ok(file) = execution.source.metadata() else { return };
        let path = execution.path.to_owned();
        if !self.hashed.insert(FileVersion {
            path,
            size: file.len(),
            modified: file.modified().ok(),
        }) {
            return;
        }
        let hash = given_programs::hash(&[execution.source.to_owned()]);
        let executable = Executable {
            path: execution.path.to_string_lossy().into_owned(),
            hash: hash.unwrap_or_else(|_| "unknown".to_owned()),
        };
        if !self.executables.contains(&executable) {
            self.executables.push(executable);
        }
    }
}

/// Returns a line for each file that has changed, or that only one of two runs executed.
pub fn differences(original: &[Executable], current: &[Executable]) -> String {
    let mut changed = Vec::new();
    let mut added = Vec::new();
    for file in current.iter().filter(|file| !original.contains(file)) {
        let path = escape::terminal(&file.path);
        match find(original, &file.path) {
            Some(before) => changed.push(format!(
                "{path} has changed: its hash is {}, and was {} in the original run\n",
                file.hash,
                escape::terminal(&before.hash)
            )),
            None => added.push(format!("only this run executed {path}\n")),
        }
    }
    let missing = original.iter().filter(|file| find(current, &file.path).is_none());
    let missing = missing
        .map(|file| format!("only the original run executed {}\n", escape::terminal(&file.path)));
    [changed, added, missing.collect()].map(shorten).concat()
}

fn find<'a>(files: &'a [Executable], path: &str) -> Option<&'a Executable> {
    files.iter().find(|file| file.path == path)
}

fn shorten(lines: Vec<String>) -> String {
    match lines.split_at_checked(LISTED_MAX) {
        Some((listed, rest @ [_, ..])) => format!("{}  and {} more\n", listed.concat(), rest.len()),
        _ => lines.concat(),
    }
}
