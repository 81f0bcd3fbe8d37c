//! The file to which the SDKs of Antithesis write the results of a program's assertions.
//!
//! They need a regular file, and older ones truncate it at each start. So an `open` of its path gets a file in memory
//! that belongs to the process. That also works on a read-only root, and without namespaces.

use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{Read, Seek};
use std::path::Path;

use rustix::fs::{MemfdFlags, OFlags, fcntl_setfl, memfd_create};
use rustix::io::Errno;

use super::Scheduler;
use super::syscalls::Effect;
use crate::calls::Call;

/// The variable that lets a program report its assertions, and its value.
pub const ASSERTIONS: (&str, &str) = ("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/assertions.jsonl");

/// The file of one process.
pub(super) struct Report {
    file: File,
    /// Its device and inode.
    inode: [u64; 2],
    /// The line that has no end yet.
    open: Vec<u8>,
}

impl Report {
    /// Empties the file, and adds its lines to `lines`. An unfinished line is added each time that it grows, because
    /// the program may never finish it.
    fn drain(&mut self, lines: &mut Vec<String>) {
        if self.file.metadata().is_ok_and(|it| it.len() > 0) {
            let read = self.file.rewind().and_then(|()| self.file.read_to_end(&mut self.open));
            let _ = read.and_then(|_| self.file.set_len(0));
            let end = memchr::memrchr(b'\n', &self.open).map_or(0, |at| at + 1);
            let text = String::from_utf8_lossy(&self.open);
            lines.extend(text.lines().filter(|it| !it.trim().is_empty()).map(str::to_owned));
            self.open.drain(..end);
        }
    }
}

impl Scheduler {
    /// Executes an `open` for writing.
    pub(super) fn open_to_write(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let first = usize::from(call == Call::openat);
        let (address, flags) = (arguments[first], arguments[first + 1] as i32);
        let path = self.process(index).read_path(address).unwrap_or_default();
        self.has_terminals |= path.ends_with("ptmx");
        if path != Path::new(ASSERTIONS.1) {
            return self.file(index, call, arguments);
        }
        let report = match self.reports.entry(self.threads[index].pid) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let file = memfd_create("assertions", MemfdFlags::CLOEXEC)?;
                // A write then finds the end also after we have emptied the file.
                fcntl_setfl(&file, OFlags::APPEND)?;
                let inode = rustix::fs::fstat(&file).map(|it| [it.st_dev, it.st_ino])?;
                self.reported.push(String::new());
                new.insert(Report { file: file.into(), inode, open: Vec::new() })
            }
        };
        report.drain(&mut self.reported);
        let fd = rustix::io::fcntl_dupfd_cloexec(&report.file, 0)?;
        Ok(Effect::Descriptor { fd, is_closed_by_exec: flags & libc::O_CLOEXEC != 0 })
    }

    /// Makes the `struct stat` of an assertion file describe a terminal, and returns whether it was one. The C++ SDK
    /// never flushes, but glibc flushes each line that goes to a terminal.
    pub(super) fn disguise_report(&self, stat: &mut [u64]) -> bool {
        const PTY_MAJOR: u32 = 136;
        let [device, inode, _, mode, _, rdev, ..] = stat else { return false };
        let is_report = self.reports.values().any(|it| it.inode == [*device, *inode]);
        if is_report {
            *mode = (*mode & !u64::from(libc::S_IFMT)) | u64::from(libc::S_IFCHR);
            *rdev = rustix::fs::makedev(PTY_MAJOR, 0);
        }
        is_report
    }

    /// Returns the lines that the processes have reported since the last call.
    pub fn take_reports(&mut self) -> Vec<String> {
        // The numbers of the kernel can wrap around, so their order differs between runs.
        let mut lines = std::mem::take(&mut self.reported);
        let known = lines.len();
        let mut all: Vec<Vec<String>> = Vec::new();
        self.reports.retain(|pid, report| {
            report.drain(&mut lines);
            all.extend((lines.len() > known).then(|| lines.split_off(known)));
            self.processes.contains_key(pid)
        });
        all.sort();
        lines.extend(all.into_iter().flatten());
        lines
    }
}
