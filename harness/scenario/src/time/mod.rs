//! Time in scenario files and in output.
//!
//! `duration` parses and formats durations, `written` parses dates and clock times, and `calendar`
//! maps them to the scenario's local clock.

pub(crate) mod calendar;
pub(crate) mod duration;
mod written;
