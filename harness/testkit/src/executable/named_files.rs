//! Finds the files that a command names, so that a cache notices their changes.
//!
//! A word can be a line for a shell, or a flag with a value, so each part of it counts. A needless file only renews the
//! cache too often, but a missing one lets a changed program pass.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The characters beside a path in a line of a shell, in a flag or in a list.
const SEPARATORS: [char; 11] = [';', '&', '|', '(', ')', '<', '`', '=', ',', ':', '\n'];
/// The variables whose values come from the test.
const FURNISHED: [&str; 2] = ["KUBECONFIG", "TMPDIR"];

type Variables<'a> = &'a dyn Fn(&str) -> Option<OsString>;

/// Returns the files in `directory` and in the folders that the words name, and then the programs of the `PATH`.
pub(super) fn find(words: &[OsString], directory: &Path, variable: Variables<'_>) -> Vec<PathBuf> {
    let mut texts = BTreeSet::new();
    for word in words.iter().filter_map(|it| it.to_str()) {
        add_parts(&expand(&without_outputs(word), variable), &mut texts);
    }
    let parts = words.iter().map(PathBuf::from).chain(texts.into_iter().map(PathBuf::from));
    let parts: BTreeSet<_> = parts.filter(|it| !it.as_os_str().is_empty()).collect();
    let mut paths = Vec::from_iter(parts.iter().map(|it| directory.join(it)));
    // The folder of a `cd`, or that of an image. A saved one has the digests of all its files in one of these two.
    for folder in paths.clone().into_iter().filter(|it| it.is_dir()) {
        paths.extend(["index.json", "manifest.json"].map(|it| folder.join(it)));
        paths.extend(parts.iter().map(|it| folder.join(it.strip_prefix("/").unwrap_or(it))));
    }
    let search = variable("PATH").unwrap_or_default();
    for name in parts.iter().filter(|it| it.components().count() == 1) {
        let mut programs = std::env::split_paths(&search).map(|it| directory.join(it).join(name));
        paths.extend(programs.find(|it| it.is_file()));
    }
    let mut seen = BTreeSet::new();
    paths.retain(|it| it.is_file() && seen.insert(it.clone()));
    paths
}

/// Leaves out the targets of `>`, which every run changes.
fn without_outputs(line: &str) -> String {
    let mut parts = line.split('>');
    let first = parts.next().unwrap_or_default().to_owned();
    let is_target = |c: char| !c.is_whitespace() && !SEPARATORS.contains(&c);
    parts.fold(first, |all, it| all + " " + it.trim_start().trim_start_matches(is_target))
}

/// Replaces `$NAME`, `${NAME}` and `~`.
fn expand(line: &str, variable: Variables<'_>) -> String {
    let line = line.replace("~/", "$HOME/");
    let mut parts = line.split('$');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let part = part.strip_prefix('{').unwrap_or(part);
        let rest = part.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        match &part[..part.len() - rest.len()] {
            "PWD" => text += ".",
            name if name.is_empty() || FURNISHED.contains(&name) => text += "$",
            name => text += &variable(name).unwrap_or_default().to_string_lossy(),
        }
        text += rest.strip_prefix('}').unwrap_or(rest);
    }
    text
}

fn add_parts(text: &str, all: &mut BTreeSet<String>) {
    if all.insert(text.to_owned()) {
        let words = shlex::split(text);
        let words = words.unwrap_or_else(|| text.split_whitespace().map(str::to_owned).collect());
        words.iter().for_each(|word| add_parts(word, all));
        text.split(SEPARATORS).for_each(|part| add_parts(part, all));
    }
}

#[test]
fn program_is_found_in_any_form_of_a_command() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
    let variable = |name: &str| match name {
        "HOME" | "PATH" => Some(directory.join("src").into()),
        "PROGRAM" => Some("src/lib.rs".into()),
        "KUBECONFIG" => Some("Cargo.toml".into()),
        _ => None,
    };
    for word in [
        "src/lib.rs",
        "--script=src/lib.rs",
        "exec ./src/lib.rs -kubeconfig $KUBECONFIG",
        "true&&'src/lib.rs' --flag 2>> Cargo.toml",
        "true >Cargo.toml;src/lib.rs",
        "sh -c \"exec $PWD/src/lib.rs --flag\"",
        "cd src && exec ./lib.rs",
        "exec \"${PROGRAM}\"",
        "exec ~/lib.rs",
        "exec lib.rs # it's on the PATH",
    ] {
        let found = find(&["sh", "-c", word].map(OsString::from), directory, &variable);
        assert_eq!(found, [directory.join("src/lib.rs")], "{word}");
    }
}
