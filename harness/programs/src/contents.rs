//! Looks into the file system of a container, as its runtime does before the start.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use harness_vtime::Root;

/// The list of users.
pub const USERS: &str = "/etc/passwd";
/// The list of groups.
pub const GROUPS: &str = "/etc/group";

/// Returns the path of a program in the container.
pub fn find_program(
    root: &Root,
    name: &OsStr,
    search_path: Option<&OsStr>,
    directory: &Path,
) -> Option<PathBuf> {
    let is_program = |path: &PathBuf| {
        let file = root.find(path).and_then(|place| place.metadata().ok());
        file.is_some_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
    };
    let folders = match name.as_encoded_bytes().contains(&b'/') {
        true => vec![PathBuf::new()],
        false => std::env::split_paths(search_path?).collect(),
    };
    folders.into_iter().map(|folder| directory.join(folder).join(name)).find(is_program)
}

/// Returns the fields of a line of [`USERS`] or [`GROUPS`], by its first field or by the number in its third.
pub fn find_entry(root: &Root, file: &Path, name: &str) -> Option<Vec<String>> {
    let number = name.parse::<u32>().ok();
    entries(root, file).into_iter().find(|it| match number {
        Some(_) => it.get(2).and_then(|own| own.parse().ok()) == number,
        None => it[0] == name,
    })
}

/// Returns the home of a user.
pub fn find_home(root: &Root, user: u32) -> String {
    let entry = find_entry(root, Path::new(USERS), &user.to_string()).unwrap_or_default();
    entry.into_iter().nth(5).unwrap_or_else(|| "/".to_owned())
}

/// Returns the groups that list a user as their member.
pub fn find_memberships(root: &Root, user: u32) -> Vec<u32> {
    let Some(entry) = find_entry(root, Path::new(USERS), &user.to_string()) else {
        return Vec::new();
    };
    let has_user =
        |it: &Vec<String>| it.get(3).is_some_and(|it| it.split(',').any(|it| it == entry[0]));
    entries(root, Path::new(GROUPS))
        .into_iter()
        .filter(has_user)
        .filter_map(|it| it[2].parse().ok())
        .collect()
}

fn entries(root: &Root, file: &Path) -> Vec<Vec<String>> {
    let bytes = root.find(file).filter(|it| it.is_file()).and_then(|it| fs::read(it).ok());
    let fields = |line: &str| line.trim().split(':').map(str::to_owned).collect();
    String::from_utf8_lossy(&bytes.unwrap_or_default()).lines().map(fields).collect()
}
