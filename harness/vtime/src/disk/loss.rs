//! The result of a power loss.

use std::path::PathBuf;

/// The most files that a description names.
const FILES_MAX: usize = 3;

/// What a power loss has undone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loss {
    /// The files that have lost all their unsynced writes.
    pub lost: Vec<PathBuf>,
    /// The files that have kept a part of them.
    pub torn: Vec<PathBuf>,
    /// The number of creations, renames and removals.
    pub names: usize,
}

impl Loss {
    /// Returns a sentence about `machine`, or `None` if nothing was lost.
    pub fn describe(&self, machine: &str) -> Option<String> {
        let names = match self.names {
            0 => None,
            1 => Some("one creation, renaming or removal of a file".to_owned()),
            count => Some(format!("{count} creations, renamings or removals of files")),
        };
        let parts = [
            list(&self.lost).map(|files| format!("the unsynced writes to {files}")),
            list(&self.torn).map(|files| format!("a part of the unsynced writes to {files}")),
            names,
        ];
        let parts = Vec::from_iter(parts.into_iter().flatten());
        (!parts.is_empty()).then(|| format!("{machine} has lost {}", parts.join("; ")))
    }
}

fn list(paths: &[PathBuf]) -> Option<String> {
    let names = Vec::from_iter(paths.iter().map(|path| path.display().to_string()));
    let (last, others) = names.split_last()?;
    Some(match names.len() {
        1 => last.clone(),
        2..=FILES_MAX => format!("{} and {last}", others.join(", ")),
        count => format!("{count} files"),
    })
}
