//! The watches of an inotify instance.
//!
//! The kernel lists them without paths. But it returns the number of a watch to whoever adds the same file again, so we
//! try the paths that the program has asked for.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::PathBuf;

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

use super::descriptors::Holder;
use super::error::{Result, refuse};
use crate::kernel;

/// No program watches this file of the machine.
const PROBE: &str = "/proc/self";

pub(super) struct Watches {
    /// By their numbers, each with the path at which we reach its file.
    watches: BTreeMap<i32, (PathBuf, WatchFlags)>,
    next_number: i32,
}

impl Watches {
    /// Changes the watches. `details` is the `fdinfo` of the instance.
    pub fn save(file: BorrowedFd<'_>, details: &str, holder: &Holder<'_>) -> Result<Self> {
        if rustix::io::ioctl_fionread(file)? > 0 {
            return refuse("has not read the events of its file watcher");
        }
        let mut unknown = BTreeMap::from_iter(details.lines().filter_map(parse));
        let more = WatchFlags::MASK_ADD | WatchFlags::DELETE_SELF;
        let (next_number, mut watches) = (inotify::add_watch(file, PROBE, more)?, BTreeMap::new());
        for path in holder.watched {
            let path = holder.root.join(path.strip_prefix("/").unwrap_or(path));
            for how in [WatchFlags::empty(), WatchFlags::DONT_FOLLOW] {
                let found = inotify::add_watch(file, &path, more | how)
                    .ok()
                    .and_then(|it| unknown.remove_entry(&it));
                watches
                    .extend(found.map(|(number, events)| (number, (path.clone(), events | how))));
            }
        }
        if !unknown.is_empty() {
            return refuse("watches a file that has been moved");
        }
        Ok(Watches { watches, next_number })
    }

    pub fn create(&self) -> Result<OwnedFd> {
        let file = inotify::init(CreateFlags::CLOEXEC)?;
        for (number, (path, events)) in &self.watches {
            kernel::set_next_watch(file.as_fd(), *number)?;
            inotify::add_watch(&file, path, *events)?;
        }
        kernel::set_next_watch(file.as_fd(), self.next_number)?;
        Ok(file)
    }
}

/// Reads a line such as `inotify wd:a ino:1f sdev:9 mask:3c6 ignored_mask:0`.
fn parse(line: &str) -> Option<(i32, WatchFlags)> {
    let field =
        |name| u32::from_str_radix(line.split(' ').find_map(|it| it.strip_prefix(name))?, 16).ok();
    Some((field("wd:")? as i32, WatchFlags::from_bits_retain(field("mask:")?)))
}
