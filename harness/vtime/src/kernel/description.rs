//! The results of `fstat` and `statx` as the words that a program gets.

use std::os::fd::{AsRawFd, BorrowedFd};

use rustix::io::Errno;

use super::spawn::check;

/// Returns the `struct stat` of x86-64.
pub(crate) fn stat_words(fd: BorrowedFd<'_>) -> Result<Vec<u64>, Errno> {
    let mut words = vec![0_u64; 18];
    // SAFETY: the structure has at most this size on every processor.
    let result = unsafe { libc::syscall(libc::SYS_fstat, fd.as_raw_fd(), words.as_mut_ptr()) };
    check(result as i32).map(|()| words)
}

/// Returns a `struct statx` with the fields of a mask.
pub(crate) fn statx_words(fd: BorrowedFd<'_>, mask: u32) -> Result<Vec<u64>, Errno> {
    let (mut words, fd, flags) = (vec![0_u64; 32], fd.as_raw_fd(), libc::AT_EMPTY_PATH);
    // SAFETY: the structure has this size, and the string ends with a zero.
    let result = unsafe {
        libc::syscall(libc::SYS_statx, fd, c"".as_ptr(), flags, mask, words.as_mut_ptr())
    };
    check(result as i32).map(|()| words)
}
