//! The names of the `meta.*` fields, which hold the parts of an event's message as data.
//!
//! Code reads these fields and never the message. The digest does not cover them.

/// What happened, without the detail and counts. Absent if that is the whole message.
pub const SUMMARY: &str = "meta.summary";
/// The reason, error or result that follows the summary.
pub const DETAIL: &str = "meta.detail";
/// The number of events that a series entry stands for.
pub const SERIES_COUNT: &str = "meta.series_count";
/// The time of day of the last event in a series.
pub const SERIES_END: &str = "meta.series_end";
/// `true` if the request of a `put` or `get` step failed.
pub const FAILED: &str = "meta.failed";
/// The actor's program, if the actor also names its machine.
pub const PROGRAM: &str = "meta.program";
/// The space-separated IDs of the faults that the event announces.
pub const FAULTS: &str = "meta.faults";

/// Returns whether a field is one of these.
pub fn is_meta(field: &str) -> bool {
    field.starts_with("meta.")
}
