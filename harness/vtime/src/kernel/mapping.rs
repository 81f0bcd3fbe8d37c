//! The file of a running program as bytes, of which only those that we look at are read.

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::marker::PhantomData;

use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};

/// A file that a process is executing, so the kernel refuses writes to it.
pub(crate) struct Executed(File);

pub(crate) struct Mapping<'a>(*mut c_void, usize, PhantomData<&'a Executed>);

impl Executed {
    /// Opens the program of a process that is stopped, and so stays in it.
    pub fn by(pid: i32) -> io::Result<Self> {
        File::open(format!("/proc/{pid}/exe")).map(Executed)
    }

    pub fn file(&self) -> &File {
        &self.0
    }

    pub fn map(&self) -> io::Result<Mapping<'_>> {
        let file = &self.0;
        let size = file.metadata()?.len() as usize;
        // SAFETY: the kernel chooses a new place.
        let start = unsafe {
            mmap(std::ptr::null_mut(), size, ProtFlags::READ, MapFlags::PRIVATE, file, 0)
        }?;
        Ok(Mapping(start, size, PhantomData))
    }
}

impl Mapping<'_> {
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the mapping has this size, and an executed file does not change.
        unsafe { std::slice::from_raw_parts(self.0.cast(), self.1) }
    }
}

impl Drop for Mapping<'_> {
    fn drop(&mut self) {
        // SAFETY: this is our mapping, and nothing borrows it.
        let _ = unsafe { munmap(self.0, self.1) };
    }
}
