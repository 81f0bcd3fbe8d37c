//! Calls a function in a new process that shares our memory and descriptors, as `posix_spawn` does.
//!
//! `fork` would copy the page tables of a large process, and make every thread fault on its next writes. With shared
//! descriptors, the sockets that the helper creates in another namespace are ours at once.

use std::ffi::{c_int, c_void};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{FromRawFd, OwnedFd};
use std::ptr::null_mut;

use rustix::mm::{MapFlags, MprotectFlags, ProtFlags, mmap_anonymous, mprotect, munmap};

const STACK_SIZE: usize = 256 * 1024;
const GUARD_SIZE: usize = 64 * 1024;

/// Calls `work` in a new process with these further flags of `clone(2)`, and waits until that process executes a
/// program or ends. Returns its number and its pidfd. All signals are blocked in it.
///
/// # Safety
/// `work` runs on the thread-local storage of this thread, beside our other threads. It must not panic, allocate or
/// take a lock.
pub(super) unsafe fn in_helper(flags: c_int, work: &mut dyn FnMut()) -> io::Result<(i32, OwnedFd)> {
    let mut pidfd = -1;
    // SAFETY: the caller's promise. After a success, `pidfd` is a new descriptor.
    unsafe {
        let pid = on_stack(&mut Stack::new()?, flags, work, &mut pidfd)?;
        Ok((pid, OwnedFd::from_raw_fd(pidfd)))
    }
}

/// The stack of a helper, above memory that it cannot touch, so that an overflow changes no other data.
pub(super) struct Stack(*mut c_void);

impl Stack {
    pub fn new() -> io::Result<Self> {
        let (size, flags) = (GUARD_SIZE + STACK_SIZE, MapFlags::PRIVATE | MapFlags::STACK);
        // SAFETY: the kernel chooses a new place, and only its upper part changes.
        unsafe {
            let stack = Stack(mmap_anonymous(null_mut(), size, ProtFlags::empty(), flags)?);
            let access = MprotectFlags::READ | MprotectFlags::WRITE;
            mprotect(stack.0.byte_add(GUARD_SIZE), STACK_SIZE, access)?;
            Ok(stack)
        }
    }
}

impl Drop for Stack {
    fn drop(&mut self) {
        // SAFETY: this is the mapping of `new`, and its helper has ended or executed a program.
        let _ = unsafe { munmap(self.0, GUARD_SIZE + STACK_SIZE) };
    }
}

/// As [`in_helper`], without an allocation, so that a helper can start another one. The kernel writes `pidfd` before
/// `work` begins.
///
/// # Safety
/// As [`in_helper`]. If the caller can be killed, the owner of `stack` and `work` has to wait for `pidfd`.
pub(super) unsafe fn on_stack(
    stack: &mut Stack,
    flags: c_int,
    mut work: &mut dyn FnMut(),
    pidfd: &mut c_int,
) -> io::Result<i32> {
    extern "C" fn enter(work: *mut c_void) -> c_int {
        // SAFETY: this is the pointer from below, whose owner is suspended.
        unsafe { (*work.cast::<&mut dyn FnMut()>())() };
        // The C library then calls `exit` of the kernel, which runs no destructor. The filter has the status 0.
        1
    }
    let shared = libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_FILES | libc::CLONE_PIDFD;
    let top = stack.0.wrapping_byte_add(GUARD_SIZE + STACK_SIZE);
    let (mut all, mut previous) = (MaybeUninit::uninit(), MaybeUninit::uninit());
    // SAFETY: `CLONE_VFORK` suspends this thread for as long as the helper uses the stack and `work`. No handler of
    // ours runs in the helper, because signals are blocked. `CLONE_PIDFD` writes a new descriptor.
    unsafe {
        libc::sigfillset(all.as_mut_ptr());
        libc::pthread_sigmask(libc::SIG_SETMASK, all.as_ptr(), previous.as_mut_ptr());
        let flags = flags | shared | libc::SIGCHLD;
        let pid = libc::clone(enter, top, flags, (&raw mut work).cast(), &raw mut *pidfd);
        let error = io::Error::last_os_error();
        libc::pthread_sigmask(libc::SIG_SETMASK, previous.as_ptr(), null_mut());
        if pid < 0 { Err(error) } else { Ok(pid) }
    }
}
