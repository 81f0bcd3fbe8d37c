//! Copies a run together with its watchdog, so that the copy can end like any other run.
//!
//! `fork` keeps only the calling thread. The run's thread cannot create a new watchdog, because that would inherit
//! its seccomp filter and pass it on to programs. So the watchdog forks, and then starts a kernel thread that takes
//! over the run's stack and thread-local storage.
//!
//! The C library is not told. It would reuse that stack, and its fork handlers would reseed random generators.

use std::ffi::{c_int, c_void};
use std::io;
use std::mem::MaybeUninit;
use std::process::ExitStatus;
use std::ptr::null_mut;
use std::sync::Barrier;

use harness_env::Lock;
use rustix::process::Pid;

use super::{Quiet, die_with_parent, exit, wait_for};
use crate::state::current;
use crate::thread::os::current_thread;
use crate::thread::role::{Role, role, unsimulated};
use crate::thread::watchdog;

const STACK_SIZE: usize = 256 * 1024;

/// Both threads meet here before the fork, and in the original also after the copy has ended.
static MEETING: Barrier = Barrier::new(2);
static ENDING: Lock<Option<io::Result<ExitStatus>>> = Lock::new(None);

/// A run that stands still. It may use the real machine for any time.
pub struct Paused {
    has_filter: bool,
}

/// Pauses the run while `f` is called. It needs a [process of its own](super::RunProcess), and a watchdog.
pub fn pause<T>(f: impl FnOnce(&Paused) -> T) -> T {
    let paused = Paused { has_filter: role() == Role::Run };
    watchdog::set_exempt(true);
    let result = unsimulated(|| f(&paused));
    watchdog::set_exempt(false);
    result
}

/// A paused run whose copy would continue like the original.
pub struct Copyable<'a> {
    paused: &'a Paused,
    _quiet: Quiet,
}

/// The two sides of [`Copyable::fork`].
pub enum Forked {
    /// This process is the copy.
    Copy,
    /// This process is the original, and the copy has ended like this.
    Ended(ExitStatus),
}

impl Paused {
    /// Checks that the run can be copied once.
    ///
    /// # Errors
    /// Why a copy would not continue like the original.
    pub fn check(&self) -> Result<Copyable<'_>, &'static str> {
        if cfg!(not(all(target_arch = "x86_64", target_env = "gnu"))) {
            return Err("runs can be copied only on x86-64 with glibc");
        }
        if current::process().is_some() {
            return Err("a host has made the call, and not the test");
        }
        let Ok(_quiet) = Quiet::with_waiter() else {
            return Err("the test has a thread or an unfinished `spawn_blocking` job");
        };
        Ok(Copyable { paused: self, _quiet })
    }
}

impl Copyable<'_> {
    /// Copies this process. The original waits for the copy.
    ///
    /// # Errors
    /// The operating system refuses.
    pub fn fork(self) -> io::Result<Forked> {
        let mut stack = vec![0_u8; STACK_SIZE];
        let [mut context, mut waiting] = [MaybeUninit::<libc::ucontext_t>::zeroed(); 2];
        let mut signal_stack = MaybeUninit::zeroed();
        let thread = Thread {
            context: context.as_mut_ptr(),
            stack: stack.as_mut_ptr_range().end,
            storage: current_thread(),
            id: id_address()?,
        };
        // SAFETY: `wait` runs on a stack of its own, and returns to `context`. In the copy, `resume` goes there instead.
        // That thread can take over this one's state, because `Copyable` shows that only the watchdog runs beside it.
        unsafe {
            if libc::sigaltstack(null_mut(), signal_stack.as_mut_ptr()) < 0
                || libc::getcontext(waiting.as_mut_ptr()) < 0
            {
                return Err(io::Error::last_os_error());
            }
            let waiting = waiting.assume_init_mut();
            waiting.uc_stack.ss_sp = stack.as_mut_ptr().cast();
            waiting.uc_stack.ss_size = STACK_SIZE;
            waiting.uc_link = context.as_mut_ptr();
            libc::makecontext(waiting, wait, 0);
            watchdog::post(move || fork_on_watchdog(thread));
            if libc::swapcontext(context.as_mut_ptr(), waiting) < 0 {
                // The watchdog would wait for ever, with pointers into this frame.
                std::process::abort();
            }
            libc::sigaltstack(signal_stack.as_ptr(), null_mut());
        }
        let ending = ENDING.lock().take();
        if ending.is_none() && self.paused.has_filter {
            crate::posix::deny_raw_sockets();
        }
        Ok(ending.transpose()?.map_or(Forked::Copy, Forked::Ended))
    }
}

/// What a new kernel thread needs in order to be the run's thread.
struct Thread {
    context: *mut libc::ucontext_t,
    stack: *mut u8,
    /// On x86-64, glibc's handle of a thread is its thread pointer.
    storage: libc::pthread_t,
    id: *mut c_int,
}

// SAFETY: the owner of the pointers waits while the watchdog uses them.
unsafe impl Send for Thread {}

extern "C" fn wait() {
    MEETING.wait();
    MEETING.wait();
}

/// Returns where the C library keeps the ID of the calling thread. `join` waits for the kernel to clear it.
fn id_address() -> io::Result<*mut c_int> {
    Ok(rustix::thread::get_clear_child_tid_address()?.map_or(null_mut(), |it| it.as_ptr().cast()))
}

fn fork_on_watchdog(thread: Thread) {
    MEETING.wait();
    let parent = std::process::id();
    let ending = match fork_without_handlers() {
        Ok(None) => {
            die_with_parent(parent);
            return start(&thread);
        }
        Ok(Some(copy)) => wait_for(copy),
        Err(error) => Err(error),
    };
    *ENDING.lock() = Some(ending);
    MEETING.wait();
}

fn fork_without_handlers() -> io::Result<Option<Pid>> {
    let flags = libc::c_long::from(libc::SIGCHLD | libc::CLONE_CHILD_SETTID);
    // SAFETY: the only other thread is in `wait`, where it holds no lock that the copy takes.
    match unsafe { libc::syscall(libc::SYS_clone, flags, 0_usize, 0_usize, id_address()?, 0_usize) }
    {
        ..0 => Err(io::Error::last_os_error()),
        copy => Ok(Pid::from_raw(copy as i32)),
    }
}

fn start(Thread { context, stack, storage, id }: &Thread) {
    extern "C" fn resume(context: *mut c_void) -> c_int {
        // SAFETY: `swapcontext` has saved it, and no other thread of this process has resumed it.
        unsafe { libc::setcontext(context.cast()) }
    }
    let shared = libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND;
    let identity = libc::CLONE_SETTLS | libc::CLONE_PARENT_SETTID | libc::CLONE_CHILD_CLEARTID;
    let flags = shared | libc::CLONE_THREAD | libc::CLONE_SYSVSEM | identity;
    // SAFETY: the stack and the storage belong to a thread that the fork has not copied.
    if unsafe { libc::clone(resume, stack.cast(), flags, context.cast(), *id, *storage, *id) } < 0 {
        exit(1);
    }
}
