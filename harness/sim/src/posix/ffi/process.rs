//! Threads, sleeps, signals and child processes. Most of these are [refused](crate::process::refused_call),
//! also in runs that do not simulate the C library.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::ffi::{c_char, c_int, c_long, c_void};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use libc::{EPERM, pthread_attr_t, pthread_t, timespec};

use super::{Symbol, fail};
use crate::posix::{footprint, host_name, is_director, jobs, joined, with_system};
use crate::process::refused_call::{self, Call, is_process, refuse};
use crate::thread::caller::find_caller;
use crate::thread::os::is_run_process;
use crate::thread::role::{Role, role, set_role};
use crate::thread::{chance, watchdog};

/// The exit status of a failed `cargo test`.
const FAILED_TEST: c_int = 101;

/// `pthread_exit` unwinds through this function.
type ThreadMain = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

overrides! {
    fn getpid() -> c_int {
        chance::note();
        None
    }

    fn fork() -> c_int {
        chance::note();
        footprint::note_helper();
        refuse(Call::Command).then(|| fail(EPERM))
    }

    fn posix_spawnp(
        id: *mut libc::pid_t,
        file: *const c_char,
        actions: *const libc::posix_spawn_file_actions_t,
        attributes: *const libc::posix_spawnattr_t,
        arguments: *const *mut c_char,
        variables: *const *mut c_char
    ) -> c_int {
        chance::note();
        footprint::note_helper();
        if refuse(Call::Command) {
            return Some(EPERM);
        }
        // The test's own children must not inherit this thread's seccomp filter.
        let spawn = move || posix_spawnp::real(id, file, actions, attributes, arguments, variables);
        let spawn = Awaited(spawn);
        is_director().then(|| watchdog::delegate(move || spawn.call()))?
    }

    fn nanosleep(time: *const timespec, rest: *mut timespec) -> c_int {
        sleep(|| duration(&*time))
    }

    fn clock_nanosleep(clock: c_int, flags: c_int, time: *const timespec, rest: *mut timespec) -> c_int {
        let is_deadline = flags & libc::TIMER_ABSTIME != 0;
        sleep(|| if is_deadline { until(clock, &*time) } else { duration(&*time) })
    }

    fn sigaction(signal: c_int, new: *const libc::sigaction, old: *mut libc::sigaction) -> c_int {
        ignores_handler(signal).then(|| {
            if signal == libc::SIGTERM && !new.is_null() && is_process() {
                with_system(|system| system.on_signal_handler());
            }
            if !old.is_null() {
                // All zeros are the default action.
                old.write_bytes(0, 1);
            }
            0
        })
    }

    fn pthread_create(
        thread: *mut pthread_t, attributes: *const pthread_attr_t, main: ThreadMain, argument: *mut c_void
    ) -> c_int {
        chance::note();
        if jobs::claims_new_thread() {
            return None;
        }
        footprint::note_helper();
        let is_free = is_process() || role() == Role::Joined;
        is_free.then(|| start_thread(thread, attributes, Start { main, argument, uses: joined::of_new_thread() }))
    }

    fn pthread_join(thread: pthread_t, result: *mut *mut c_void) -> c_int {
        refused_call::observe_join(thread);
        is_process().then(|| {
            let status = pthread_join::real(thread, result);
            joined::report();
            status
        })
    }
}

/// A call with raw pointers that another thread makes while the caller waits.
struct Awaited<F>(F);

// SAFETY: the thread that owns the pointers does nothing until the call has returned.
unsafe impl<F> Send for Awaited<F> {}

impl<F: FnOnce() -> c_int> Awaited<F> {
    fn call(self) -> c_int {
        self.0()
    }
}

/// `overrides!` cannot define a function that never returns.
#[unsafe(no_mangle)]
unsafe extern "C" fn exit(status: c_int) -> ! {
    if is_process() {
        explain_exit(status);
        // `exit` would first drop the state of this run, in the middle of a poll.
        libc::_exit(FAILED_TEST)
    }
    let real: Option<unsafe extern "C" fn(c_int) -> !> =
        std::mem::transmute(Symbol::new("exit\0").address());
    real.expect("the C library has this function")(status)
}

/// `exit` cannot end only the simulated process: it must not return or unwind, and std lets only one thread of
/// a real process call it. So the test ends, but with a reason.
fn explain_exit(status: i32) {
    let (_, caller) = find_caller(&Backtrace::force_capture().to_string());
    let text = match host_name().filter(|_| is_run_process()) {
        Some(machine) => format!(
            "{machine} called `process::exit({status})` at {caller}; to let a host exit and restart, run it \
             with `Program::function`\n"
        ),
        None => format!(
            "\nerror: the program under test calls `process::exit({status})` at {caller}, \
             which would end every test in this process. Return an error from the function \
             instead, run it with `Program::function` in `sim()`, or test the executable with `anatomy test`\n"
        ),
    };
    // The test harness captures `eprint!`, and would not live to show it.
    let _ = std::io::Write::write_all(&mut std::io::stderr(), text.as_bytes());
}

fn sleep(duration: impl FnOnce() -> Duration) -> Option<c_int> {
    match role() {
        Role::Job => jobs::sleep(duration()),
        Role::Joined => return None,
        _ => refuse(Call::Sleep).then_some(())?,
    }
    Some(0)
}

fn duration(time: &timespec) -> Duration {
    Duration::new(time.tv_sec.max(0) as u64, time.tv_nsec as u32)
}

fn until(clock: c_int, deadline: &timespec) -> Duration {
    let mut now = timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is valid for the call.
    unsafe { libc::clock_gettime(clock, &raw mut now) };
    duration(deadline).saturating_sub(duration(&now))
}

/// A simulated server's handler would take Ctrl-C from the real process.
fn ignores_handler(signal: c_int) -> bool {
    match signal {
        // A new thread installs these to report stack overflows.
        libc::SIGSEGV | libc::SIGBUS => false,
        libc::SIGINT | libc::SIGTERM if is_director() => true,
        _ => is_process(),
    }
}

struct Start {
    main: ThreadMain,
    argument: *mut c_void,
    uses: joined::Uses,
}

unsafe fn start_thread(
    thread: *mut pthread_t,
    attributes: *const pthread_attr_t,
    start: Start,
) -> c_int {
    let result = match role() {
        Role::Outside => pthread_create::real(thread, attributes, start.main, start.argument),
        _ => pthread_create::real(
            thread,
            attributes,
            joined_main,
            Box::into_raw(Box::new(start)).cast(),
        ),
    };
    if result == 0 {
        refused_call::observe_thread(*thread);
    }
    result
}

unsafe extern "C-unwind" fn joined_main(start: *mut c_void) -> *mut c_void {
    let Start { main, argument, uses } = *Box::from_raw(start.cast());
    joined::adopt(uses);
    set_role(Role::Joined);
    main(argument)
}

/// Returns the time left for a futex wait. A real clock passes a deadline, but the virtual one stops on
/// it, and `Condvar::wait_timeout_while` would wait for zero time forever. So a repeated wait takes a tick.
fn time_left(address: usize, deadline: &timespec) -> Duration {
    thread_local! {
        static LAST_WAIT: Cell<Option<(usize, Duration)>> = const { Cell::new(None) };
    }
    let wait = Some((address, duration(deadline)));
    let is_repeat = LAST_WAIT.replace(wait) == wait;
    let left = until(libc::CLOCK_MONOTONIC, deadline);
    if is_repeat && left.is_zero() { Duration::from_millis(1) } else { left }
}

/// Waits for a futex in virtual time. Returns whether it has changed. Nothing reports a change, so
/// this looks again after a millisecond, and less often as the wait gets longer.
fn wait_for_change(word: &AtomicU32, expected: u32, limit: Duration) -> bool {
    let mut waited = Duration::ZERO;
    while waited < limit {
        if word.load(Ordering::Acquire) != expected {
            return true;
        }
        let millis = (waited.as_millis() / 64).max(1) as u64;
        let step = Duration::from_millis(millis).min(limit - waited);
        jobs::sleep(step);
        waited += step;
    }
    false
}

/// Handles a call of the C function `syscall`, or returns `None` to let the kernel handle it.
#[inline(always)]
pub(super) unsafe fn raw_syscall(number: c_long, arguments: [usize; 6]) -> Option<c_long> {
    let [address, operation, expected, deadline, ..] = arguments;
    let error = match number {
        _ if role() == Role::Outside => return None,
        // std turns a timeout, for example on a `Condvar` or in tokio's pool, into a deadline on the
        // virtual clock, which means nothing to the kernel.
        libc::SYS_futex
            if role() == Role::Job
                && operation as c_int & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT_BITSET =>
        {
            let deadline = (deadline as *const timespec).as_ref()?;
            let word = AtomicU32::from_ptr(address as *mut u32);
            if wait_for_change(word, expected as u32, time_left(address, deadline)) {
                return Some(0);
            }
            libc::ETIMEDOUT
        }
        libc::SYS_socket if refuse(Call::OtherDescriptor) => EPERM,
        libc::SYS_io_uring_setup if !is_director() => libc::ENOSYS,
        _ => return None,
    };
    Some(fail(error).into())
}
