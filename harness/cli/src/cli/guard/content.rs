//! Recognises scenarios, manifests, configuration files and programs.
//!
//! A file that is being edited may not parse, so its name or its first line is enough. A JSON or
//! HTML result stays replaceable under a name such as `out.yaml`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use apimachinery::manifest::decode;
use serde_json::Value;

/// The number of bytes that are examined. An event file can have gigabytes.
const HEAD_MAX: u64 = 16 << 20;
const CONFIGURATION_ENDINGS: [&str; 10] = [
    ".yaml",
    ".yml",
    ".ini",
    ".conf",
    ".cfg",
    ".env",
    "config",
    "config.json",
    "settings.json",
    "values.json",
];
/// Each JSON object that a command writes has one of these keys.
const RESULT_KEYS: [&str; 7] =
    ["format", "digest", "time", "process", "traceEvents", "experiment", "method"];

const TOML: &str = "a scenario or configuration file";
const MANIFEST: &str = "a manifest or configuration file";
const PROGRAM: &str = "a program";

/// Describes the file at `path` if it must not be replaced.
pub fn recognise(path: &Path) -> io::Result<Option<&'static str>> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_MAX).read_to_end(&mut head)?;
    Ok(classify(&path.canonicalize()?.to_string_lossy().to_lowercase(), &head))
}

fn classify(name: &str, head: &[u8]) -> Option<&'static str> {
    if head.starts_with(b"#!") || head.starts_with(b"\x7fELF") {
        return Some(PROGRAM);
    }
    let text = decode(head.to_vec()).unwrap_or_else(|_| String::from_utf8_lossy(head).into());
    if text.trim().is_empty()
        || ["<!doctype", "<?xml", "<svg"].iter().any(|it| text.starts_with(it))
    {
        return None;
    }
    let json = serde_json::Deserializer::from_str(&text).into_iter::<Value>().next();
    let by_content = match json {
        Some(Ok(json)) if json.is_object() || json.is_array() => {
            let object = json.get(0).unwrap_or(&json);
            let has = |key: &&str| object.get(key).is_some();
            let is_manifest = ["apiVersion", "items", "$schema"].iter().any(has);
            if !is_manifest && RESULT_KEYS.iter().any(has) {
                return None;
            }
            is_manifest.then_some(MANIFEST)
        }
        _ => by_syntax(&text),
    };
    by_content.or_else(|| by_name(name))
}

fn by_name(name: &str) -> Option<&'static str> {
    match name.ends_with(".toml") {
        true => Some(TOML),
        false => CONFIGURATION_ENDINGS.iter().any(|it| name.ends_with(it)).then_some(MANIFEST),
    }
}

fn by_syntax(text: &str) -> Option<&'static str> {
    let mut lines = text.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#'));
    let first = lines.next()?;
    let key_before = |sign| first.split_once(sign).is_some_and(|(key, _)| is_key(key));
    let table = first.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    if key_before('=') || table.is_some_and(|it| is_key(it.trim_matches(['[', ']']))) {
        return Some(TOML);
    }
    // A report can quote a manifest, but does not begin like one.
    let is_yaml = key_before(':') || first.starts_with("---");
    let opening = String::from_iter(text.chars().take(100));
    let is_manifest = is_yaml && text.contains("apiVersion:")
        || first.starts_with(['{', '-']) && opening.contains("apiVersion");
    is_manifest.then_some(MANIFEST)
}

fn is_key(text: &str) -> bool {
    let key = text.trim().trim_matches(['"', '\'']);
    !key.is_empty() && key.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
}

#[test]
fn users_files_are_told_from_results() {
    for (name, text, expected) in [
        ("mine.toml", "half an edit", Some(TOML)),
        ("mine", "# comment\ntitle = 'unfinished", Some(TOML)),
        ("policies.txt", "[[policy]]\n", Some(TOML)),
        ("values.yml", "replicas: 3", Some(MANIFEST)),
        ("rendered", "---\nkind: Pod\napiVersion: v1", Some(MANIFEST)),
        ("pod.json", r#"{"kind": "Pod", "apiVersion": "v1"}"#, Some(MANIFEST)),
        ("pods.json", r#"[{"apiVersion": "v1"}]"#, Some(MANIFEST)),
        ("broken.json", r#"{"apiVersion": "v1",}"#, Some(MANIFEST)),
        ("config.json", r#"{"auths": {}}"#, Some(MANIFEST)),
        ("client", "#!/bin/sh", Some(PROGRAM)),
        ("empty.toml", "", None),
        ("out.yaml", r#"{"format": 1, "state": {"apiVersion": "v1"}}"#, None),
        ("rows", "{\"format\":1}\n{\"form", None),
        ("report.md", "# Outage\n\nThe step applied:\n\napiVersion: v1", None),
        ("page", "<!doctype html>", None),
    ] {
        assert_eq!(classify(name, text.as_bytes()), expected, "{name}");
        let utf16 = format!("\u{feff}{text}");
        let utf16 = Vec::from_iter(utf16.encode_utf16().flat_map(u16::to_le_bytes));
        assert_eq!(classify(name, &utf16), expected.filter(|it| *it != PROGRAM), "{name}");
    }
}
