//! Compares the [`end_state`] of two runs.
//!
//! [`variation`] learns a [`tolerance`] from the differences between baseline runs, including
//! [`random_names`]. Values that the operator chooses freely are compared up to a [`renaming`], and [`hashes`]
//! finds the fields behind a changed hash. [`steady_state`] decides when a run is ready to be compared.
//! [`inputs`] and [`texts`] limit what is learned. [`failover`], [`moved_services`] and [`history`] recognise correct
//! end states that differ from the baseline's.

pub(crate) mod end_state;
pub(crate) mod failover;
pub(crate) mod hashes;
pub(crate) mod history;
pub(crate) mod inputs;
mod moved_services;
pub(crate) mod random_names;
pub(crate) mod renaming;
pub(crate) mod steady_state;
pub(crate) mod texts;
pub(crate) mod tolerance;
pub(crate) mod variation;
