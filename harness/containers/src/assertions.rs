//! The assertions that programs report through the local output of the SDKs of Antithesis.
//!
//! Each line is a JSON object. An SDK reports an assertion when the program starts, if it has a catalog, and then the
//! first time that it holds and the first time that it fails. The message identifies it.

use std::collections::BTreeMap;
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
    pub unread: Option<String>,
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
    condition: bool,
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
    /// Reads a line that `program` has written at a virtual time and a time of the wall clock.
    pub fn read(&mut self, line: &str, program: &str, (at, wall): (Duration, i64)) {
        let report = match serde_json::from_str::<Value>(line) {
            Ok(entry) if entry.get(KEY).is_none() => return,
            Err(_) if line.trim().is_empty() => return,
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
        let Report { assert_type: kind, condition, hit, must_hit, .. } = &report;
        let name = format!("{} `{}`", shorten(&report.display_type), shorten(&report.message));
        let place = shorten(&place(&report.location));
        let new = || Assertion { place: place.clone(), ..Assertion::default() };
        let known = self.known.entry(name.clone()).or_insert_with(new);
        known.is_reached |= hit;
        if *must_hit {
            *known.is_met.get_or_insert(false) |= *hit && (*condition || *kind != Kind::Sometimes);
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

fn place(location: &Value) -> String {
    let text = |key: &str| location[key].as_str().filter(|it| !it.is_empty());
    let Some(file) = text("file") else { return "an unknown place".to_owned() };
    let line = location["begin_line"].as_u64().map_or(String::new(), |line| format!(":{line}"));
    let function = text("function").map_or(String::new(), |name| format!(" ({name})"));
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
            assert_eq!((all.all().count(), all.unread.is_some()), (0, is_named), "{line}");
        }
    }
}
