//! The names that glibc's headers select with `_FILE_OFFSET_BITS=64` or `_FORTIFY_SOURCE`.
//!
//! glibc's own versions would bypass our functions. A call that fails its check still goes to glibc, which aborts.

use std::ffi::{c_char, c_int, c_void};

use libc::{PATH_MAX, nfds_t, pollfd, sockaddr, socklen_t};

use super::files::{Name, needs_mode};

overrides! {
    fn fcntl64(fd: c_int, command: c_int; ... value: usize) -> c_int {
        Some(libc::fcntl(fd, command, value))
    }

    fn __open_2(path: Name, flags: c_int) -> c_int {
        (!needs_mode(flags)).then(|| libc::open(path, flags))
    }

    fn __open64_2(path: Name, flags: c_int) -> c_int {
        Some(__open_2(path, flags))
    }

    fn __openat_2(directory: c_int, path: Name, flags: c_int) -> c_int {
        (!needs_mode(flags)).then(|| libc::openat(directory, path, flags))
    }

    fn __openat64_2(directory: c_int, path: Name, flags: c_int) -> c_int {
        Some(__openat_2(directory, path, flags))
    }

    fn __read_chk(fd: c_int, to: *mut c_void, room: usize, capacity: usize) -> isize {
        (room <= capacity).then(|| libc::read(fd, to, room))
    }

    fn __recv_chk(fd: c_int, to: *mut c_void, room: usize, capacity: usize, flags: c_int) -> isize {
        (room <= capacity).then(|| libc::recv(fd, to, room, flags))
    }

    fn __recvfrom_chk(
        fd: c_int, to: *mut c_void, room: usize, capacity: usize, flags: c_int,
        sender: *mut sockaddr, length: *mut socklen_t
    ) -> isize {
        (room <= capacity).then(|| libc::recvfrom(fd, to, room, flags, sender, length))
    }

    fn __poll_chk(entries: *mut pollfd, length: nfds_t, millis: c_int, capacity: usize) -> c_int {
        (length as usize <= capacity / size_of::<pollfd>()).then(|| libc::poll(entries, length, millis))
    }

    fn __readlink_chk(path: Name, to: *mut c_char, room: usize, capacity: usize) -> isize {
        (room <= capacity).then(|| libc::readlink(path, to, room))
    }

    fn __readlinkat_chk(directory: c_int, path: Name, to: *mut c_char, room: usize, capacity: usize) -> isize {
        (room <= capacity).then(|| libc::readlinkat(directory, path, to, room))
    }

    fn __realpath_chk(path: Name, to: *mut c_char, capacity: usize) -> *mut c_char {
        (PATH_MAX as usize <= capacity).then(|| libc::realpath(path, to))
    }

    fn __gethostname_chk(to: *mut c_char, room: usize, capacity: usize) -> c_int {
        (room <= capacity).then(|| libc::gethostname(to, room))
    }
}
