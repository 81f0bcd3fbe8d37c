//! C code that is compiled with `_FILE_OFFSET_BITS=64` or `_FORTIFY_SOURCE` calls glibc under other names.
#![allow(unsafe_code, reason = "calls C functions")]

use std::ffi::{CStr, CString, c_char, c_int};
use std::net::UdpSocket;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::ptr::null_mut;

use anatomy_cluster::{Chaos, sim};
use libc::{AT_FDCWD, O_RDONLY, pollfd};
use tokio::time::sleep;

use crate::inconclusive::{add_writer, assert_inconclusive};
use crate::secs;

unsafe extern "C" {
    fn fcntl64(fd: c_int, command: c_int, ...) -> c_int;
    fn __read_chk(fd: c_int, to: *mut u8, room: usize, capacity: usize) -> isize;
    fn __recv_chk(fd: c_int, to: *mut u8, room: usize, capacity: usize, flags: c_int) -> isize;
    fn __recvfrom_chk(
        fd: c_int,
        to: *mut u8,
        room: usize,
        capacity: usize,
        flags: c_int,
        sender: *mut u8,
        length: *mut u32,
    ) -> isize;
    fn __poll_chk(entries: *mut pollfd, length: usize, millis: c_int, capacity: usize) -> c_int;
    fn __gethostname_chk(to: *mut u8, room: usize, capacity: usize) -> c_int;
    fn __open64_2(path: *const c_char, flags: c_int) -> c_int;
    fn __openat64_2(directory: c_int, path: *const c_char, flags: c_int) -> c_int;
}

#[test]
fn other_names_reach_a_simulated_socket() {
    sim().run(async |sim| {
        sim.client("a", async |_| {
            let socket = UdpSocket::bind("127.0.0.1:7000")?;
            let fd = socket.as_raw_fd();
            let mut buffer = [0; 8];
            // SAFETY: each call gets the size of its buffer.
            unsafe {
                assert_eq!(fcntl64(fd, libc::F_SETFL, libc::O_NONBLOCK), 0);
                assert_eq!(fcntl64(fd, libc::F_GETFL), libc::O_RDWR | libc::O_NONBLOCK);
                for size in 1..=3 {
                    socket.send_to(&buffer[..size], "127.0.0.1:7000")?;
                }
                sleep(secs(1)).await;
                let mut entry = pollfd { fd, events: libc::POLLIN, revents: 0 };
                assert_eq!(__poll_chk(&raw mut entry, 1, 0, size_of_val(&entry)), 1);
                assert_eq!(entry.revents, libc::POLLIN);
                let to = buffer.as_mut_ptr();
                assert_eq!(__read_chk(fd, to, 8, 8), 1);
                assert_eq!(__recv_chk(fd, to, 8, 8, 0), 2);
                assert_eq!(__recvfrom_chk(fd, to, 8, 8, 0, null_mut(), null_mut()), 3);
                assert_eq!(__gethostname_chk(to, 8, 8), 0);
            }
            assert_eq!(CStr::from_bytes_until_nul(&buffer)?, c"a");
            anatomy_cluster::Result::<()>::Ok(())
        })
        .await
    });
}

#[test]
fn other_names_of_open_do_not_hide_a_read() {
    // SAFETY: both get a C string.
    let opens: [fn(&CStr) -> c_int; 2] = [
        |path| unsafe { __open64_2(path.as_ptr(), O_RDONLY) },
        |path| unsafe { __openat64_2(AT_FDCWD, path.as_ptr(), O_RDONLY) },
    ];
    for open in opens {
        let search = sim().budget(8).try_search(async |sim| {
            let path = add_writer(sim, false);
            sim.chaos("db", &[Chaos::PowerLoss]);
            sleep(secs(3)).await;
            let fd = open(&CString::new(path.as_os_str().as_encoded_bytes())?);
            // After an early power loss, there is no file.
            if fd >= 0 {
                // SAFETY: nothing else owns the descriptor.
                drop(unsafe { OwnedFd::from_raw_fd(fd) });
            }
            Ok(())
        });
        assert_inconclusive(search, "the test reads state, but power");
    }
}
