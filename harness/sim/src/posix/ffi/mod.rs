//! The overridden C functions. The linker prefers the program's symbols to the C library's.
//!
//! # Safety
//! Each `unsafe` function here requires that its pointers are valid as described in the manual page
//! of the C function that it serves, and uses them for nothing else.
#![expect(unsafe_op_in_unsafe_fn, reason = "all functions have the same contract")]

/// Defines C functions. A body returns `None` to pass the call on to the C library, whose version
/// is also available as `NAME::real`.
///
/// A variadic function lists its optional arguments after `; ...`. One with a `where` condition is zero
/// unless that holds. The others are always read, as glibc does, and have no meaning if the caller left them out.
macro_rules! overrides {
    ($(
        fn $name:ident(
            $($argument:ident: $type:ty),*
            $(; $dots:tt $($optional:ident: $optional_type:ty $(where $is_passed:expr)?),+)?
        ) -> $result:ty $body:block
    )*) => {$(
        mod $name {
            #[allow(unused_imports, reason = "only some signatures name imported types")]
            use super::*;

            static REAL: $crate::posix::ffi::Symbol = $crate::posix::ffi::Symbol::new(concat!(stringify!($name), "\0"));

            // `dlsym` is not safe in a signal handler or after `vfork`, so it runs before `main`.
            #[used]
            #[unsafe(link_section = ".init_array")]
            static LOAD: extern "C" fn() = load;

            extern "C" fn load() {
                REAL.address();
            }

            #[allow(clippy::too_many_arguments, reason = "C decides")]
            pub(super) unsafe fn real($($argument: $type),* $($(, $optional: $optional_type)+)?) -> $result {
                let real: Option<unsafe extern "C" fn($($type),* $(, $dots)?) -> $result> =
                    std::mem::transmute(REAL.address());
                real.expect("the C library has this function")($($argument),* $($(, $optional)+)?)
            }
        }

        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),* $(, mut rest: $dots)?) -> $result {
            #[inline(always)]
            #[allow(unused_variables, clippy::too_many_arguments, reason = "C decides")]
            unsafe fn simulate($($argument: $type),* $($(, $optional: $optional_type)+)?) -> Option<$result> $body

            $($(let $optional = if true $(&& $is_passed)? { rest.next_arg() } else { Default::default() };)+)?
            simulate($($argument),* $($(, $optional)+)?)
                .unwrap_or_else(|| $name::real($($argument),* $($(, $optional)+)?))
        }
    )*};
}

mod director;
mod entropy;
mod events;
mod files;
mod names;
mod paths;
mod process;
mod seccomp;
mod sockets;
mod stamps;
mod transfer;
mod variants;

use std::ffi::{c_int, c_void};
use std::sync::atomic::AtomicPtr;
use std::sync::atomic::Ordering::Relaxed;

use super::Result;
use crate::posix::socket_abi::Errno;

pub(super) use files::{FileId, unlock};
pub(crate) use seccomp::deny_raw_sockets;

/// A function of the C library.
struct Symbol {
    /// Ends with a NUL.
    name: &'static str,
    address: AtomicPtr<c_void>,
}

impl Symbol {
    const fn new(name: &'static str) -> Self {
        Symbol { name, address: AtomicPtr::new(std::ptr::null_mut()) }
    }

    #[inline(always)]
    fn address(&self) -> *mut c_void {
        if self.address.load(Relaxed).is_null() {
            // SAFETY: the name is a C string.
            let address = unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr().cast()) };
            self.address.store(address, Relaxed);
        }
        self.address.load(Relaxed)
    }
}

/// Sets `errno`, and returns -1.
fn fail(error: Errno) -> c_int {
    // SAFETY: the address is valid for this thread.
    unsafe { *libc::__errno_location() = error };
    -1
}

fn last_error() -> Errno {
    std::io::Error::last_os_error().raw_os_error().unwrap_or_default()
}

fn status(result: Result<()>) -> c_int {
    result.map_or_else(fail, |()| 0)
}

fn count(result: Result<usize>) -> isize {
    result.map_or_else(|error| fail(error) as isize, |count| count as isize)
}

/// Unlike Rust, C allows a null pointer for an empty array.
unsafe fn slice<'a, T>(start: *const T, length: usize) -> &'a [T] {
    if length == 0 { &[] } else { std::slice::from_raw_parts(start, length) }
}

unsafe fn slice_mut<'a, T>(start: *mut T, length: usize) -> &'a mut [T] {
    if length == 0 { &mut [] } else { std::slice::from_raw_parts_mut(start, length) }
}

/// An optional buffer whose size is passed by pointer, and is replaced with the value's size.
#[derive(Clone, Copy)]
struct Output {
    start: *mut u8,
    length: *mut u32,
}

impl Output {
    const NONE: Output = Output { start: std::ptr::null_mut(), length: std::ptr::null_mut() };

    unsafe fn write(self, value: &[u8]) {
        if !self.start.is_null() {
            self.start.copy_from(value.as_ptr(), value.len().min(*self.length as usize));
            *self.length = value.len() as u32;
        }
    }
}
