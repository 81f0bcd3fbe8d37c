//! Tells the user's source code and configuration from files that an output may replace.
//!
//! Our own results are recognised by their content, under any name. No list of programming languages is complete, so
//! any other file is protected unless both its name and its content look like data. A file that is being edited may
//! not parse, so its beginning is enough.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use apimachinery::manifest::decode;
use harness_scenario::Format;
use serde_json::Value;

/// The number of bytes that are examined. An event file can have gigabytes.
const HEAD_MAX: u64 = 16 << 20;
/// The number of characters in which a result has to identify itself.
const OPENING_MAX: usize = 64 << 10;
/// Some keys of each JSON result that has the key `format`. Users' files can have that key too.
const STAMPED_RESULTS: [&[&str]; 15] = [
    &["scenario", "seed"],
    &["scenario", "text"],
    &["scenario", "target"],
    &["scenario", "extent"],
    &["seed", "severity"],
    &["seed", "drawn"],
    &["levels", "digest"],
    &["digest", "same"],
    &["incomplete", "repeated"],
    &["candidates"],
    &["laws"],
    &["observations"],
    &["scenarios"],
    &["seeds"],
    &["verdict"],
];
/// How the other results of all releases begin, and a later part of each, in the form of [`outline`].
const RESULTS: [[&str; 2]; 18] = [
    [r#"{"scenario":""#, r#"","seed":0,"settings":{"#],
    [r#"{"scenario":""#, r#"","text":""#],
    [r#"{"seed":0,"severity":"#, ""],
    [r#"{"seed":0,"drawn":0,"#, ""],
    [r#"{"levels":{"#, r#""digest":"#],
    [r#"{"ac"#, r#""sim_seconds":"#],
    [r#"{"time":""#, r#""at":"#],
    [r#"{"index":0,"time":0,"process":"#, ""],
    [r#"{"displayTimeUnit":"#, ""],
    ["{", "Arunsimulatedbyanatomy."],
    ["<!doctypehtml>", "(simulated)</title>"],
    ["<!doctypehtml>", "anatomyfindings</title>"],
    ["<svg", r#"class="cluster""#],
    ["<?xml", "?><testsuite"],
    ["#", "Asimulatedrun;"],
    ["**", "Simulatedby`anatomy"],
    ["**", "manifestsfailwithoutanyfault**"],
    ["**Thecomparisondidnotcomplete**", ""],
];
const DATA_EXTENSIONS: &str = "csv htm html json jsonl log ndjson out pftrace rows svg tmp txt xml";
/// An empty file can matter, such as `__init__.py`. These are listed, because `mktemp` invents other extensions.
const SOURCE_EXTENSIONS: &str =
    "c cc cpp cs go h hpp java js jsx kt lua php py pyi rb rs sh tf ts tsx typed";
/// Parts of the names of `.txt` files that are configuration.
const CONFIGURATION_NAMES: [&str; 3] = ["config", "constraints", "requirements"];
/// How source files begin: with markup, a comment, an import or a definition.
const SOURCE_OPENINGS: [&str; 17] = [
    "<",
    "#",
    "//",
    "/*",
    "-- ",
    "\"\"\"",
    "FROM ",
    "const ",
    "def ",
    "export ",
    "fn ",
    "from ",
    "function ",
    "import ",
    "package ",
    "set -",
    "use ",
];

const TOML: &str = "a scenario or configuration file";
const MANIFEST: &str = "a manifest or configuration file";
const PROGRAM: &str = "a program";
const SOURCE: &str = "a source or configuration file";

/// Describes the file at `path` if it must not be replaced.
pub fn recognise(path: &Path) -> io::Result<Option<String>> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_MAX).read_to_end(&mut head)?;
    let what = classify(&path.canonicalize()?, &head);
    // A later release's result can have any keys.
    Ok(what.map(|what| match leading_format(&String::from_utf8_lossy(&head)) {
        Some(format) if format > Format::OUTCOME.latest() => {
            format!("{what}, or a result in format {format}, which is newer than this program")
        }
        _ => what.to_owned(),
    }))
}

/// Returns the value of `format`, if that is the first key of a JSON text.
fn leading_format(text: &str) -> Option<u32> {
    let start =
        text.trim_start_matches(|next: char| next.is_whitespace() || "\u{feff}[{".contains(next));
    let value = start.strip_prefix("\"format\":")?.trim_start();
    value.split(|next: char| !next.is_ascii_digit()).next()?.parse().ok()
}

fn classify(path: &Path, head: &[u8]) -> Option<&'static str> {
    let text = decode(head.to_vec()).unwrap_or_else(|_| String::from_utf8_lossy(head).into());
    if text.starts_with("#!") || head.starts_with(b"\x7fELF") {
        return Some(PROGRAM);
    }
    if text.trim().is_empty() {
        return is_marker(path).then_some(SOURCE);
    }
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
    let json = values.next().and_then(Result::ok).unwrap_or_default();
    let object = json.get(0).unwrap_or(&json);
    if ["apiVersion", "items", "$schema"].iter().any(|key| object.get(key).is_some()) {
        return Some(MANIFEST);
    }
    // An empty values file is `{}`.
    if ["[]", "{}"].contains(&text.trim()) && by_name(path, false) == Some(MANIFEST) {
        return Some(MANIFEST);
    }
    if is_result(&text) {
        return None;
    }
    let start = text.trim_start_matches(|next: char| next.is_whitespace() || next == '[');
    let is_json = start.starts_with(['{', '"']);
    // JSON Lines are a log, even if the second line is cut off.
    let has_second =
        values.next().is_some_and(|second| second.map_or_else(|error| error.is_eof(), |_| true));
    let is_log = is_json && !json.is_null() && has_second;
    by_syntax(&text).or_else(|| by_name(path, is_log)).or((is_json && !is_log).then_some(SOURCE))
}

/// Returns whether a text is a result of any release, or the beginning of one.
pub fn is_result(text: &str) -> bool {
    let outline = outline(text);
    let start = outline.strip_prefix('[').unwrap_or(&outline);
    if ["", "[]", "{}"].contains(&outline.as_str())
        || RESULTS.iter().any(|[first, part]| start.starts_with(first) && start.contains(part))
    {
        return true;
    }
    let Some(Ok(json)) = serde_json::Deserializer::from_str(text).into_iter::<Value>().next()
    else {
        // The result is very long, or its writer was killed.
        return STAMPED_RESULTS.iter().any(|keys| {
            let opening = format!(r#"{{"format":0,"{}":"#, keys[0]);
            start.starts_with(&opening) || opening.starts_with(start)
        });
    };
    let object = json.get(0).unwrap_or(&json);
    object["format"].is_u64()
        && STAMPED_RESULTS.iter().any(|keys| keys.iter().all(|key| object.get(key).is_some()))
}

/// Returns whether an empty file has a purpose, like `__init__.py` or `.gitkeep`.
fn is_marker(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    match path.extension() {
        Some(extension) => SOURCE_EXTENSIONS.split(' ').any(|known| extension == known),
        None => name.starts_with('.') && !name.starts_with(".tmp"),
    }
}

/// Returns the beginning of a text without white space, and with `0` for each number.
fn outline(text: &str) -> String {
    let mut outline = String::new();
    for character in text.chars().take(OPENING_MAX).filter(|character| !character.is_whitespace()) {
        if !character.is_ascii_digit() {
            outline.push(character);
        } else if !outline.ends_with('0') {
            outline.push('0');
        }
    }
    outline
}

fn by_name(path: &Path, is_log: bool) -> Option<&'static str> {
    let name = path.file_name()?.to_string_lossy();
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let is_data = match extension.as_str() {
        "toml" => return Some(TOML),
        "yaml" | "yml" => return Some(MANIFEST),
        // Files such as `crontab` and `hosts` have no syntax to recognise.
        "" => is_log,
        // For example `CMakeLists.txt`.
        "txt" => {
            !name.starts_with(|first: char| first == '.' || first.is_uppercase())
                && !CONFIGURATION_NAMES.iter().any(|part| name.contains(part))
        }
        other => DATA_EXTENSIONS.split(' ').any(|known| known == other),
    };
    (!is_data).then_some(SOURCE)
}

fn by_syntax(text: &str) -> Option<&'static str> {
    let lines =
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines = Vec::from_iter(lines.take(4));
    let first = lines.first().copied().unwrap_or_default();
    let table = first.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    if first.split_once('=').is_some_and(|(key, _)| is_key(key))
        || table.is_some_and(|name| is_key(name.trim_matches(['[', ']'])))
    {
        return Some(TOML);
    }
    let is_yaml = lines.len() > 1 && lines.iter().all(|line| is_yaml_line(line));
    if is_yaml || (is_yaml_line(first) || first.starts_with('{')) && text.contains("apiVersion") {
        return Some(MANIFEST);
    }
    SOURCE_OPENINGS.iter().any(|opening| text.trim_start().starts_with(opening)).then_some(SOURCE)
}

fn is_yaml_line(line: &str) -> bool {
    let key = line.split_once(": ").map(|(key, _)| key).or(line.strip_suffix(':'));
    line.starts_with('-') || key.is_some_and(is_key)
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
        ("config.json", r#"{"auths": {}}"#, Some(SOURCE)),
        ("package.json", r#"{"name": "app", "time": "1", "format": "esm"}"#, Some(SOURCE)),
        ("tsconfig.json", "{\n// strict\n\"strict\": true,", Some(SOURCE)),
        ("patch.json", r#"[{"op": "remove", "path": "/a"}]"#, Some(SOURCE)),
        ("main.zig", "pub fn main() void {}", Some(SOURCE)),
        ("go.mod", "module app", Some(SOURCE)),
        ("tool", "import os", Some(SOURCE)),
        ("Dockerfile", "ARG VERSION", Some(SOURCE)),
        (".gitignore", "target", Some(SOURCE)),
        ("requirements.txt", "kopf", Some(SOURCE)),
        ("values", "image:\n  tag: v1", Some(MANIFEST)),
        ("pom.xml", "<?xml version='1.0'?><project/>", Some(SOURCE)),
        ("index.html", "<!doctype html><title>Shop</title>", Some(SOURCE)),
        ("logo.svg", "<svg/>", Some(SOURCE)),
        ("readme.md", "# Shop\n\nRun `anatomy replay`.", Some(SOURCE)),
        ("fmt.json", r#"{"format": 1, "name": "mine"}"#, Some(SOURCE)),
        ("fmt.json", r#"{"name": "mine", "format": 3}"#, Some(SOURCE)),
        ("fmt.json", r#"[{"format": 1, "scenario": "mine"}]"#, Some(SOURCE)),
        ("fmt.json", r#"{"format": 1, "name": "mine",}"#, Some(SOURCE)),
        ("tsconfig.json", "{\"strict\": true}\n// note", Some(SOURCE)),
        ("package.json", r#"{"name": "app"}}"#, Some(SOURCE)),
        ("values.yaml", "{}\n", Some(MANIFEST)),
        ("phpunit.xml", "<?xml version='1.0'?>\n<phpunit><testsuites><testsuite/>", Some(SOURCE)),
        ("junit.xml", "<?xml version='1.0'?>\n<testsuites><testsuite/>", None),
        ("README.md", "[![CI](badge.svg)](ci)", Some(SOURCE)),
        ("notes.md", "The shop has two services.", Some(SOURCE)),
        ("comment", "**The comparison did not complete**\n\nwhy", None),
        ("crontab", "* * * * * x", Some(SOURCE)),
        ("hosts", "127.0.0.1 localhost", Some(SOURCE)),
        ("authorized_keys", "ssh-ed25519 AAAA", Some(SOURCE)),
        ("__init__.py", "", Some(SOURCE)),
        ("mod.rs", "\n", Some(SOURCE)),
        (".gitkeep", "", Some(SOURCE)),
        ("tmp.x3Fq9ZkLp0", "", None),
        (".tmpA1b2C3", "", None),
        ("out.json", "", None),
        ("out", "", None),
        ("rows", r#"{"format":1,"se"#, None),
        ("rows", r#"{"format":1,"seed":12,"sev"#, None),
        ("out.json", "stale", None),
        ("history.js", "[\n]", None),
        ("old.log", "12:00:01 started\n12:00:02 ended", None),
        ("app.log", "{\"msg\": \"a\"}\n{\"msg\": \"b\"}", None),
        ("client", "#!/bin/sh", Some(PROGRAM)),
        ("empty.toml", "", None),
        ("out.yaml", r#"{"format": 1, "verdict": "passed", "state": {"apiVersion": "v1"}}"#, None),
        ("rows", "{\"format\":1}\n{\"form", None),
        ("report.md", "# Outage\n\nA simulated run; the step applied:\n\napiVersion: v1", None),
        ("comment", "**shop: 1 is worse**\n\nSimulated by `anatomy interactions`.", None),
        ("page", "<!doctype html><title>Outage (simulated)</title>", None),
    ] {
        assert_eq!(classify(name.as_ref(), text.as_bytes()), expected, "{name}");
        let utf16 = format!("\u{feff}{text}");
        let utf16 = Vec::from_iter(utf16.encode_utf16().flat_map(u16::to_le_bytes));
        assert_eq!(classify(name.as_ref(), &utf16), expected, "{name}");
    }
}
