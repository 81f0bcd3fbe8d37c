//! The assertions that programs report through the local output of the SDKs of Antithesis.
//!
//! Each line is a JSON object. An SDK reports an assertion when the program starts, if it has a catalog, and then the
//! first time that it holds and the first time that it fails. The message identifies it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

/// The key of the lines that count. Others have the version of the SDK, events, and hints for Antithesis.
const KEY: &str = "antithesis_assert";
/// The SDK for Go lets this assertion fail in each program without cgo. It concerns only the platform of Antithesis.
const OF_THE_SDK: &str = "Go application under test compiled with CGO enabled";
/// The characters of a message, and of the details, that a sentence has.
const TEXT_MAX: usize = 300;

/// The assertions of a run.
#[derive(Clone, Debug, Default)]
pub struct Assertions {
    /// Each by its kind and its message.
    known: BTreeMap<String, Assertion>,
    /// A sentence on the first report that could not be read.
    unread: Option<String>,
    /// Programs and the lines that they have begun but not finished. Opening the file begins an empty line.
    unfinished: BTreeSet<(String, String)>,
}

/// What the reports of one assertion have shown.
#[derive(Clone, Debug, Default)]
pub struct Assertion {
    /// Its file, line and function.
    pub place: String,
    /// Whether a program has evaluated it.
    pub is_reached: bool,
    /// Whether this run has met it, if some run should: a `sometimes` was true, or another kind was reached.
    pub is_met: Option<bool>,
    /// Its first failure.
    pub failure: Option<Failure>,
}

/// An `always` that was false, or an `unreachable` that was reached.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The virtual time.
    pub at: Duration,
    /// The wall clock, in nanoseconds since 1970.
    pub wall: i64,
    /// A sentence with the program, the place and the details.
    pub text: String,
}

#[derive(Deserialize)]
struct Report {
    assert_type: Kind,
    display_type: String,
    message: String,
    condition: Value,
    hit: bool,
    must_hit: bool,
    #[serde(default)]
    location: Value,
    #[serde(default)]
    details: Value,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Always,
    Sometimes,
    Reachability,
}

impl Assertions {
    /// Reads a line that `program` has written at a virtual time and a time of the wall clock. An unfinished line
    /// is passed again when it has grown.
    pub fn read(&mut self, line: &str, program: &str, (at, wall): (Duration, i64)) {
        self.unfinished.retain(|(own, start)| own != program || !line.starts_with(start));
        // Python writes lone surrogates, `NaN` and `Infinity`, which `serde_json` rejects.
        let entry = serde_json::from_str::<Value>(line)
            .or_else(|_| serde_json::from_str(&quote_non_finite(line).replace(r"\ud", r"\\ud")));
        let report = match entry {
            Ok(entry) if entry.get(KEY).is_none() => return,
            Err(error) if error.is_eof() => {
                let start = line.trim_end_matches(char::REPLACEMENT_CHARACTER);
                self.unfinished.insert((program.to_owned(), start.to_owned()));
                return;
            }
            entry => entry.and_then(|entry| Report::deserialize(&entry[KEY])),
        };
        let report = match report {
            Ok(report) if report.message == OF_THE_SDK => return,
            Ok(report) => report,
            Err(error) => {
                let (error, line) = (shorten(&error.to_string()), shorten(line));
                let text = format!("an assertion of {program} cannot be read ({error}): {line}");
                self.unread.get_or_insert(text);
                return;
            }
        };
        let Report { assert_type: kind, hit, must_hit, .. } = &report;
        let condition = is_true(&report.condition);
        let name = format!("{} `{}`", shorten(&report.display_type), shorten(&report.message));
        let place = shorten(&place(&report.location));
        let new = || Assertion { place: place.clone(), ..Assertion::default() };
        let known = self.known.entry(name.clone()).or_insert_with(new);
        known.is_reached |= hit;
        if *must_hit {
            *known.is_met.get_or_insert(false) |= *hit && (condition || *kind != Kind::Sometimes);
        }
        let verb = match kind {
            Kind::Always if *hit && !condition => "fails",
            Kind::Reachability if *hit && !must_hit => "is reached",
            _ => return,
        };
        let details = match report.details.to_string() {
            details if ["null", "{}"].contains(&details.as_str()) => String::new(),
            details => format!(", with {}", shorten(&details)),
        };
        let text = format!("{name} {verb} in {program}, at {place}{details}");
        known.failure.get_or_insert(Failure { at, wall, text });
    }

    /// Adds those of other programs.
    pub fn extend(&mut self, other: Assertions) {
        for (name, other) in other.known {
            let known = self.known.entry(name).or_insert_with(|| other.clone());
            known.is_reached |= other.is_reached;
            known.is_met = known.is_met.max(other.is_met);
            let failures = known.failure.take().into_iter().chain(other.failure);
            known.failure = failures.min_by_key(|it| it.at);
        }
        self.unread = self.unread.take().or(other.unread);
        self.unfinished.extend(other.unfinished);
    }

    /// Describes the first report that could not be read or was never finished.
    pub fn unreadable(&self) -> Option<String> {
        self.unread.clone().or_else(|| {
            let (program, line) = self.unfinished.iter().find(|(_, line)| !line.is_empty())?;
            Some(format!(
                "an assertion of {program} is incomplete; flush after each line: {}",
                shorten(line)
            ))
        })
    }

    /// Warns about a program that may hold its reports in a buffer.
    pub fn silence(&self) -> Option<String> {
        let (program, _) = self.unfinished.iter().find(|(_, line)| line.is_empty())?;
        Some(format!(
            "{program} opened the assertion file but wrote nothing; if it has assertions, flush after each line"
        ))
    }

    /// Returns each assertion with its name, which is its kind and its message.
    pub fn all(&self) -> impl Iterator<Item = (&String, &Assertion)> {
        self.known.iter()
    }

    /// Returns the failures with the names of their assertions, the earliest first.
    pub fn failures(&self) -> Vec<(&String, &Failure)> {
        let all = self.all().filter_map(|(name, it)| Some((name, it.failure.as_ref()?)));
        let mut all = Vec::from_iter(all);
        all.sort_by_key(|(_, failure)| failure.at);
        all
    }
}

/// Turns bare `NaN`, `Infinity` and `-Infinity` into strings. One that is cut off is left out.
fn quote_non_finite(mut rest: &str) -> String {
    const WORDS: [&str; 3] = ["NaN", "Infinity", "-Infinity"];
    let (mut quoted, mut is_in_string, mut is_escaped) = (String::new(), false, false);
    while let Some(next) = rest.chars().next() {
        let is_next = |word: &&str| rest.starts_with(word) || word.starts_with(rest);
        if !is_in_string && let Some(word) = WORDS.into_iter().find(is_next) {
            let Some(after) = rest.strip_prefix(word) else { break };
            quoted.extend(["\"", word, "\""]);
            rest = after;
        } else {
            is_in_string ^= next == '"' && !is_escaped;
            is_escaped = next == '\\' && !is_escaped;
            quoted.push(next);
            rest = &rest[next.len_utf8()..];
        }
    }
    quoted
}

/// The Python SDK passes on any value as the condition, so this follows Python's rules.
fn is_true(condition: &Value) -> bool {
    match condition {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(members) => !members.is_empty(),
    }
}

fn place(location: &Value) -> String {
    let text = |key: &str| location[key].as_str().filter(|it| !it.is_empty());
    let Some(file) = text("file") else { return "an unknown place".to_owned() };
    let line = location["begin_line"].as_u64().map_or_default(|line| format!(":{line}"));
    let function = text("function").map_or_default(|name| format!(" ({name})"));
    format!("{file}{line}{function}")
}

fn shorten(text: &str) -> String {
    let mut shown = String::from_iter(text.chars().take(TEXT_MAX));
    shown.extend((shown.len() < text.len()).then_some('…'));
    shown.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Reads reports, each with its `assert_type` and the flags `must_hit`, `hit` and `condition`.
    fn read(reports: &[(&str, [bool; 3])]) -> Assertions {
        let mut all = Assertions::default();
        for (kind, [must_hit, hit, condition]) in reports {
            let line = json!({ KEY: {
                "assert_type": kind, "display_type": "Kind", "message": "m", "id": "m",
                "must_hit": must_hit, "hit": hit, "condition": condition,
                "location": { "file": "a.go", "begin_line": 7, "function": "f" }, "details": { "n": 1 },
            }});
            all.read(&line.to_string(), "p", Default::default());
        }
        all
    }

    #[test]
    fn only_a_false_always_and_a_reached_unreachable_fail() {
        let (yes, no) = (true, false);
        for (kind, flags, fails, is_met) in [
            ("always", [yes, no, no], no, Some(no)),
            ("always", [yes, yes, yes], no, Some(yes)),
            ("always", [yes, yes, no], yes, Some(yes)),
            ("always", [no, yes, no], yes, None),
            ("sometimes", [yes, yes, no], no, Some(no)),
            ("sometimes", [yes, yes, yes], no, Some(yes)),
            ("reachability", [yes, no, yes], no, Some(no)),
            ("reachability", [yes, yes, yes], no, Some(yes)),
            ("reachability", [no, no, no], no, None),
            ("reachability", [no, yes, no], yes, None),
        ] {
            let all = read(&[(kind, flags)]);
            let found = (all.failures().len() == 1, all.known["Kind `m`"].is_met);
            assert_eq!(found, (fails, is_met), "{kind} {flags:?}");
        }
        let mut all = read(&[("always", [yes, no, no])]);
        all.extend(read(&[("always", [yes, yes, no]), ("always", [yes, yes, yes])]));
        assert_eq!(all.failures()[0].1.text, r#"Kind `m` fails in p, at a.go:7 (f), with {"n":1}"#);
    }

    fn always(condition: &str) -> String {
        let start = r#"{"antithesis_assert": {"assert_type": "always", "display_type": "A", "message": "m", "hit": true"#;
        format!(
            r#"{start}, "must_hit": true, "details": ["\udc80\" NaN", NaN, -Infinity], "condition": {condition}}}}}"#
        )
    }

    #[test]
    fn python_conditions_and_lone_surrogates_are_read() {
        for (conditions, failures) in
            [(r#"null [] {} "" 0 0.0"#, 1), (r#"[0] {"a":0} "0" -1 Infinity"#, 0)]
        {
            for condition in conditions.split(' ') {
                let mut all = Assertions::default();
                all.read(&always(condition), "p", Default::default());
                assert_eq!(
                    (all.failures().len(), all.unreadable()),
                    (failures, None),
                    "{condition}"
                );
            }
        }
    }

    #[test]
    fn unfinished_line_counts_until_it_is_complete() {
        let (mut all, line) = (Assertions::default(), always("false"));
        for end in 0..=line.len() {
            all.read(&line[..end], "p", Default::default());
            let state = (all.silence().is_some(), all.unreadable().is_some());
            assert_eq!(state, (end == 0, (1..line.len()).contains(&end)), "{end}");
        }
        assert_eq!(all.failures().len(), 1);
    }

    #[test]
    fn other_lines_are_skipped_and_a_damaged_one_is_named() {
        for (line, is_named) in [
            (r#"{"antithesis_sdk": {}}"#, false),
            ("", false),
            (r#"{"antithesis_assert": {"hit": true}}"#, true),
            (r#"{"antithesis_as"#, true),
        ] {
            let mut all = Assertions::default();
            all.read(line, "p", Default::default());
            assert_eq!((all.all().count(), all.unreadable().is_some()), (0, is_named), "{line}");
        }
    }
}
