//! The responses that all releases write alike.

use http::Response;
use http::header::{HeaderValue, WARNING};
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

/// The most warnings of a response, and the characters after which no further one is added. Clients
/// refuse a response with more than about 100 headers.
const WARNINGS_MAX: usize = 50;
const WARNED_MAX: usize = 4096;

/// Adds warnings to a response, which kubectl prints.
pub fn with_warnings<B>(mut response: Response<B>, warnings: &[String]) -> Response<B> {
    let mut length = 0;
    for warning in warnings.iter().take(WARNINGS_MAX) {
        let warning: String = warning.chars().take(WARNED_MAX).collect();
        let quoted = warning.replace('\\', "\\\\").replace('"', "\\\"");
        if let Ok(value) = HeaderValue::from_str(&format!("299 - \"{quoted}\"")) {
            response.headers_mut().append(WARNING, value);
        }
        length += warning.len();
        if length >= WARNED_MAX {
            break;
        }
    }
    response
}

/// Returns the warnings of a list or a watch that lacks the objects with these keys.
pub fn unreadable_warnings(keys: &[String]) -> Vec<String> {
    let warn = |key: &String| {
        let key = key.escape_default();
        format!(
            "the value of {key} in etcd is unreadable and left out: repair or delete the object"
        )
    };
    keys.iter().take(WARNINGS_MAX).map(warn).collect()
}
