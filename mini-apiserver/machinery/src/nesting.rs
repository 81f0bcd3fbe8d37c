//! The limit on the nesting of stored objects.
//!
//! Clients in Rust read 127 levels of JSON. A list adds two levels to its objects, a table three.

use serde_json::Value;

use crate::Status;

/// The deepest nesting of objects and lists in a stored object. Its `managedFields` repeat its
/// fields four levels lower.
pub const DEPTH_MAX: usize = 124;

/// Checks that an object, with its `managedFields`, can be read back from the store.
///
/// # Errors
/// 400 if it is nested too deeply.
pub fn check(object: &Value) -> Result<(), Status> {
    if !is_deeper(object, DEPTH_MAX) {
        return Ok(());
    }
    Err(Status::bad_request(format!(
        "the object is nested too deeply: the limit is {DEPTH_MAX} levels, including 4 that \
         metadata.managedFields adds"
    )))
}

/// Whether a value has more than `levels` levels of objects and lists. It visits no deeper level.
pub(crate) fn is_deeper(value: &Value, levels: usize) -> bool {
    let has_deeper = |value| is_deeper(value, levels - 1);
    match value {
        Value::Array(items) => levels == 0 || items.iter().any(has_deeper),
        Value::Object(fields) => levels == 0 || fields.values().any(has_deeper),
        _ => false,
    }
}

#[test]
fn deepest_accepted_object_is_readable_in_a_table() {
    use serde_json::json;

    let nest = |levels| (1..levels).fold(json!({}), |inner, _| json!({ "a": inner }));
    assert_eq!(check(&nest(DEPTH_MAX)), Ok(()));
    let table = json!({ "rows": [{ "object": nest(DEPTH_MAX) }] });
    assert_eq!(serde_json::from_str::<Value>(&table.to_string()).ok(), Some(table));
    assert_eq!(check(&nest(DEPTH_MAX + 1)).map_err(|status| status.code), Err(400));
}
