//! Tells the progress of a search about slow work in the process of a run, such as the preparation of a disk.

use std::path::Path;

const FILE: &str = "activity";

/// Makes this process and its forks note such work in the directory of a search.
pub(crate) fn keep_in(_directory: &Path) {
    #[cfg(feature = "programs")]
    harness_programs::note_activity_in(_directory.join(FILE));
}

/// Returns the end of a line of progress.
pub(crate) fn read(directory: &Path) -> String {
    std::fs::read_to_string(directory.join(FILE)).map_or_default(|text| format!("; {text}"))
}
