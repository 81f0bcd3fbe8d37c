//! A body in YAML or JSON is refused, or has a value that survives both formats and the store.

#![no_main]

mod common;

use apimachinery::{json_text, nesting, yaml};
use serde_json::Value;

/// Whether two values are equal. YAML does not keep the difference between `1.0` and `1`.
fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.keys().eq(b.keys()) && a.values().zip(b.values()).all(|(a, b)| is_same(a, b))
        }
        _ => a == b,
    }
}

libfuzzer_sys::fuzz_target!(|body: &[u8]| {
    match (json_text::decode(body), serde_json::from_slice::<Value>(body)) {
        (ours, Err(error)) if ours.is_ok() => assert!(error.to_string().contains("recursion")),
        (ours, theirs) => assert_eq!(ours.ok(), theirs.ok()),
    }
    let Ok(document) = yaml::parse(body, &mut Vec::new()) else { return };
    if nesting::check(&document).is_err() {
        return;
    }
    let text = yaml::write(&document);
    let again = yaml::parse(text.as_bytes(), &mut Vec::new());
    assert!(
        again.as_ref().is_ok_and(|it| is_same(it, &document)),
        "{document} as {text:?}: {again:?}"
    );
    if let Some(resource) = common::resource_of(&document) {
        common::create(resource, document);
    }
});
