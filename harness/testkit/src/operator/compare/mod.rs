//! Compares the [`end_state`] of two runs.
//!
//! [`variation`] learns a [`tolerance`] from the differences between baseline runs, including
//! [`random_names`]. Values that the operator chooses freely are compared up to a [`renaming`], and [`hashes`]
//! finds the fields behind a changed hash. [`steady_state`] decides when a run is ready to be compared.

pub(crate) mod end_state;
pub(crate) mod hashes;
pub(crate) mod random_names;
pub(crate) mod renaming;
pub(crate) mod steady_state;
pub(crate) mod tolerance;
pub(crate) mod variation;
