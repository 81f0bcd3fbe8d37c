//! Finds the users' pages: the READMEs, and `docs` without `contributors`.

use std::fs;
use std::path::{Path, PathBuf};

/// The pages outside `docs`.
pub const READMES: [&str; 3] =
    ["README.md", "harness/cluster/README.md", "harness/testkit/README.md"];

/// Returns the repository's root directory.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns each page's path from the root, and its text.
pub fn all() -> Vec<(String, String)> {
    let mut paths = Vec::from(READMES.map(str::to_owned));
    collect("docs", &mut paths);
    paths.sort();
    let read = |path: String| {
        let text = fs::read_to_string(root().join(&path)).expect(&path);
        (path, text)
    };
    paths.into_iter().map(read).collect()
}

fn collect(directory: &str, paths: &mut Vec<String>) {
    for entry in fs::read_dir(root().join(directory)).expect(directory) {
        let entry = entry.expect(directory);
        let path = format!("{directory}/{}", entry.file_name().display());
        if entry.path().is_dir() && path != "docs/contributors" {
            collect(&path, paths);
        } else if path.ends_with(".md") {
            paths.push(path);
        }
    }
}
