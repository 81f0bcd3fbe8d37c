//! Writes objects as a YAML stream.

use serde_json::Value;

/// Returns one document for each value.
pub(super) fn documents(values: &[Value]) -> String {
    Vec::from_iter(values.iter().map(apimachinery::yaml::write)).join("---\n")
}
