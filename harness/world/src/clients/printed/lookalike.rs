//! Tells operations in an unsupported format from a client's log lines.

use super::json::{self, Members};

/// The values of `type`.
pub(super) const TYPES: [&str; 4] = ["invoke", "ok", "fail", "info"];
/// Words with which a client may report a definite result.
const RESULTS: [&str; 8] =
    ["ok", "fail", "success", "failure", "failed", "done", "return", "complete"];
/// Words that are also common in logs, and report a result only together with a `value`.
const REPLIES: [&str; 8] =
    ["result", "response", "reply", "returned", "completed", "finished", "end", "ack"];

/// Returns whether a line contains the `type` and the `f` of an operation in JSON.
pub(super) fn has_json_operation(line: &str) -> bool {
    has(line, r#""type":"TYPE""#, r#""f":"#)
}

fn has(line: &str, kind: &str, f: &str) -> bool {
    let text: String = line.split_whitespace().collect();
    text.contains(f) && TYPES.iter().any(|it| text.contains(&kind.replace("TYPE", it)))
}

/// Names the format of a line that is not a JSON object, if it looks like an operation.
pub(super) fn text_format(line: &str) -> Option<&'static str> {
    if has_json_operation(line) {
        Some(if json::is_valid(line) { "a list of JSON objects" } else { "JSON after other text" })
    } else if has(line, ":type:TYPE", ":f:") {
        Some("EDN")
    } else if has(line, "'type':'TYPE'", "'f':") {
        Some("a Python dictionary")
    } else {
        loose_format(line)
    }
}

/// Recognises an operation whatever its quotes are, and the line with the `type` of an indented one.
fn loose_format(line: &str) -> Option<&'static str> {
    let bare = line.replace(|it: char| it.is_whitespace() || "\"'\\".contains(it), "");
    let members = Vec::from_iter(bare.split(['{', ',', '}']).filter(|it| !it.is_empty()));
    if members == ["type:invoke"] && line.contains(['"', '\'']) {
        return Some("an object on several lines");
    }
    let has_type = members.iter().any(|it| ["type:invoke", "type:ok", "type:fail"].contains(it));
    let is_operation =
        line.contains('{') && has_type && members.iter().any(|it| it.starts_with("f:"));
    let is_string = line.contains(r#"\"type"#);
    is_operation.then_some(if is_string { "JSON inside a string" } else { "a JavaScript object" })
}

/// Returns a string member in lower case, whatever the case of its name.
fn word(entry: &Members, name: &str) -> Option<String> {
    let (_, value) = entry.iter().find(|(own, _)| own.eq_ignore_ascii_case(name))?;
    Some(json::string(value)?.to_lowercase())
}

/// Names the mistake in an object that is not a valid operation, if it is meant to be one.
pub(super) fn object_format(entry: &Members) -> Option<&'static str> {
    match (word(entry, "type")?.as_str(), word(entry, "f")) {
        ("invoke", None) => Some("JSON without `f`"),
        (":invoke" | ":ok" | ":fail" | ":info", Some(_)) => {
            Some("JSON with a colon before the `type`")
        }
        // `INFO` is also a log level.
        ("invoke" | "ok" | "fail", Some(_)) => Some("JSON with capitals in `type` or `f`"),
        _ => None,
    }
}

/// Returns whether such an object may be meant as the end of an operation `f`.
pub(super) fn may_end(entry: &Members, f: &str) -> bool {
    match word(entry, "f") {
        Some(own) => own == f.to_lowercase(),
        None => word(entry, "type").is_some_and(|it| {
            RESULTS.contains(&&*it) || (REPLIES.contains(&&*it) && entry.contains_key("value"))
        }),
    }
}
