//! A copy of the kernel's settings, which a privileged container changes in place of those of this machine.
//!
//! They are ordinary files, so a program reads what it has written, and nothing else follows from it.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::OnceLock;

use super::files::{self, FOLDER_MODE};
use super::store::Store;

/// The folders that are copied.
pub(crate) const FOLDERS: [&str; 2] = ["/proc/sys", "/sys/kernel/mm/transparent_hugepage"];
/// The parts of them that stay real and read-only, because they differ for each reader.
pub(crate) const LIVE: [&str; 2] = ["/proc/sys/kernel/hostname", "/proc/sys/kernel/random"];
/// The network interfaces whose settings are copied. A machine can have thousands of others.
const INTERFACES: [&str; 4] = ["all", "default", "eth0", "lo"];

/// Returns the store with the copy, in which each folder has its path without the first slash.
pub(crate) fn store() -> io::Result<&'static Store> {
    static COPY: OnceLock<Store> = OnceLock::new();
    if let Some(store) = COPY.get() {
        return Ok(store);
    }
    let store = Store::new().map_err(io::Error::other)?;
    for folder in FOLDERS.into_iter().filter(|it| Path::new(it).is_dir()) {
        copy(Path::new(folder), &store.path(&folder[1..]))?;
    }
    Ok(COPY.get_or_init(|| store))
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    files::create_folder(to, FOLDER_MODE)?;
    // A look into this folder can make the machine mount a file system.
    if from.ends_with("binfmt_misc") {
        return Ok(());
    }
    let has_interfaces = from.ends_with("conf") || from.ends_with("neigh");
    for entry in fs::read_dir(from).into_iter().flatten().flatten() {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if !entry.file_type()?.is_dir() {
            let Ok(mode) = entry.metadata().map(|it| it.mode()) else { continue };
            // Root gets no more than other users. Reading one of its own files can start an action.
            let content = if mode & 0o004 == 0 { None } else { fs::read(from).ok() };
            files::write(&to, &content.unwrap_or_default(), mode | 0o400)?;
        } else if !has_interfaces || INTERFACES.iter().any(|it| from.ends_with(it)) {
            copy(&from, &to)?;
        }
    }
    Ok(())
}
