//! Keeps the result file of an earlier test from passing for the result of this one.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use serde_json::Value;

use super::settings::STANDARD_STREAM;
use crate::cli::output;

/// Replaces a result file. If that fails, as on a full disk, it frees the earlier result's space and tries again.
pub fn replace(path: &Path, text: &str) -> io::Result<()> {
    match output::write(path, text.as_bytes()) {
        Err(_) if discard(path) => output::write(path, text.as_bytes()),
        written => written,
    }
}

/// Empties a file that holds a result, and returns whether it did. Unlike a removal, that keeps links and mounts.
pub fn discard(path: &Path) -> bool {
    path != Path::new(STANDARD_STREAM)
        && path.is_file()
        && fs::read_to_string(path).is_ok_and(|text| is_result(&text))
        && File::options().write(true).truncate(true).open(path).is_ok()
}

/// Returns whether a text is in one of the result formats. The file behind `/dev/stdout` can be a log instead.
fn is_result(text: &str) -> bool {
    let is_between =
        |start: &str, end: &str| text.starts_with(start) && text.trim_end().ends_with(end);
    is_between("<?xml", "</testsuites>")
        || is_between("<!doctype html>", "</html>")
        || serde_json::from_str::<Value>(text).is_ok_and(|json| json["verdict"].is_string())
}

#[test]
fn only_results_are_discarded() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    for (text, is_discarded) in [
        (r#"{"verdict": "passed"}"#, true),
        ("<?xml?><testsuites></testsuites>\n", true),
        ("<!doctype html><html></html>", true),
        (r#"{"kind": "ConfigMap"}"#, false),
        ("a log\n<?xml?><testsuites></testsuites>", false),
    ] {
        fs::write(&file, text).expect("a file");
        assert_eq!(discard(file.path()), is_discarded, "{text}");
        assert_eq!(
            fs::read_to_string(&file).expect("a file"),
            if is_discarded { "" } else { text }
        );
    }
}
