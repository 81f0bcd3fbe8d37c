//! Two threads that make the first call of the overridden `syscall` at the same time both get a result.
//! The real function is looked up before `main`, so they have no lookup to wait for.
//!
//! This program has no test harness, because the harness would make the first call.

#![allow(unsafe_code, reason = "calls C functions")]

fn main() {
    #[cfg(target_env = "gnu")]
    race::run();
}

#[cfg(target_env = "gnu")]
mod race {
    use std::ffi::{CStr, c_char, c_void};
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    /// The number of lookups of the `syscall` of the C library.
    static LOOKUPS: AtomicUsize = AtomicUsize::new(0);

    #[expect(clippy::disallowed_methods, reason = "tests threads outside of a run")]
    pub fn run() {
        // Links the overrides.
        assert!(!harness_sim::entropy::is_armed());
        assert_eq!(LOOKUPS.load(SeqCst), 1, "the lookup comes before `main`");
        // SAFETY: this system call has no arguments.
        let process_id = || unsafe { libc::syscall(libc::SYS_getpid) };
        let other = std::thread::spawn(process_id);
        let ids = [process_id(), other.join().expect("no panic")];
        assert_eq!(ids, [libc::c_long::from(std::process::id()); 2]);
        assert_eq!(LOOKUPS.load(SeqCst), 1);
    }

    /// Counts the lookups.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn dlsym(library: *mut c_void, name: *const c_char) -> *mut c_void {
        // SAFETY: the caller passes a C string.
        if unsafe { CStr::from_ptr(name) } == c"syscall" {
            LOOKUPS.fetch_add(1, SeqCst);
        }
        // The first version of glibc for each architecture.
        let version = if cfg!(target_arch = "x86_64") { c"GLIBC_2.2.5" } else { c"GLIBC_2.17" };
        // SAFETY: the symbol has this type and gets the caller's arguments.
        unsafe {
            let real = libc::dlvsym(libc::RTLD_NEXT, c"dlsym".as_ptr(), version.as_ptr());
            let real: unsafe extern "C" fn(*mut c_void, *const c_char) -> *mut c_void =
                std::mem::transmute(real);
            real(library, name)
        }
    }
}
