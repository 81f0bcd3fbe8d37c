//! What a power loss does to a disk, and its result.

use std::path::PathBuf;

use super::Change;

/// The most files that a description names in one list.
const FILES_MAX: usize = 5;

/// What a power loss does to the changes that are not durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The seed decides for each file, and for the names.
    Random(u64),
    /// All changes are lost.
    All,
    /// Names and truncations survive, but no written byte does.
    Data,
    /// Names survive, and the first half of the changed sectors of each file.
    Torn,
    /// Names and lengths survive, but appended bytes read as zeros.
    Zeros,
}

/// What a power loss has undone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// The files that have lost all their unsynced writes.
    pub lost: Vec<PathBuf>,
    /// The files that have kept a part of them.
    pub torn: Vec<PathBuf>,
    /// The files that end with zeros in place of them.
    pub zeroed: Vec<PathBuf>,
    /// The creations, renames and removals, the oldest first.
    pub(super) names: Vec<Change>,
    /// What ext4 does that would have prevented a part of this.
    pub(super) stricter: Option<&'static str>,
}

impl Loss {
    /// Returns a sentence about `machine`, or `None` if nothing was lost.
    pub fn describe(&self, machine: &str) -> Option<String> {
        let files = |paths: &[PathBuf]| list(paths.iter().map(|path| path.display().to_string()));
        let parts = [
            files(&self.lost).map(|files| format!("the unsynced writes to {files}")),
            files(&self.torn).map(|files| format!("a part of the unsynced writes to {files}")),
            files(&self.zeroed).map(|files| format!("the end of {files}, which reads as zeros")),
            list(self.names.iter().map(Change::to_string)),
        ];
        let parts = Vec::from_iter(parts.into_iter().flatten());
        let note = self
            .stricter
            .map_or_default(|it| format!(" (POSIX allows this, but by default ext4 {it})"));
        (!parts.is_empty()).then(|| format!("{machine} has lost {}{note}", parts.join("; ")))
    }

    pub(super) fn paths_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let names = self.names.iter_mut().flat_map(|change| match change {
            Change::Create(path) | Change::Remove(path) => vec![path],
            Change::Rename(from, to) | Change::Exchange(from, to) => vec![from, to],
        });
        self.lost.iter_mut().chain(&mut self.torn).chain(&mut self.zeroed).chain(names)
    }
}

fn list(items: impl Iterator<Item = String>) -> Option<String> {
    let mut items = Vec::from_iter(items);
    let last = match items.len().checked_sub(FILES_MAX) {
        Some(more @ 2..) => {
            items.truncate(FILES_MAX);
            format!("{more} more")
        }
        _ => items.pop()?,
    };
    Some(if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) })
}

#[test]
fn long_list_names_its_first_files() {
    let of = |count: u8| list((0..count).map(|number| number.to_string()));
    let texts = [1, 2, 6, 9].map(|count| of(count).unwrap());
    assert_eq!(texts, ["0", "0 and 1", "0, 1, 2, 3, 4 and 5", "0, 1, 2, 3, 4 and 4 more"]);
    assert_eq!(of(0), None);
}
