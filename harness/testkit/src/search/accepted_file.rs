//! The text of the file of accepted findings. It needs nothing else of this crate, so that it can be fuzzed alone.

use std::collections::BTreeSet;
use std::fmt::Write;

use serde::Deserialize;

const FORMAT: i64 = 1;
const HEAD: &str = "\
# Findings of anatomy that do not fail a test. An entry accepts exactly its differences, and only after its faults.
# Write the reason, or delete an entry that is a bug. In differences and faults, `*` stands for any text.
";

/// An accepted finding.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Accepted {
    /// The name of its test. Without one, it holds for all tests.
    pub test: Option<String>,
    #[serde(default)]
    pub reason: String,
    pub differences: BTreeSet<String>,
    /// Patterns of schedules.
    pub faults: BTreeSet<String>,
    /// A schedule that has shown it.
    pub replay: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(rename = "format")]
    _format: Option<i64>,
    #[serde(default)]
    finding: Vec<Accepted>,
}

/// Returns the entries of a file.
///
/// # Errors
/// The first mistake, with its line or the number of its entry.
pub fn parse(text: &str) -> Result<Vec<Accepted>, String> {
    let located = |error: toml::de::Error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = before.filter(|byte| *byte == b'\n').count();
        let has = |wrong: &[char]| text.lines().nth(line).is_some_and(|it| it.contains(wrong));
        let help = match () {
            () if has(&['“', '”', '„', '‘', '’']) => "; the line has typographic quotes",
            () if has(&['\u{a0}', '\u{202f}', '\u{200b}']) => {
                "; the line has a no-break or invisible space"
            }
            () => "",
        };
        format!("line {}: {}{help}", line + 1, error.message())
    };
    match toml::from_str::<toml::Table>(text).map_err(located)?.get("format") {
        None | Some(toml::Value::Integer(FORMAT)) => {}
        Some(toml::Value::Integer(found)) if *found > FORMAT => {
            return Err(format!(
                "it has format {found} and needs a newer release of anatomy; this one reads format {FORMAT}"
            ));
        }
        Some(other) => return Err(format!("`format` is {other}; expected a whole number from 1")),
    }
    let mut entries = toml::from_str::<File>(text).map_err(located)?.finding;
    let tidy = |text: &String| text.split_whitespace().collect::<Vec<_>>().join(" ");
    for (number, entry) in (1..).zip(&mut entries) {
        entry.test = entry.test.as_ref().map(tidy);
        for (key, list) in [("differences", &mut entry.differences), ("faults", &mut entry.faults)]
        {
            *list = list.iter().map(tidy).filter(|it| !it.is_empty()).collect();
            if list.is_empty() {
                return Err(format!("finding {number} has no `{key}`"));
            }
        }
    }
    Ok(entries)
}

/// Returns the text of a file.
pub fn write(entries: &[Accepted]) -> String {
    let quoted = |text: &String| toml::Value::from(text.as_str()).to_string();
    let mut text = format!("{HEAD}format = {FORMAT}\n");
    for Accepted { test, reason, differences, faults, replay } in entries {
        text += "\n[[finding]]\n";
        text.extend(test.iter().map(|test| format!("test = {}\n", quoted(test))));
        let _ = writeln!(text, "reason = {}", quoted(reason));
        for (key, list) in [("differences", differences), ("faults", faults)] {
            let lines: String = list.iter().map(|it| format!("    {},\n", quoted(it))).collect();
            let _ = writeln!(text, "{key} = [\n{lines}]");
        }
        text.extend(replay.iter().map(|replay| format!("replay = {}\n", quoted(replay))));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_FORMAT: &str = "format = 1\n[[finding]]\ntest = 't'\nreason = \"it's \\\"so\\\"\\n\"\n\
        differences = [' a  is missing']\nfaults = ['kill@*']\nreplay = 'kill@PUT a#2'";

    #[test]
    fn entry_of_the_first_format_survives_writing() {
        let entries = parse(FIRST_FORMAT).expect("valid");
        assert_eq!(entries[0].differences, ["a is missing".to_owned()].into());
        assert_eq!(entries[0].reason, "it's \"so\"\n");
        assert_eq!(parse(&write(&entries)), Ok(entries));
    }

    #[test]
    fn mistake_is_named_with_its_place() {
        for (old, new, expected) in [
            ("format = 1", "format = 2\nnew = 1", "format 2 and needs a newer release"),
            ("format = 1", "format = '1'", "expected a whole number"),
            ("reason", "why", "line 4: unknown field `why`"),
            ("'t'", "“t”", "typographic quotes"),
            ("'kill@*'", "", "finding 1 has no `faults`"),
        ] {
            let error = parse(&FIRST_FORMAT.replace(old, new)).expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
    }
}
