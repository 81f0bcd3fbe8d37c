//! Exceptions of the JVM.
//!
//! linkerd's namer dereferenced a null, and Twitter's `Future` caught the exception, so the process
//! continued. Here [`dereference`] unwinds, and [`non_fatal`] stands where `Future` caught
//! non-fatal exceptions; it does not catch other panics. `resume_unwind` does not call the panic
//! hook, which would report a bug or a crash.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// An exception that linkerd's namer throws.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exception {
    /// A null was dereferenced.
    #[error("java.lang.NullPointerException: {0}")]
    NullPointer(String),
    /// The address of a pod is not an IP address.
    #[error("java.net.UnknownHostException: {0}")]
    UnknownHost(String),
}

impl Exception {
    /// Throws the exception.
    pub fn throw(self) -> ! {
        resume_unwind(Box::new(self))
    }
}

/// Returns what was null, if `error` is an [`Exception::NullPointer`].
pub(super) fn null_reference<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a str> {
    match error.downcast_ref()? {
        Exception::NullPointer(what) => Some(what),
        Exception::UnknownHost(_) => None,
    }
}

/// Returns the value of `reference`, or throws if it is null.
pub fn dereference<T: ?Sized>(reference: Option<&T>, what: impl FnOnce() -> String) -> &T {
    match reference {
        Some(value) => value,
        None => Exception::NullPointer(what()).throw(),
    }
}

/// Calls `work` and catches its exceptions.
///
/// # Errors
/// `work` throws an [`Exception`].
///
/// # Panics
/// `work` panics for another reason.
pub fn non_fatal<T>(work: impl FnOnce() -> T) -> Result<T, Exception> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| match payload.downcast::<Exception>() {
        Ok(exception) => *exception,
        Err(payload) => resume_unwind(payload),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_pointer_exception_is_caught_and_names_the_field() {
        assert_eq!(non_fatal(|| *dereference(Some(&1), || unreachable!())), Ok(1));
        let caught = non_fatal(|| *dereference(None::<&u8>, || "subsets of a".into()));
        let text = caught.unwrap_err().to_string();
        assert_eq!(text, "java.lang.NullPointerException: subsets of a");
    }

    #[test]
    fn other_panics_are_not_caught() {
        let outer = catch_unwind(|| non_fatal(|| resume_unwind(Box::new("a bug"))));
        assert_eq!(*outer.unwrap_err().downcast::<&str>().unwrap(), "a bug");
    }
}
