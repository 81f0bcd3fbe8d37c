//! Lets a program restart on a root whose overlays a [snapshot](crate::Snapshot) keeps mounted.
//!
//! The kernel refuses a second overlay with the same upper or work directory, or warns in its log. So the restart gets
//! new ones, and the files move there. They keep their inodes, and the first overlay is valid again when they return.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;

use super::files;
use super::root::Root;

/// The extension of the snapshot's own directories while they are set aside.
const HELD: &str = "held";

impl Root {
    /// Notes that its mounts outlive its program.
    pub(crate) fn hold(&self) {
        self.is_held.store(true, Relaxed);
    }

    /// Returns the mount point and the upper directory of each overlay.
    pub(crate) fn overlays(&self) -> impl Iterator<Item = (&Path, &Path)> {
        let overlays = self.layers.iter().filter(|(_, places)| places.len() > 1);
        overlays.map(|(point, places)| (point.as_path(), places[0].as_path()))
    }

    /// Must be called before it is mounted.
    pub(super) fn lend(&self) -> io::Result<()> {
        if !self.is_held.swap(false, Relaxed) {
            return Ok(());
        }
        for (_, upper) in self.overlays() {
            let status = upper.metadata()?;
            for directory in directories(upper) {
                fs::rename(&directory, directory.with_extension(HELD))?;
                fs::create_dir(directory)?;
            }
            move_entries(&upper.with_extension(HELD), upper)?;
            fs::set_permissions(upper, status.permissions())?;
            files::copy_time(&status, upper)?;
            // A restart in a cold run changes no time.
            let id = |file: &fs::Metadata| [file.dev(), file.ino()];
            self.store.dates.transfer(id(&status), id(&upper.metadata()?));
            for entry in fs::read_dir(upper)? {
                self.store.dates.conceal_change(id(&entry?.metadata()?));
            }
        }
        Ok(())
    }

    /// Undoes [`Root::lend`] of a copy of this process.
    pub(crate) fn take_back(&self) -> io::Result<()> {
        for (_, upper) in self.overlays().filter(|(_, upper)| upper.with_extension(HELD).exists()) {
            move_entries(upper, &upper.with_extension(HELD))?;
            for directory in directories(upper) {
                self.store.remove(&directory);
                fs::rename(directory.with_extension(HELD), directory)?;
            }
        }
        Ok(())
    }
}

fn directories(upper: &Path) -> [PathBuf; 2] {
    [upper.to_owned(), upper.with_file_name("work")]
}

fn move_entries(from: &Path, to: &Path) -> io::Result<()> {
    let names = files::names(from)?;
    names.iter().try_for_each(|name| fs::rename(from.join(name), to.join(name)))?;
    files::arrange(to, &names).map(drop)
}
