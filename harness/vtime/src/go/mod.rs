//! What we change in the memory of a Go program.

mod counter;
mod functions;
mod sites;

use std::fs::File;
use std::os::unix::fs::MetadataExt;

pub(crate) use counter::{Counter, Reader};
pub(crate) use functions::is_selected;
pub(crate) use sites::{Sites, located};

/// The device, the inode and the time of the last change of a file.
pub(crate) type Version = (u64, u64, i64, i64);

pub(crate) fn version(program: &File) -> Option<Version> {
    program.metadata().ok().map(|it| (it.dev(), it.ino(), it.ctime(), it.ctime_nsec()))
}
