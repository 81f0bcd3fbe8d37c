//! The responses that all releases write alike.

use serde_json::{Value, json};

/// Returns a `Status` object that reports success.
pub fn success(details: Value) -> Value {
    let mut status =
        json!({ "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success" });
    if !details.is_null() {
        status["details"] = details;
    }
    status
}
