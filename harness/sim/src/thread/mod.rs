//! The real threads under a run: their clocks and random numbers, their roles, and the watchdog.
//!
//! C functions, signal handlers and other threads call this code, possibly while the run's state is
//! borrowed. It therefore sits below the state, and cannot reach it.

pub(crate) mod caller;
pub mod chance;
pub mod entropy;
pub(crate) mod handoff;
pub(crate) mod library_seeds;
pub(crate) mod luck;
pub(crate) mod os;
pub(crate) mod role;
pub mod watchdog;
