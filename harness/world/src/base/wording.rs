//! The sentences that the events of several parts share.

use harness_scenario::outcome::event_kind::STEP_NO_EFFECT;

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
    tracing::info!(kind = STEP_NO_EFFECT, why, "{}", describe_no_effect(action, why));
}

/// Returns the text on the timeline for a step that changes nothing.
pub fn describe_no_effect(action: &str, why: &str) -> String {
    format!("{action} has no effect: {why}")
}
