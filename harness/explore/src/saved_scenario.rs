//! Saves the scenarios that a search generates, and keeps those that the user has edited.
//!
//! A checksum beside each file tells an edit from the output of an earlier search. An edited file
//! stays in its place, and the new scenario becomes `NAME.2.toml`. A file without a checksum, such
//! as one from an earlier release, counts as edited.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use harness_env::real::replace_file;
use harness_scenario::Format;
use xxhash_rust::xxh3::xxh3_128;

/// Writes a scenario to `path`, or beside it if that file was edited. Returns the path that it used.
///
/// # Errors
/// A file cannot be read or written, or has a newer format.
pub fn save(path: &Path, text: &str) -> io::Result<PathBuf> {
    let path = free_path(path, text)?;
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    replace_file(&path, text)?;
    replace_file(&checksum_path(&path), checksum(text.as_bytes()))?;
    Ok(path)
}

/// Returns the path that [`save`] would use.
pub(crate) fn free_path(wanted: &Path, text: &str) -> io::Result<PathBuf> {
    let mut path = wanted.to_owned();
    let mut number = 1;
    while is_edited(&path, text)? {
        number += 1;
        path = wanted.with_extension(format!("{number}.toml"));
    }
    Ok(path)
}

fn is_edited(path: &Path, new_text: &str) -> io::Result<bool> {
    let Some(old) = read(path)? else { return Ok(false) };
    Format::SCENARIO.of_toml(&String::from_utf8_lossy(&old)).map_err(io::Error::other)?;
    Ok(old != new_text.as_bytes() && read(&checksum_path(path))? != Some(checksum(&old)))
}

fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn checksum_path(path: &Path) -> PathBuf {
    path.with_file_name(format!(".{}.sum", path.file_stem().unwrap_or_default().display()))
}

fn checksum(content: &[u8]) -> Vec<u8> {
    format!("{:032x}\n", xxh3_128(content)).into_bytes()
}

#[test]
fn generated_file_is_replaced_and_edited_file_is_kept() -> io::Result<()> {
    let directory = crate::fixtures::folder("saved");
    let [first, second, third] = ["a.toml", "a.2.toml", "a.3.toml"].map(|it| directory.join(it));
    assert_eq!(save(&first, "seed = 1")?, first);
    assert_eq!(save(&first, "seed = 2")?, first);
    std::fs::write(&first, "half an edit")?;
    assert_eq!(save(&first, "seed = 2")?, second);
    assert_eq!(save(&first, "seed = 3")?, second);
    std::fs::remove_file(checksum_path(&second))?;
    assert_eq!(free_path(&first, "seed = 3")?, second);
    assert_eq!(save(&first, "seed = 4")?, third);
    assert_eq!(std::fs::read_to_string(&first)?, "half an edit");
    std::fs::remove_dir_all(directory)
}
