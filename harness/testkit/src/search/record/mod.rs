//! The data that the other directories exchange: the [`injection`]s that go into a run, and the [`result`] that comes
//! out, with its [`history`] and its [`violation`].
//!
//! These values outlive their simulation, so none of them refers to a world or a process.

pub(crate) mod change_coverage;
pub(crate) mod history;
pub(crate) mod injection;
pub(crate) mod output;
pub(crate) mod result;
pub(crate) mod service_gaps;
pub(crate) mod violation;
