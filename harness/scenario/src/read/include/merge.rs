//! Applies one file on top of the files before it.
//!
//! Tables merge key by key, and other values are replaced. In a list of tables, an entry changes
//! the included entries that its name or its `match` selects, and is appended otherwise.
//! `remove` deletes included keys or entries.

use std::collections::{BTreeMap, BTreeSet};

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use crate::error::{Problem, not_among, problem};
use crate::read::document::{key_spelling, strings};

pub const MATCH: &str = "match";
pub const REMOVE: &str = "remove";

/// Renamed keys, as (old, current). Two files need not use the same name.
pub(super) const ALIASES: [(&str, &str); 9] = [
    ("by", "amount"),
    ("do", "action"),
    ("lasts", "duration"),
    ("limit", "max-duration"),
    ("lost", "lost-quota"),
    ("lottery", "rare-event"),
    ("quiet", "settle-time"),
    ("through", "member"),
    ("zero", "time-zero"),
];

type Item<'t> = Spanned<DeValue<'t>>;

/// Returns the key that identifies an entry of the list `list`, if its entries have one.
pub fn identity_key(list: &str) -> Option<&'static str> {
    match list {
        // A rule's name is its actor, which several rules can share.
        "step" | "rule" | "client" | "constraint" | "cause" | "reference" | "accept" => None,
        "file" => Some("path"),
        _ => Some("name"),
    }
}

/// Applies `changes` to `base`.
pub(super) fn tables<'t>(base: &mut DeTable<'t>, mut changes: DeTable<'t>) -> Result<(), Problem> {
    if let Some(removed) = changes.remove(REMOVE) {
        for written in strings(&removed, "the name of an included key")? {
            let key = key_spelling(written.get_ref());
            if take(base, &key).is_none() {
                let known = base.keys().map(|key| &**key.get_ref());
                return Err(not_among(written.span(), "the included key", &key, known));
            }
        }
    }
    // Inserted afterwards, so that a file with both names of a key is still rejected.
    let mut merged = Vec::new();
    for (key, value) in changes {
        let (span, old) = (value.span(), take(base, key.get_ref()).map(Spanned::into_inner));
        let value = match (old, value.into_inner()) {
            (Some(DeValue::Table(mut old)), DeValue::Table(new)) => {
                tables(&mut old, new)?;
                DeValue::Table(old)
            }
            (Some(DeValue::Array(old)), DeValue::Array(new)) if has_tables(&old) => {
                DeValue::Array(lists(key.get_ref(), &old, new)?)
            }
            (None, DeValue::Array(new)) if has_tables(&new) => {
                DeValue::Array(lists(key.get_ref(), &[], new)?)
            }
            // Replacing would hide an included `[service]` that should be `[[service]]`.
            (Some(DeValue::Table(_)), DeValue::Array(_)) => {
                let message = format!(
                    "`{}` is a list here, but a single table in an included file",
                    key.get_ref()
                );
                return Err(problem(span, message));
            }
            (Some(DeValue::Array(_)), DeValue::Table(_)) => {
                let message = format!(
                    "`{}` is a single table here, but a list in an included file",
                    key.get_ref()
                );
                return Err(problem(span, message));
            }
            (_, new) => new,
        };
        merged.push((key, Spanned::new(span, value)));
    }
    base.extend(merged);
    Ok(())
}

fn has_tables(list: &[Item<'_>]) -> bool {
    list.iter().any(|item| item.get_ref().is_table())
}

/// Applies the entries `changes` to the list `list`. Entries are selected by their values in `base`,
/// so one change does not affect what the next one selects.
fn lists<'t>(list: &str, base: &[Item<'t>], changes: DeArray<'t>) -> Result<DeArray<'t>, Problem> {
    let name_of = |item: &Item<'t>| -> Option<String> {
        Some(item.get_ref().get(identity_key(list)?)?.get_ref().as_str()?.to_owned())
    };
    let by_name: BTreeMap<String, usize> =
        base.iter().enumerate().filter_map(|(index, item)| Some((name_of(item)?, index))).collect();
    let (mut merged, mut removed, mut seen) = (base.to_vec(), BTreeSet::new(), BTreeSet::new());
    for mut item in changes {
        let (span, name) = (item.span(), name_of(&item));
        let DeValue::Table(change) = item.get_mut() else {
            return Err(problem(span, format!("expected a [[{list}]] table")));
        };
        let selected = match (change.remove(MATCH), &name) {
            (Some(pattern), _) => matching(list, base, &pattern)?,
            (None, Some(name)) if by_name.contains_key(name) => {
                if !seen.insert(name.clone()) {
                    return Err(problem(span, format!("the {list} `{name}` is defined twice")));
                }
                vec![by_name[name]]
            }
            (None, Some(name)) if change.contains_key(REMOVE) => {
                let known = by_name.keys().map(String::as_str);
                return Err(not_among(span, &format!("the included {list}"), name, known));
            }
            (None, None) if change.contains_key(REMOVE) => {
                let message = format!("`{REMOVE}` needs `{MATCH}` to select an included {list}");
                return Err(problem(span, message));
            }
            (None, _) => {
                merged.push(item);
                continue;
            }
        };
        if let Some(is_removed) = change.get(REMOVE).and_then(|value| value.get_ref().as_bool()) {
            change.remove(REMOVE);
            if is_removed {
                removed.extend(selected);
                continue;
            }
        }
        for index in selected {
            if let DeValue::Table(entry) = merged[index].get_mut() {
                tables(entry, change.clone())?;
            }
        }
    }
    let kept = merged.into_iter().enumerate().filter(|(index, _)| !removed.contains(index));
    Ok(kept.map(|(_, item)| item).collect())
}

/// Returns the indices of the entries that have all values of `pattern`. There is at least one.
fn matching(list: &str, base: &[Item<'_>], pattern: &Item<'_>) -> Result<Vec<usize>, Problem> {
    if pattern.get_ref().as_table().is_none_or(|keys| keys.is_empty()) {
        let message = "expected key-value pairs, such as { action = \"deploy\" }";
        return Err(problem(pattern.span(), message));
    }
    if base.is_empty() {
        return Err(problem(pattern.span(), format!("no included file has a [[{list}]]")));
    }
    let found: Vec<usize> =
        (0..base.len()).filter(|index| is_match(&base[*index], pattern)).collect();
    if found.is_empty() {
        return Err(Problem {
            span: pattern.span(),
            message: format!("no included {list} has these values"),
            help: Some("write times and durations as the included file does".to_owned()),
        });
    }
    Ok(found)
}

fn is_match(value: &Item<'_>, pattern: &Item<'_>) -> bool {
    match (value.get_ref(), pattern.get_ref()) {
        (DeValue::Table(table), DeValue::Table(wanted)) => wanted.iter().all(|(key, pattern)| {
            names(key.get_ref()).filter_map(|name| table.get(name)).any(|it| is_match(it, pattern))
        }),
        (DeValue::Array(items), DeValue::Array(wanted)) => {
            items.len() == wanted.len() && items.iter().zip(wanted).all(|(a, b)| is_match(a, b))
        }
        (value, wanted) => scalar(value).is_some_and(|text| Some(text) == scalar(wanted)),
    }
}

fn scalar(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => Some(number.to_string()),
        DeValue::Float(number) => Some(number.as_str().parse::<f64>().ok()?.to_string()),
        DeValue::Boolean(flag) => Some(flag.to_string()),
        DeValue::Datetime(time) => Some(time.to_string()),
        DeValue::Array(_) | DeValue::Table(_) => None,
    }
}

/// Returns the names under which a table can have `key`.
fn names(key: &str) -> impl Iterator<Item = &str> {
    let pair = ALIASES.into_iter().find(|(old, current)| key == *old || key == *current);
    let other: Option<&str> = pair.map(|(old, current)| if key == old { current } else { old });
    std::iter::once(key).chain(other)
}

fn take<'t>(table: &mut DeTable<'t>, key: &str) -> Option<Item<'t>> {
    names(key).find_map(|name| table.remove(name))
}
