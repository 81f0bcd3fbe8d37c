//! Parses TOML and gives its keys and keywords one spelling, before serde reads them.
//!
//! Keys and keywords become lower case, and values that TOML would read as numbers or times become
//! the strings that they stand for. Every key and value keeps its position for errors.

use std::borrow::Cow;
use std::ops::Range;

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer};

use super::parameters::Parameters;
use crate::error::{Problem, problem};
use crate::format::Format;
use crate::settings::Settings;
use crate::spelling::{keyword, quantity};

/// The one optional key of a service whose value is CEL.
pub(super) const CONDITION: &str = "start-accepts";
/// The keys of text that keeps its letter case.
const FREE_TEXT: [&str; 21] = [
    "title",
    "reason",
    "summary",
    "include",
    "doc",
    "text",
    "source",
    "version",
    "manifests",
    "manifest",
    "object",
    "selector",
    "patch",
    "image",
    "command",
    "directory",
    "url",
    "for-each",
    "when",
    "until",
    CONDITION,
];
/// The keys of strings that people write without quotes: `kubernetes = 1.10`, `levels = [3, 5]`.
pub(super) const NUMERALS: [&str; 10] = [
    "version", "levels", "zones", "at", "within", "amount", "duration", "every", "patience",
    "pause",
];
/// The keys of numbers and switches that people write in quotes: `apiservers = "2"`.
pub(super) const UNQUOTED: [&str; 18] = [
    "apiservers",
    "etcd-members",
    "replicas",
    "members",
    "times",
    "seed",
    "count",
    "rate",
    "objective",
    "default",
    "min",
    "max",
    "critical",
    "mesh",
    "quorum",
    "assumption",
    "one-way",
    "serializable",
];
/// The parts of the keys of sizes. In a size, `M` is a million and `m` a thousandth.
const SIZES: [&str; 4] = ["memory", "leak", "size", "quota"];
/// The tables whose keys are names of components or factors, and whose values are levels.
const LEVEL_TABLES: [&str; 3] = ["versions", "forbid", "factors"];
/// The keys whose values real programs read.
const OF_PROGRAMS: [&str; 6] = ["command", "undo", "file", "user", "points", "function"];

/// A parsed scenario file or included file.
pub(super) struct Document<'t> {
    pub root: Spanned<DeTable<'t>>,
    pub differs_from_text: bool,
}

impl<'t> Document<'t> {
    /// Parses a text and checks the version of its format.
    pub fn parse(text: &'t str) -> Result<Self, Problem> {
        Self::parse_as(text, Format::SCENARIO, &FREE_TEXT)
    }

    /// As [`parse`](Self::parse), with positions that count from `start`.
    pub fn parse_at(text: &'t str, start: usize) -> Result<Self, Problem> {
        let mut document = Self::parse(text)
            .map_err(|problem| Problem { span: shift(problem.span.clone(), start), ..problem })?;
        let root = document.root.get_mut();
        *root = shift_table(std::mem::take(root), start);
        Ok(document)
    }

    /// Parses a file of any format. The values of the keys `free` keep their spelling.
    fn parse_as(text: &'t str, expected: Format, free: &[&str]) -> Result<Self, Problem> {
        let mut root = DeTable::parse(text).map_err(|error| syntax(text, &error))?;
        let differs_from_text = respell_table(root.get_mut(), "", free)?;
        if let Some(format) = root.get_ref().get("format") {
            let written = &text[format.span()];
            let checked = expected.of_number(written.parse().ok(), written);
            checked.map_err(|error| problem(format.span(), error.to_string()))?;
        }
        Ok(Document { root, differs_from_text })
    }

    /// Returns the values of its factors and numbers in a run with `settings`, or their defaults.
    pub fn parameters(&self, settings: Option<&Settings>) -> Parameters {
        Parameters::of(self.root.get_ref(), settings)
    }

    /// Returns the document with values in place of the names in braces.
    pub fn filled<'v>(&'v self, parameters: &'v Parameters) -> Result<Document<'v>, Problem> {
        let mut root: Spanned<DeTable<'v>> = self.root.clone();
        parameters.fill(root.get_mut(), "")?;
        super::commands::add_implied_keys(root.get_mut());
        super::rule::add_defaults(root.get_mut());
        Ok(Document { root, differs_from_text: self.differs_from_text })
    }

    /// Returns the content as a `T`.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        let read = T::deserialize(Deserializer::from(self.root.clone()));
        read.map_err(|error| Problem::from_toml(&error))
    }
}

fn shift(span: Range<usize>, by: usize) -> Range<usize> {
    span.start + by..span.end + by
}

fn shift_table(table: DeTable<'_>, by: usize) -> DeTable<'_> {
    let entries = table.into_iter().map(|(key, value)| {
        (Spanned::new(shift(key.span(), by), key.into_inner()), shift_value(value, by))
    });
    entries.collect()
}

fn shift_value(value: Spanned<DeValue<'_>>, by: usize) -> Spanned<DeValue<'_>> {
    let span = shift(value.span(), by);
    let value = match value.into_inner() {
        DeValue::Table(table) => DeValue::Table(shift_table(table, by)),
        DeValue::Array(items) => {
            DeValue::Array(items.into_iter().map(|item| shift_value(item, by)).collect())
        }
        scalar => scalar,
    };
    Spanned::new(span, value)
}

/// Reads one string or a list of strings. `expected` describes one of them.
pub(super) fn strings(
    value: &Spanned<DeValue<'_>>,
    expected: &str,
) -> Result<Vec<Spanned<String>>, Problem> {
    let items = value.get_ref().as_array().map_or(std::slice::from_ref(value), |items| &items[..]);
    let strings = items.iter().map(|item| match item.get_ref().as_str() {
        Some(text) => Ok(Spanned::new(item.span(), text.to_owned())),
        None => Err(problem(item.span(), format!("expected {expected}, or a list of them"))),
    });
    strings.collect()
}

/// Returns the canonical spelling of a key.
pub(super) fn key_spelling(written: &str) -> String {
    keyword(written).replace(['_', ' '], "-")
}

/// Reads another kind of TOML file with the spellings that scenario files allow. The values of the
/// keys `free_text` keep their letter case.
///
/// # Errors
/// The first mistake, with its line.
pub fn read_toml<T: DeserializeOwned>(
    text: &str,
    format: Format,
    free_text: &[&str],
) -> Result<T, String> {
    let read = Document::parse_as(text, format, free_text).and_then(|document| document.read());
    read.map_err(|Problem { span, message, help }| {
        let line = text.bytes().take(span.start).filter(|byte| *byte == b'\n').count() + 1;
        let help = help.map_or_default(|help| format!("; {help}"));
        crate::escape::terminal(&format!("line {line}: {message}{help}"))
    })
}

/// Converts a syntax error, with help for the characters that word processors insert.
fn syntax(text: &str, error: &toml::de::Error) -> Problem {
    let mut problem = Problem::from_toml(error);
    let (before, after) = text.split_at_checked(problem.span.start).unwrap_or_default();
    let line = [before.rsplit('\n').next(), after.split('\n').next()];
    let has = |wrong: &[char]| line.iter().flatten().any(|part| part.contains(wrong));
    if has(&['`']) {
        let help =
            "the line has a Markdown fence; remove it together with the text around the file";
        problem.help = Some(help.to_owned());
    } else if has(&['“', '”', '„', '‘', '’']) {
        problem.help = Some("the line has typographic quotes; TOML needs \"".to_owned());
    } else if has(&['\u{a0}', '\u{202f}', '\u{200b}', '\u{feff}']) {
        problem.help = Some("the line has a no-break or invisible space".to_owned());
    }
    problem
}

/// Respells the table under the key `name`. Returns whether it changed.
fn respell_table(table: &mut DeTable<'_>, name: &str, free: &[&str]) -> Result<bool, Problem> {
    let mut is_changed = false;
    for (written, mut value) in std::mem::take(table) {
        let key = key_spelling(written.get_ref());
        is_changed |= key != *written.get_ref();
        let role = if LEVEL_TABLES.contains(&name) { "levels" } else { &key };
        is_changed |= respell(value.get_mut(), name, role, free)?;
        if table.contains_key(key.as_str()) {
            return Err(problem(written.span(), format!("`{key}` is set twice, in two spellings")));
        }
        table.insert(Spanned::new(written.span(), key.into()), value);
    }
    Ok(is_changed)
}

/// Respells the value of `key` in `table`. The parser has limited the depth.
fn respell(
    value: &mut DeValue<'_>,
    table: &str,
    key: &str,
    free: &[&str],
) -> Result<bool, Problem> {
    let text = match value {
        // The values of a custom resource's field are the user's data, including their keys.
        DeValue::Array(_) if table == "field" && free.contains(&key) => {
            return Ok(quote_dates(value));
        }
        DeValue::Table(inner) => return respell_table(inner, key, free),
        DeValue::Array(items) => {
            let mut is_changed = false;
            for item in items.iter_mut() {
                is_changed |= respell(item.get_mut(), table, key, free)?;
            }
            return Ok(is_changed);
        }
        DeValue::String(_) if table == "file" || OF_PROGRAMS.contains(&key) => return Ok(false),
        DeValue::String(_) if free.contains(&key) => return Ok(false),
        DeValue::String(text) if crate::placeholder::is_in(text) => return Ok(false),
        DeValue::String(text) => {
            if let Some(unquoted) = UNQUOTED.contains(&key).then(|| unquote(text.clone())).flatten()
            {
                *value = unquoted;
                return Ok(true);
            }
            let is_size = key == "levels" || SIZES.iter().any(|part| key.contains(part));
            let spelled = if is_size { quantity(text) } else { keyword(text) };
            if spelled == *text {
                return Ok(false);
            }
            spelled
        }
        DeValue::Integer(number) if NUMERALS.contains(&key) => number.to_string(),
        DeValue::Float(number) if NUMERALS.contains(&key) => number.to_string(),
        DeValue::Boolean(level) if key == "levels" => level.to_string(),
        DeValue::Datetime(_) if table == "act" || ["time-zero", "zero"].contains(&key) => {
            return Ok(false);
        }
        DeValue::Datetime(time) => time.to_string(),
        _ => return Ok(false),
    };
    *value = DeValue::String(text.into());
    Ok(true)
}

/// Turns the dates in a value into strings, as JSON has them. Returns whether there were any.
fn quote_dates(value: &mut DeValue<'_>) -> bool {
    let mut is_changed = false;
    match value {
        DeValue::Array(items) => {
            items.iter_mut().for_each(|it| is_changed |= quote_dates(it.get_mut()))
        }
        DeValue::Table(table) => {
            table.iter_mut().for_each(|(_, it)| is_changed |= quote_dates(it.get_mut()))
        }
        DeValue::Datetime(time) => {
            *value = DeValue::String(time.to_string().into());
            is_changed = true;
        }
        _ => {}
    }
    is_changed
}

/// Returns the number or the switch in a string.
fn unquote<'t>(text: Cow<'t, str>) -> Option<DeValue<'t>> {
    let Cow::Borrowed(text) = text else { return None };
    let value = DeValue::parse(text.trim()).ok()?.into_inner();
    matches!(value, DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_)).then_some(value)
}
