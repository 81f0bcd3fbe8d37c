//! Turns the results of runs into findings and their text.
//!
//! A [`failure`] shows a [`comparison`] with the baseline, or a [`timeline`]. [`causes`] groups the failures, and
//! [`accepted`] matches them against the project's [`accepted_file`], which [`accepted_store`] updates.
//! [`findings`] and [`coverage`] are the test's result.
//!
//! Nothing here starts a run, so a report is the same wherever its runs were executed.

pub(crate) mod accepted;
pub(crate) mod accepted_file;
pub(crate) mod accepted_store;
pub(crate) mod causes;
pub(crate) mod comparison;
pub(crate) mod coverage;
pub(crate) mod failure;
pub(crate) mod findings;
pub(crate) mod log_line;
pub(crate) mod timeline;
