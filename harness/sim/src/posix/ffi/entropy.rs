//! Random numbers, clocks and the host name. Every run replaces these; see [`entropy`](crate::entropy).

use std::ffi::{c_char, c_int, c_long, c_uint, c_void};

use super::process::raw_syscall;
use crate::posix::host_name;
use crate::process::refused_call::{self, Call};
use crate::thread::chance;
use crate::thread::entropy::{MONOTONIC, MONOTONIC_READS, SOURCE, WALL, WALL_READS, fill};

/// Code that reads the monotonic clock this often in one instant is waiting for it.
const READS_MAX: u64 = 20_000_000;

overrides! {
    // Replicas of a program on different machines need different identities.
    fn gethostname(name: *mut c_char, len: usize) -> c_int {
        let host = host_name()?;
        if len > 0 {
            let copied = host.len().min(len - 1);
            name.copy_from(host.as_ptr().cast(), copied);
            name.add(copied).write(0);
        }
        Some(0)
    }

    fn getrandom(buf: *mut c_void, len: usize, flags: c_uint) -> isize {
        if fill(buf.cast(), len) {
            return Some(len as isize);
        }
        chance::note();
        None
    }

    fn syscall(number: c_long; ... a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long {
        if number != libc::SYS_getrandom {
            return raw_syscall(number, [a, b, c, d, e, f]);
        }
        let before = SOURCE.get();
        if !fill(a as *mut u8, b) {
            chance::note();
            return None;
        }
        // mimalloc seeds itself with this call, at a time that depends on earlier runs.
        if c as c_uint == libc::GRND_NONBLOCK {
            SOURCE.set(before);
        }
        Some(b as c_long)
    }

    // tokio reads the monotonic clock whenever the runtime parks, so that case comes first.
    fn clock_gettime(id: libc::clockid_t, out: *mut libc::timespec) -> c_int {
        let Some(time) = MONOTONIC.get().filter(|_| id == libc::CLOCK_MONOTONIC) else {
            return Some(read_other_clock(id, out));
        };
        let reads = MONOTONIC_READS.replace(MONOTONIC_READS.get() + 1);
        out.write(if reads < READS_MAX { time } else { end_clock_loop(time, reads) });
        Some(0)
    }

    fn time(out: *mut libc::time_t) -> libc::time_t {
        let seconds = wall_time().tv_sec;
        if !out.is_null() {
            out.write(seconds);
        }
        Some(seconds)
    }

    fn gettimeofday(out: *mut libc::timeval, zone: *mut c_void) -> c_int {
        let result = gettimeofday::real(out, zone);
        if !out.is_null() {
            let now = wall_time();
            out.write(libc::timeval { tv_sec: now.tv_sec, tv_usec: now.tv_nsec / 1000 });
        }
        Some(result)
    }
}

unsafe fn wall_time() -> libc::timespec {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    read_other_clock(libc::CLOCK_REALTIME, &raw mut now);
    now
}

/// Refuses a loop that waits for the clock, and lets a second pass at each read so that the loop ends.
#[cold]
fn end_clock_loop(mut time: libc::timespec, reads: u64) -> libc::timespec {
    if reads == READS_MAX {
        refused_call::deny(Call::ClockLoop);
    }
    time.tv_sec += (reads - READS_MAX) as i64;
    time
}

#[cold]
unsafe fn read_other_clock(id: libc::clockid_t, out: *mut libc::timespec) -> c_int {
    let time = match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
            WALL.get().map(|wall| {
                // Libraries build names from the time, and no real clock stands still.
                let reads = WALL_READS.replace(WALL_READS.get() + 1);
                let nanos = wall + reads + SOURCE.get().map_or(0, |source| source.skew);
                libc::timespec {
                    tv_sec: nanos.div_euclid(1_000_000_000),
                    tv_nsec: nanos.rem_euclid(1_000_000_000),
                }
            })
        }
        libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME => {
            MONOTONIC.get()
        }
        _ => None,
    };
    if let Some(time) = time {
        out.write(time);
        return 0;
    }
    chance::note();
    clock_gettime::real(id, out)
}
