//! The end of a sync, and who hears of its failure.
//!
//! Linux reports lost writes once to each description of the file that was open at the time. Such a description gets a
//! mark, which `dup` and `fork` then share as they should.

use std::os::fd::{AsFd, OwnedFd};

use harness_sim::program_driver;
use rustix::fs::SeekFrom;
use rustix::io::Errno;

use crate::disk::{Disk, Synced};
use crate::kernel::{self, Reply};
use crate::scheduler::Scheduler;

/// The mark is a signal for `O_ASYNC`, which does nothing for a regular file.
const MARK: i32 = 63;

/// A call that waits for the disk.
#[derive(Clone)]
pub(crate) struct Syncing {
    pub synced: Synced,
    pub descriptor: Option<i32>,
    /// The result of the call if the sync succeeds.
    pub reply: Reply,
    /// The position to which the descriptor returns otherwise.
    pub position: Option<u64>,
}

impl Scheduler {
    pub(in crate::scheduler) fn end_sync(
        &self,
        index: usize,
        sync: &Syncing,
    ) -> Result<Reply, Errno> {
        let Some(&Err(error)) = sync.synced.get() else { return Ok(sync.reply) };
        self.mark_descriptions();
        if let Some(Ok(file)) = sync.descriptor.map(|it| self.process(index).descriptor(it)) {
            _ = take_error(&file);
            sync.position.inspect(|it| _ = rustix::fs::seek(&file, SeekFrom::Start(*it)));
        }
        Err(error)
    }

    /// Marks the descriptions of the files that have lost writes since the last call.
    pub(super) fn mark_descriptions(&self) {
        for (disk, inode) in self.settings.disk.iter().flat_map(Disk::take_failed) {
            for process in self.processes.values() {
                let files = process.descriptors().flat_map(|number| process.descriptor(number));
                let is_affected = |file: &OwnedFd| {
                    rustix::fs::fstat(file)
                        .is_ok_and(|it| it.st_ino == inode && disk.has_device(it.st_dev))
                };
                files
                    .filter(is_affected)
                    .for_each(|file| _ = kernel::set_io_signal(file.as_fd(), MARK));
            }
        }
    }
}

/// Fails once if the description has a mark.
pub(super) fn take_error(file: &OwnedFd) -> Result<(), Errno> {
    if kernel::io_signal(file.as_fd()) != Ok(MARK) {
        return Ok(());
    }
    program_driver::note_disk_error();
    kernel::set_io_signal(file.as_fd(), 0).and(Err(Errno::IO))
}
