//! Checks single values of a file: durations, ranges and names.

use std::collections::BTreeMap;
use std::ops::Range;

use toml::Spanned;

use crate::error::{Problem, not_among, problem};
use crate::{Factor, parse_duration};

/// Items of a file by their names.
pub(super) struct Named<'a, T> {
    /// The kind of item in errors: `the factor`.
    what: &'static str,
    items: &'a [T],
    name: fn(&T) -> &str,
    indexes: BTreeMap<&'a str, usize>,
}

impl<'a, T> Named<'a, T> {
    pub fn new(what: &'static str, items: &'a [T], name: fn(&T) -> &str) -> Self {
        Named { what, items, name, indexes: items.iter().map(name).zip(0..).collect() }
    }

    /// Returns the place of the item that the text at `span` names.
    pub fn index(&self, name: &str, span: Range<usize>) -> Result<usize, Problem> {
        let unknown = || not_among(span, self.what, name, self.items.iter().map(self.name));
        self.indexes.get(name).copied().ok_or_else(unknown)
    }

    /// Returns the item that the text at `span` names.
    pub fn find(&self, name: &str, span: Range<usize>) -> Result<&'a T, Problem> {
        Ok(&self.items[self.index(name, span)?])
    }
}

impl<'a> Named<'a, Factor> {
    pub fn factors(factors: &'a [Factor]) -> Self {
        Named::new("the factor", factors, |factor| &factor.name)
    }
}

/// Returns the text of a time, which TOML may have read as one.
pub(super) fn time_text(written: &Spanned<toml::Value>) -> String {
    match written.get_ref() {
        toml::Value::String(text) => text.clone(),
        toml::Value::Datetime(time) => time.to_string(),
        other => other.to_string(),
    }
}

/// Parses a duration.
pub(super) fn duration(written: &Spanned<String>) -> Result<std::time::Duration, Problem> {
    parse_duration(written.get_ref()).ok_or_else(|| {
        let message =
            "expected a duration like \"90s\", \"1.5 min\" or \"1 h 30 min\", at most 30 days";
        problem(written.span(), message)
    })
}

/// Checks that a number is in a range.
pub(super) fn within<T: Copy + PartialOrd + std::fmt::Display>(
    written: &Spanned<T>,
    name: &str,
    range: std::ops::RangeInclusive<T>,
) -> Result<T, Problem> {
    let value = *written.get_ref();
    if range.contains(&value) {
        return Ok(value);
    }
    let message = format!("`{name}` is {value}; allowed: {} to {}", range.start(), range.end());
    Err(problem(written.span(), message))
}

/// Checks a name that becomes part of a host name: of a machine, a service or an operator.
pub(super) fn label(name: &Spanned<String>) -> Result<(), Problem> {
    let text = name.get_ref();
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !text.is_empty() && text.len() <= 40 && text.chars().all(plain) && !text.starts_with('-') {
        return Ok(());
    }
    let message =
        "expected a name of lower-case letters, digits and hyphens, at most 40 characters";
    Err(problem(name.span(), message))
}

/// Checks that names are different and can become part of a host name.
pub(super) fn distinct<'a>(
    what: &str,
    names: impl Iterator<Item = &'a Spanned<String>> + Clone,
) -> Result<(), Problem> {
    names.clone().try_for_each(label)?;
    unique(what, names)
}

pub(super) fn unique<'a>(
    what: &str,
    names: impl Iterator<Item = &'a Spanned<String>>,
) -> Result<(), Problem> {
    let mut seen: BTreeMap<&str, Range<usize>> = BTreeMap::new();
    for name in names {
        if seen.insert(name.get_ref(), name.span()).is_some() {
            return Err(problem(
                name.span(),
                format!("{what} `{}` is defined twice", name.get_ref()),
            ));
        }
    }
    Ok(())
}
