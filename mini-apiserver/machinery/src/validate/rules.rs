//! Applies the rules of `data/rules` to an object.

use std::cell::{OnceCell, RefCell};
use std::cmp::Ordering;
use std::collections::BTreeSet;

use serde_json::Value;

use super::Errors;
use super::condition::{Condition, compare};
use super::equality::is_same_except;
use super::path::{Found, Path};
use super::scope::{Frame, Scope};
use super::table::{Line, Rule, TABLE};
use crate::bounds::is_full;
use crate::decode::At;
use crate::prepare::Part;
use crate::schema::Type;
use crate::{Cause, Resource, items};

/// Returns the values that a field of a built-in type can have, if they are listed. `of` is the index of
/// the type.
pub fn allowed_values(of: usize, field: &str) -> Option<&'static [&'static str]> {
    let lines = TABLE.sections[of].lines.iter().filter(|line| {
        line.shared.is_empty() && line.paths.iter().any(|path| path.is_field(field))
    });
    lines.flat_map(|line| &line.rules).find_map(|rule| match rule {
        Rule::OneOf(values) => Some(&values[..]),
        _ => None,
    })
}

/// Checks an object of a built-in kind. `change` has its predecessor and the part that changes.
pub fn check(
    resource: &Resource,
    object: &Value,
    change: Option<(&Value, Part)>,
    errors: &mut Errors,
) {
    let Type::Struct(ty) = resource.ty else { return };
    let (old, part) = change.map_or((&Value::Null, None), |(old, part)| (old, Some(part)));
    let found = Found { value: object, old, at: &At::Root };
    let frame = Frame { ty, found, outer: None, part, texts: RefCell::default() };
    // A kubelet registers its node with its status.
    let is_whole = part.is_none() && resource.id() == ("", "nodes");
    let is_written = |field: &str| is_whole || (field == "status") == (part == Some(Part::Status));
    check_struct(&frame, &is_written, errors);
}

fn check_struct(frame: &Frame<'_>, is_written: &dyn Fn(&str) -> bool, errors: &mut Errors) {
    let (section, Found { value, old, at }) = (&TABLE.sections[frame.ty], frame.found);
    for line in section.lines.iter().filter(|line| is_written(line.paths[0].head())) {
        let mut run = Run { line, frame, shared: OnceCell::new(), seen: BTreeSet::new(), errors };
        for path in &line.paths {
            path.walk(frame.found, &mut |found| run.visit(path, found));
        }
    }
    let ty = TABLE.schema.get(frame.ty);
    for (name, value) in value.as_object().into_iter().flatten() {
        let is_open = (value.is_object() || value.is_array())
            && name != "metadata"
            && is_written(name)
            && !section.placed.contains(&name.as_str());
        if is_open && let Some(field) = ty.field(name) {
            let found = Found { value, old: &old[name], at: &At::Field(at, name) };
            descend(&field.ty, found, frame, errors);
        }
    }
}

/// Checks the structs in a value.
fn descend(ty: &Type, found: Found<'_>, outer: &Frame<'_>, errors: &mut Errors) {
    let Found { value, old, at } = found;
    match ty {
        Type::Struct(ty) if value.is_object() && !is_full(errors) => {
            let (part, texts) = (outer.part, RefCell::default());
            check_struct(
                &Frame { ty: *ty, found, outer: Some(outer), part, texts },
                &|_| true,
                errors,
            );
        }
        Type::List(list) => {
            for (index, value) in items(value).enumerate() {
                let found = Found { value, old: &old[index], at: &At::Index(at, index) };
                descend(&list.item, found, outer, errors);
            }
        }
        Type::Map(of) => {
            for (key, value) in value.as_object().into_iter().flatten() {
                descend(of, Found { value, old: &old[key], at: &At::Key(at, key) }, outer, errors);
            }
        }
        _ => {}
    }
}

/// One line, applied to one struct.
struct Run<'a> {
    line: &'a Line,
    frame: &'a Frame<'a>,
    /// Whether the conditions hold that are the same for all values.
    shared: OnceCell<bool>,
    /// The keys of `unique`, or the first member of `union`.
    seen: BTreeSet<String>,
    errors: &'a mut Errors,
}

impl Run<'_> {
    fn visit(&mut self, path: &Path, found: Found<'_>) {
        let (line, frame) = (self.line, self.frame);
        let is_checked = path.is_set(found.value) || line.is_always;
        let is_due = |rule: &Rule| match rule {
            Rule::Required => found.value.is_null() || path.ty.is_empty(found.value),
            Rule::Immutable { .. } => frame.part.is_some() && found.value != found.old,
            _ => is_checked,
        };
        if !line.rules.iter().any(is_due) || is_full(self.errors) {
            return;
        }
        let hold = |all: &[Condition]| all.iter().all(|condition| condition.holds(frame, found));
        if !*self.shared.get_or_init(|| hold(&line.shared)) || !hold(&line.each) {
            return;
        }
        let at = match line.at.map(|at| (at, at.split_at(1))) {
            None => *found.at,
            Some((".", _)) => *frame.found.at,
            Some((_, ("/", path))) => At::Field(&At::Root, path),
            Some((_, ("+", path))) => At::Field(found.at, path),
            Some((path, _)) => At::Field(frame.found.at, path),
        };
        for rule in line.rules.iter().filter(|rule| is_due(rule)) {
            match rule {
                Rule::Required => {
                    let why = line.message.unwrap_or_default();
                    return self.errors.push(Cause::required(at.to_string(), why));
                }
                Rule::Fields => descend(&path.ty, Found { at: &at, ..found }, frame, self.errors),
                Rule::Union if self.seen.insert(String::new()) => {
                    descend(&path.ty, found, frame, self.errors);
                }
                Rule::Function(function) => {
                    let object = frame.outwards().last().unwrap_or(frame).found.value;
                    let (parent, Found { value, old, .. }) = (frame.found.value, found);
                    function(&mut Scope {
                        object,
                        parent,
                        value,
                        old,
                        at: &at,
                        errors: self.errors,
                    });
                }
                Rule::Format(format) => {
                    let text = found.value.as_str().unwrap_or_default();
                    super::check_text(text, *format, &at, self.errors);
                }
                rule => {
                    let cause = self.judge(rule, path, found, &at);
                    self.errors.extend(cause);
                }
            }
        }
    }

    /// Applies a rule that finds at most one fault.
    fn judge(&mut self, rule: &Rule, path: &Path, found: Found<'_>, at: &At<'_>) -> Option<Cause> {
        let message = self.line.message;
        let zero;
        // A fault of a whole struct must read the same when another of its fields changes.
        let is_whole = path.head().is_empty();
        let value = if found.value.is_null() || is_whole {
            zero = if is_whole { "".into() } else { path.ty.zero() };
            &zero
        } else {
            found.value
        };
        let invalid = |why: &str| Cause::invalid(at.to_string(), value, message.unwrap_or(why));
        let forbidden = || Cause::forbidden(at.to_string(), message.unwrap_or_default());
        let is = |order: Ordering, bound: i64| compare(value, &bound.into()) == Some(order);
        match rule {
            Rule::Forbidden | Rule::Union => Some(forbidden()),
            Rule::Invalid => Some(invalid("")),
            Rule::Missing => Some(Cause::not_found(at.to_string(), value)),
            Rule::Positive => {
                (!is(Ordering::Greater, 0)).then(|| invalid("must be greater than zero"))
            }
            Rule::Range(min, max) => {
                let is_outside = min.is_some_and(|min| is(Ordering::Less, min))
                    || max.is_some_and(|max| is(Ordering::Greater, max));
                is_outside.then(|| invalid(&range(*min, *max)))
            }
            Rule::Items(max) => {
                let count = value.as_object().map_or(items(value).count(), |map| map.len());
                (count > *max).then(|| {
                    let message = format!("Too many: {count}: must have at most {max} items");
                    Cause::new("FieldValueTooMany", at.to_string(), message)
                })
            }
            Rule::Bytes(max) if value.as_str()?.len() > *max => Some(match message {
                Some(_) => invalid(""),
                None => Cause::too_long(at.to_string(), *max),
            }),
            Rule::OneOf(values) if values.iter().all(|known| value != known) => {
                Some(match message {
                    Some(_) => invalid(""),
                    None => Cause::not_supported(at.to_string(), value, values),
                })
            }
            Rule::Unique(fields) => {
                let key = match fields[..] {
                    [] => value.clone(),
                    [field] => value[field].clone(),
                    _ => fields.iter().map(|field| value[field].clone()).collect(),
                };
                (!self.seen.insert(key.to_string())).then(|| match message {
                    Some(_) => invalid(""),
                    None => Cause::duplicate(at.to_string(), &key),
                })
            }
            Rule::Immutable { except, is_forbidden } => {
                let is_same =
                    is_same_except(&TABLE.schema, &path.ty, found.old, found.value, except);
                (!is_same).then(|| match is_forbidden {
                    true => forbidden(),
                    false => invalid("field is immutable"),
                })
            }
            _ => None,
        }
    }
}

fn range(min: Option<i64>, max: Option<i64>) -> String {
    match (min, max.unwrap_or_default()) {
        (Some(min), end) if max.is_some() => format!("must be between {min} and {end}, inclusive"),
        (Some(1), _) => "must be greater than 0".to_string(),
        (Some(min), _) => format!("must be greater than or equal to {min}"),
        (None, max) => format!("must be less than or equal to {max}"),
    }
}
