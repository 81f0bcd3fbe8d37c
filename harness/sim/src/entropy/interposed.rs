//! The overridden C functions. The linker prefers symbols of the program to those of the C
//! library.

use std::sync::OnceLock;

use super::{MONOTONIC, SOURCE, WALL, fill};

/// Returns the address of the C library's function with this name.
pub(crate) fn next_symbol(name: &'static std::ffi::CStr, cell: &OnceLock<usize>) -> usize {
    *cell.get_or_init(|| {
        // SAFETY: a valid C string; RTLD_NEXT searches the libraries after this program.
        let found = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
        assert!(!found.is_null(), "the C library has no {name:?}");
        found as usize
    })
}

static GETHOSTNAME: OnceLock<usize> = OnceLock::new();
static GETRANDOM: OnceLock<usize> = OnceLock::new();
static SYSCALL: OnceLock<usize> = OnceLock::new();
static CLOCK_GETTIME: OnceLock<usize> = OnceLock::new();

type Gethostname = unsafe extern "C" fn(*mut libc::c_char, usize) -> libc::c_int;
type Getrandom = unsafe extern "C" fn(*mut libc::c_void, usize, libc::c_uint) -> isize;
type Syscall =
    unsafe extern "C" fn(libc::c_long, usize, usize, usize, usize, usize, usize) -> libc::c_long;
type ClockGettime = unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> libc::c_int;

/// Writes the name of the simulated machine, so that replicas of a program on different machines
/// have different identities.
#[unsafe(no_mangle)]
unsafe extern "C" fn gethostname(name: *mut libc::c_char, len: usize) -> libc::c_int {
    let Some(machine) = crate::current::machine_name() else {
        // SAFETY: the symbol has this type.
        let real: Gethostname =
            unsafe { std::mem::transmute(next_symbol(c"gethostname", &GETHOSTNAME)) };
        // SAFETY: the caller's arguments, unchanged.
        return unsafe { real(name, len) };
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
unsafe extern "C" fn getrandom(buf: *mut libc::c_void, len: usize, flags: libc::c_uint) -> isize {
    // SAFETY: the caller of getrandom(2) passes a valid buffer.
    if unsafe { fill(buf.cast(), len) } {
        return len as isize;
    }
    // SAFETY: the symbol has this type.
    let real: Getrandom = unsafe { std::mem::transmute(next_symbol(c"getrandom", &GETRANDOM)) };
    // SAFETY: the caller's arguments, unchanged.
    unsafe { real(buf, len, flags) }
}

/// `syscall` is variadic. The System V ABIs of x86-64 and AArch64 pass variadic integer
/// arguments in the same registers as fixed ones.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: libc::c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> libc::c_long {
    let before = SOURCE.get();
    // SAFETY: for SYS_getrandom, `a` and `b` are the buffer and its length.
    if number == libc::SYS_getrandom && unsafe { fill(a as *mut u8, b) } {
        // mimalloc seeds itself with this call, at a time that depends on earlier runs.
        if c as libc::c_uint == libc::GRND_NONBLOCK {
            SOURCE.set(before);
        }
        return b as libc::c_long;
    }
    // SAFETY: the symbol has this type as far as the ABI goes.
    let real: Syscall = unsafe { std::mem::transmute(next_symbol(c"syscall", &SYSCALL)) };
    // SAFETY: the caller's arguments, unchanged.
    unsafe { real(number, a, b, c, d, e, f) }
}

/// tokio reads the monotonic clock whenever the runtime parks, so that case comes first.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(id: libc::clockid_t, out: *mut libc::timespec) -> libc::c_int {
    match MONOTONIC.get() {
        Some(time) if id == libc::CLOCK_MONOTONIC => {
            // SAFETY: the caller of clock_gettime(2) passes a valid pointer.
            unsafe { out.write(time) };
            0
        }
        // SAFETY: the caller's arguments, unchanged.
        _ => unsafe { read_other_clock(id, out) },
    }
}

#[cold]
unsafe fn read_other_clock(id: libc::clockid_t, out: *mut libc::timespec) -> libc::c_int {
    let time = match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
            WALL.get().map(|wall| {
                // Libraries build names from the time, and no real clock stands still.
                WALL.set(Some(wall + 1));
                let nanos = wall + SOURCE.get().map_or(0, |source| source.skew);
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
    // SAFETY: the symbol has this type.
    let real: ClockGettime =
        unsafe { std::mem::transmute(next_symbol(c"clock_gettime", &CLOCK_GETTIME)) };
    // SAFETY: the caller's arguments, unchanged.
    unsafe { real(id, out) }
}
