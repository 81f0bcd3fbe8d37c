//! The parts of Linux's socket interface that `sim()` and real programs share.

pub mod address;
mod options;

pub use options::{Kind, Options};

/// An `errno` value.
pub type Errno = std::ffi::c_int;
