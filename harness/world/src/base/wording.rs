//! The sentences that the events of several parts share.

use harness_scenario::outcome::event_kind::STEP_NO_EFFECT;

/// Logs the message `SUMMARY: DETAIL` with the given fields, and records both parts as `meta.*` fields.
macro_rules! info_with_detail {
    ($summary:expr, $detail:expr, $($fields:tt)+) => {{
        let (summary, detail) = (&$summary, &$detail);
        tracing::info!(
            $($fields)+, meta.summary = %summary, meta.detail = %detail, "{summary}: {detail}"
        )
    }};
}
pub(crate) use info_with_detail;

/// Joins names with commas and "and".
pub fn join_names(machines: &[String]) -> String {
    match machines {
        [] => "no machine".to_owned(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

/// Logs that the step of this process changes nothing. `action` is its keyword.
pub fn log_no_effect(action: &str, why: &str) {
    tracing::info!(
        kind = STEP_NO_EFFECT,
        why,
        meta.detail = why,
        "{}",
        describe_no_effect(action, why)
    );
}

/// Returns the text on the timeline for a step that changes nothing.
pub fn describe_no_effect(action: &str, why: &str) -> String {
    format!("{action} has no effect: {why}")
}
