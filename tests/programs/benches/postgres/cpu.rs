//! Counts the CPU time of all processes. `getrusage` misses those that end with their PID namespace.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::FromRawFd;
use std::time::Duration;

/// From linux/perf_event.h.
const TYPE_SOFTWARE: u64 = 1;
const TASK_CLOCK: u64 = 1;
const INHERIT: u64 = 1 << 1;
/// It needs no privileges then, and this clock still counts the time in the kernel.
const EXCLUDE_KERNEL: u64 = 1 << 5;
const CLOSE_ON_EXEC: libc::c_long = 1 << 3;

/// The clock of the calling thread, and of all threads and processes that descend from it later.
pub struct CpuClock(File);

impl CpuClock {
    pub fn start() -> Self {
        // A `struct perf_event_attr` of 64 bytes.
        let attributes =
            [TYPE_SOFTWARE | 64 << 32, TASK_CLOCK, 0, 0, 0, INHERIT | EXCLUDE_KERNEL, 0, 0];
        let [own, any]: [libc::c_long; 2] = [0, -1];
        // SAFETY: the call reads the attributes, and returns a new descriptor.
        let fd = unsafe {
            libc::syscall(
                libc::SYS_perf_event_open,
                &raw const attributes,
                own,
                any,
                any,
                CLOSE_ON_EXEC,
            )
        };
        let error = io::Error::last_os_error();
        assert!(fd >= 0, "cannot count CPU time: {error}; set kernel.perf_event_paranoid to 2");
        // SAFETY: nothing else owns it.
        CpuClock(unsafe { File::from_raw_fd(fd as i32) })
    }

    pub fn elapsed(&self) -> Duration {
        let mut nanos = [0; 8];
        (&self.0).read_exact(&mut nanos).expect("a counter can be read");
        Duration::from_nanos(u64::from_ne_bytes(nanos))
    }
}
