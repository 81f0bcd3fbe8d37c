//! The overridden C functions. The linker prefers symbols of the program to those of the C
//! library.

use std::ffi::{CStr, c_char, c_int, c_long, c_uint, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

use super::{MONOTONIC, MONOTONIC_READS, SOURCE, WALL, WALL_READS, fill};
use crate::refused_call::{self, Call};
use crate::{chance, current, posix};

/// Code that reads the monotonic clock this often in one instant is waiting for it.
const READS_MAX: u64 = 20_000_000;

/// Returns the address of the C library's function with this name, and stores it in `cache`.
///
/// Several threads can look up the same function. A `OnceLock` would wait with `syscall`, which needs this lookup.
fn next_symbol(name: &CStr, cache: &AtomicPtr<c_void>) -> *mut c_void {
    let mut address = cache.load(Ordering::Acquire);
    if address.is_null() {
        // SAFETY: a valid C string; RTLD_NEXT searches the libraries after this program.
        address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
        assert!(!address.is_null(), "the C library has no {name:?}");
        cache.store(address, Ordering::Release);
    }
    address
}

/// Calls the function of the C library with this name and type. The arguments must be those of the override.
macro_rules! real {
    ($name:literal, fn($($type:ty),*) -> $result:ty $(, $argument:ident)*) => {{
        use std::sync::atomic::AtomicPtr;
        static CACHE: AtomicPtr<std::ffi::c_void> = AtomicPtr::new(std::ptr::null_mut());
        let address = next_symbol($name, &CACHE);
        // SAFETY: the symbol has this type.
        let real: unsafe extern "C" fn($($type),*) -> $result = unsafe { std::mem::transmute(address) };
        // SAFETY: the caller's arguments, unchanged.
        unsafe { real($($argument),*) }
    }};
}

/// Writes the name of the simulated machine, so that replicas of a program on different machines
/// have different identities.
#[unsafe(no_mangle)]
unsafe extern "C" fn gethostname(name: *mut c_char, len: usize) -> c_int {
    let pod = posix::with_system(|system| system.hostname()).flatten();
    let Some(machine) = pod.or_else(|| posix::on_run_thread(current::machine_name)) else {
        return real!(c"gethostname", fn(*mut c_char, usize) -> c_int, name, len);
    };
    let copied = machine.len().min(len.saturating_sub(1));
    if len > 0 {
        // SAFETY: the caller passes a buffer of `len` bytes, and `copied < len`.
        unsafe {
            std::ptr::copy_nonoverlapping(machine.as_ptr().cast(), name, copied);
            name.add(copied).write(0);
        }
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buf: *mut c_void, len: usize, flags: c_uint) -> isize {
    // SAFETY: the caller of getrandom(2) passes a valid buffer.
    if unsafe { fill(buf.cast(), len) } {
        return len as isize;
    }
    chance::note();
    real!(c"getrandom", fn(*mut c_void, usize, c_uint) -> isize, buf, len, flags)
}

/// `syscall` is variadic. The System V ABIs of x86-64 and AArch64 pass variadic integer
/// arguments in the same registers as fixed ones.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> c_long {
    // SAFETY: the caller's arguments, unchanged.
    if let Some(result) = unsafe { posix::ffi::raw_syscall(number, [a, b, c, d, e, f]) } {
        return result;
    }
    let before = SOURCE.get();
    // SAFETY: for SYS_getrandom, `a` and `b` are the buffer and its length.
    if number == libc::SYS_getrandom && unsafe { fill(a as *mut u8, b) } {
        // mimalloc seeds itself with this call, at a time that depends on earlier runs.
        if c as c_uint == libc::GRND_NONBLOCK {
            SOURCE.set(before);
        }
        return b as c_long;
    } else if number == libc::SYS_getrandom {
        chance::note();
    }
    real!(
        c"syscall",
        fn(c_long, usize, usize, usize, usize, usize, usize) -> c_long,
        number,
        a,
        b,
        c,
        d,
        e,
        f
    )
}

/// tokio reads the monotonic clock whenever the runtime parks, so that case comes first.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(id: libc::clockid_t, out: *mut libc::timespec) -> c_int {
    match MONOTONIC.get() {
        Some(time) if id == libc::CLOCK_MONOTONIC => {
            let reads = MONOTONIC_READS.replace(MONOTONIC_READS.get() + 1);
            let time = if reads < READS_MAX { time } else { end_clock_loop(time, reads) };
            // SAFETY: the caller of clock_gettime(2) passes a valid pointer.
            unsafe { out.write(time) };
            0
        }
        // SAFETY: the caller's arguments, unchanged.
        _ => unsafe { read_other_clock(id, out) },
    }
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

#[unsafe(no_mangle)]
unsafe extern "C" fn time(out: *mut libc::time_t) -> libc::time_t {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is valid, and the caller of time(2) passes a valid pointer or null.
    unsafe {
        read_other_clock(libc::CLOCK_REALTIME, &raw mut now);
        if !out.is_null() {
            out.write(now.tv_sec);
        }
    }
    now.tv_sec
}

#[unsafe(no_mangle)]
unsafe extern "C" fn gettimeofday(out: *mut libc::timeval, zone: *mut c_void) -> c_int {
    let result = real!(c"gettimeofday", fn(*mut libc::timeval, *mut c_void) -> c_int, out, zone);
    if !out.is_null() {
        let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: `now` is valid, and the caller of gettimeofday(2) passes a valid pointer.
        unsafe {
            read_other_clock(libc::CLOCK_REALTIME, &raw mut now);
            out.write(libc::timeval { tv_sec: now.tv_sec, tv_usec: now.tv_nsec / 1000 });
        }
    }
    result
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
        // SAFETY: the caller of clock_gettime(2) passes a valid pointer.
        unsafe { out.write(time) };
        return 0;
    }
    chance::note();
    real!(c"clock_gettime", fn(libc::clockid_t, *mut libc::timespec) -> c_int, id, out)
}
