//! The file of a running program as bytes, of which only those that we look at are read.

use std::ffi::c_void;
use std::fs::File;
use std::io;

use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};

pub(crate) struct Mapping(*mut c_void, usize);

impl Mapping {
    /// A process has to execute the file for as long as this lives, so that the kernel refuses writes to it.
    pub fn of_program(file: &File) -> io::Result<Self> {
        let size = file.metadata()?.len() as usize;
        // SAFETY: the kernel chooses a new place.
        let start = unsafe {
            mmap(std::ptr::null_mut(), size, ProtFlags::READ, MapFlags::PRIVATE, file, 0)
        }?;
        Ok(Mapping(start, size))
    }

    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the mapping has this size, and its file does not change.
        unsafe { std::slice::from_raw_parts(self.0.cast(), self.1) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this is our mapping, and nothing borrows it.
        let _ = unsafe { munmap(self.0, self.1) };
    }
}
