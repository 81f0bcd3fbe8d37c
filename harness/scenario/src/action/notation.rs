//! Writes the arguments of an action as the values of a scenario file.

use std::time::Duration;

use toml::Value;

use crate::action::kind::ActionKind;
use crate::time::duration::format_duration;

/// The kind of an action, and a value for each of its keys. `None` is an optional argument without a
/// value.
pub(crate) type Parts = (ActionKind, Vec<Option<Value>>);

pub(crate) fn text(text: &str) -> Option<Value> {
    Some(Value::from(text))
}

pub(crate) fn length(length: Duration) -> Option<Value> {
    Some(Value::from(format_duration(length)))
}

pub(crate) fn number(number: u32) -> Option<Value> {
    Some(Value::from(i64::from(number)))
}
