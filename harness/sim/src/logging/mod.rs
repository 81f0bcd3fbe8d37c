//! Turns `tracing` events and `log` records into the record of the run, and keeps the user's log lines.

pub(crate) mod log_records;
pub(crate) mod logs;
pub(crate) mod recorder;
