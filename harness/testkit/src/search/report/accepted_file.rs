//! The text of the file of accepted findings. It needs nothing else of this crate, so that it can be fuzzed alone.

use std::collections::BTreeSet;
use std::fmt::Write;

use serde::Deserialize;

/// Format 3 is a subset of this one without `titles`, format 2 also lacks `[[search]]`, and format 1 has no variants and
/// fewer faults.
const FORMAT: i64 = 4;
const HEAD: &str = "\
# Accepted anatomy findings, which do not fail a test. An entry matches exactly its differences, after its faults.
# Fill in each reason, or delete the entry if it is a bug. In differences, titles and faults, `*` matches any text.
";

/// An accepted finding, or one of its variants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accepted {
    /// Whether it is one of `anatomy search`.
    pub is_of_search: bool,
    /// The name of its test. Without one, it holds for all tests.
    pub test: Option<String>,
    /// The reason for accepting this finding.
    pub reason: String,
    /// Patterns of what is wrong.
    pub differences: BTreeSet<String>,
    /// Whether the file calls them `titles`. Those of `anatomy search` 0.8.0 lack the names of files and tests.
    pub has_titles: bool,
    /// Patterns of schedules.
    pub faults: BTreeSet<String>,
    /// A schedule that has shown it.
    pub replay: Option<String>,
    /// What the variants of a finding share.
    pub finding: Option<String>,
}

impl Accepted {
    pub(crate) fn is_variant_of(&self, other: &Accepted) -> bool {
        self.finding.is_some()
            && (&self.finding, &self.test, &self.reason)
                == (&other.finding, &other.test, &other.reason)
    }
}

/// Makes these entries the variants of one finding, which has one table and one reason in the file.
pub fn join(mut entries: Vec<Accepted>) -> Vec<Accepted> {
    let finding = (entries.len() > 1).then(|| format!("{:?}", entries[0]));
    entries.iter_mut().for_each(|it| it.finding.clone_from(&finding));
    entries
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Finding {
    test: Option<String>,
    #[serde(default)]
    reason: String,
    differences: Option<BTreeSet<String>>,
    titles: Option<BTreeSet<String>>,
    faults: BTreeSet<String>,
    replay: Option<String>,
    #[serde(default)]
    variant: Vec<Variant>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Variant {
    differences: Option<BTreeSet<String>>,
    titles: Option<BTreeSet<String>>,
    faults: BTreeSet<String>,
    replay: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(rename = "format")]
    _format: Option<i64>,
    #[serde(default)]
    finding: Vec<Finding>,
    #[serde(default)]
    search: Vec<Finding>,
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
        None | Some(toml::Value::Integer(1..=FORMAT)) => {}
        Some(toml::Value::Integer(found)) if *found > FORMAT => {
            return Err(format!(
                "it has format {found} and needs a newer release of anatomy; this one reads up to format {FORMAT}"
            ));
        }
        Some(other) => return Err(format!("`format` is {other}; expected a whole number from 1")),
    }
    let tidy = |text: &String| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut entries = Vec::new();
    let File { finding, search, .. } = toml::from_str(text).map_err(located)?;
    let all =
        finding.into_iter().map(|it| (it, false)).chain(search.into_iter().map(|it| (it, true)));
    for (number, (finding, is_of_search)) in (1..).zip(all) {
        let Finding { test, reason, differences, titles, faults, replay, variant } = finding;
        let list = |key: &str, list: BTreeSet<String>| {
            let list = BTreeSet::from_iter(list.iter().map(tidy).filter(|it| !it.is_empty()));
            if list.is_empty() { Err(format!("finding {number} has no `{key}`")) } else { Ok(list) }
        };
        let entry = |it: Variant| {
            let (has_titles, differences) = match (it.titles, it.differences) {
                (None, Some(differences)) => (false, list("differences", differences)?),
                (None, None) if !is_of_search => (false, list("differences", BTreeSet::new())?),
                (titles, None) if is_of_search => {
                    (true, list("titles", titles.unwrap_or_default())?)
                }
                _ => {
                    return Err(format!(
                        "finding {number} has `titles`, which replace the `differences` of a [[search]]"
                    ));
                }
            };
            Ok(Accepted {
                is_of_search,
                test: test.as_ref().map(tidy),
                reason: reason.clone(),
                differences,
                has_titles,
                faults: list("faults", it.faults)?,
                replay: it.replay,
                finding: None,
            })
        };
        let variants = [Variant { differences, titles, faults, replay }].into_iter().chain(variant);
        entries.extend(join(variants.map(entry).collect::<Result<_, String>>()?));
    }
    Ok(entries)
}

/// Returns the text of a file with these entries.
pub fn write(entries: &[Accepted]) -> String {
    let quoted = |text: &String| toml::Value::from(text.as_str()).to_string();
    // A team without searches can go on using an earlier release.
    let needed = |it: &Accepted| {
        if it.has_titles {
            FORMAT
        } else if it.is_of_search {
            3
        } else {
            2
        }
    };
    let format = entries.iter().map(needed).max().unwrap_or(2);
    let mut text = format!("{HEAD}format = {format}\n");
    for (index, entry) in entries.iter().enumerate() {
        let Accepted { test, reason, differences, faults, replay, .. } = entry;
        let table = if entry.is_of_search { "search" } else { "finding" };
        if index > 0 && entry.is_variant_of(&entries[index - 1]) {
            text += &format!("[[{table}.variant]]\n");
        } else {
            text += &format!("\n[[{table}]]\n");
            text.extend(test.iter().map(|test| format!("test = {}\n", quoted(test))));
            let _ = writeln!(text, "reason = {}", quoted(reason));
        }
        let subject = if entry.has_titles { "titles" } else { "differences" };
        for (key, list) in [(subject, differences), ("faults", faults)] {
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
        assert!(write(&entries).contains("\nformat = 2\n"));
        assert_eq!(parse(&write(&entries)), Ok(entries));
    }

    #[test]
    fn variants_share_a_reason_that_outlives_the_first_one() {
        let text = format!(
            "{FIRST_FORMAT}\n[[finding.variant]]\ndifferences = ['b']\nfaults = ['kill@*']"
        );
        let entries = parse(&text).expect("valid");
        assert_eq!(write(&entries).matches("reason =").count(), 1);
        assert_eq!(parse(&write(&entries[1..])).expect("valid")[0].reason, entries[0].reason);
        assert_eq!(parse(&write(&entries)), Ok(entries));
    }

    #[test]
    fn entries_with_and_without_titles_share_a_file() {
        let old = FIRST_FORMAT.replace("[[finding]]", "[[search]]");
        let both = format!("{old}\n[[search]]\ntitles = ['b']\nfaults = ['kill']");
        let entries = parse(&both).expect("valid");
        assert_eq!([entries[0].has_titles, entries[1].has_titles], [false, true]);
        assert!(
            write(&entries[..1]).contains("\nformat = 3\n")
                && write(&entries).contains("\nformat = 4\n")
        );
        assert_eq!(parse(&write(&entries)), Ok(entries));
    }

    #[test]
    fn mistake_is_named_with_its_place() {
        for (old, new, expected) in [
            ("format = 1", "format = 5\nnew = 1", "format 5 and needs a newer release"),
            ("format = 1", "format = 0", "expected a whole number"),
            ("format = 1", "format = '1'", "expected a whole number"),
            ("reason", "why", "line 4: unknown field `why`"),
            ("'t'", "“t”", "typographic quotes"),
            ("'kill@*'", "", "finding 1 has no `faults`"),
            ("differences", "titles", "replace the `differences` of a [[search]]"),
        ] {
            let error = parse(&FIRST_FORMAT.replace(old, new)).expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
    }
}
