//! Finds the fields in which two objects differ.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::fields::FieldSet;
use super::shape::{Parts, Shape, is_empty};
use crate::schema::{Field, List};

/// The fields in which two objects differ.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Difference {
    /// The fields that the new object adds, or has with another value.
    pub changed: FieldSet,
    /// The fields that only the old object has.
    pub removed: FieldSet,
}

/// The old side of a comparison.
#[derive(Clone, Copy)]
pub enum Old<'a> {
    /// There is no value.
    Absent,
    /// The zero value of a Go struct. It contains empty structs and lists, so that a client that
    /// sets fields in them does not own the struct or the list itself.
    Zero,
    /// This value.
    Value(&'a Value),
}

impl Difference {
    /// Compares two values.
    pub fn new(shape: Shape<'_>, old: Old<'_>, new: &Value) -> Self {
        let mut difference = compare(shape, old, Some(new));
        difference.changed.remove_self();
        difference.removed.remove_self();
        difference
    }

    /// Whether the objects are equal.
    pub fn is_empty(&self) -> bool {
        self.changed.is_empty() && self.removed.is_empty()
    }

    /// Ignores fields and all their parts.
    pub fn exclude(&mut self, fields: &FieldSet) {
        self.changed.exclude(fields);
        self.removed.exclude(fields);
    }

    fn attach(&mut self, key: impl Fn() -> String, child: Difference) {
        self.changed.attach(&key, child.changed);
        self.removed.attach(&key, child.removed);
    }
}

impl<'a> Old<'a> {
    fn value(self) -> Option<&'a Value> {
        if let Old::Value(value) = self { Some(value) } else { None }
    }

    fn field(self, name: &str, field: Option<&Field>) -> Self {
        match (self, field) {
            (Old::Value(Value::Object(fields)), _) => {
                fields.get(name).map_or(Old::Absent, Old::Value)
            }
            (Old::Zero, Some(field)) if field.default.as_ref().is_some_and(is_empty) => Old::Zero,
            _ => Old::Absent,
        }
    }
}

fn compare(shape: Shape<'_>, old: Old<'_>, new: Option<&Value>) -> Difference {
    let mut difference = Difference::default();
    let Some(sample) = new.or(old.value()) else { return difference };
    let both_empty = old.value().is_none_or(is_empty) && new.is_none_or(is_empty);
    match shape.parts(sample) {
        Parts::Fields if !both_empty => compare_fields(shape, old, new, &mut difference),
        Parts::Items(list) if !both_empty => {
            // Without this, the items of an unchanged list would need their keys.
            if let (Old::Value(old), Some(new)) = (old, new)
                && old == new
            {
                return difference;
            }
            compare_items(shape, list, old, new, &mut difference);
        }
        _ => {
            match (old, new) {
                (Old::Value(old), Some(new)) if old == new => {}
                (Old::Zero, Some(new)) if is_empty(new) => {}
                (_, Some(_)) => difference.changed.add_self(),
                (_, None) => difference.removed.add_self(),
            }
            return difference;
        }
    }
    if matches!(old, Old::Absent) {
        difference.changed.add_self();
    } else if new.is_none() {
        difference.removed.add_self();
    }
    difference
}

fn compare_fields(shape: Shape<'_>, old: Old<'_>, new: Option<&Value>, out: &mut Difference) {
    let none = Map::new();
    let fields = new.and_then(Value::as_object).unwrap_or(&none);
    for (name, value) in fields {
        if let Some(field) = shape.field(name) {
            let old = old.field(name, shape.named_field(name));
            out.attach(|| format!("f:{name}"), compare(field, old, Some(value)));
        }
    }
    let before = old.value().and_then(Value::as_object).unwrap_or(&none);
    for (name, value) in before.iter().filter(|(name, _)| !fields.contains_key(*name)) {
        if let Some(field) = shape.field(name) {
            out.attach(|| format!("f:{name}"), compare(field, Old::Value(value), None));
        }
    }
}

/// Items with equal keys are not allowed, but old objects can have them: they count as one value.
fn compare_items<'a>(
    shape: Shape<'a>,
    list: &'a List,
    old: Old<'_>,
    new: Option<&Value>,
    out: &mut Difference,
) {
    let mut pairs: BTreeMap<String, (Vec<&Value>, Vec<&Value>)> = BTreeMap::new();
    for item in old.value().and_then(Value::as_array).into_iter().flatten() {
        if let Ok(key) = shape.item_key(list, item) {
            pairs.entry(key).or_default().0.push(item);
        }
    }
    for item in new.and_then(Value::as_array).into_iter().flatten() {
        if let Ok(key) = shape.item_key(list, item) {
            pairs.entry(key).or_default().1.push(item);
        }
    }
    for (key, (old, new)) in pairs {
        let mut difference = match (&old[..], &new[..]) {
            ([] | [_], [] | [_]) => {
                let old = old.first().map_or(Old::Absent, |old| Old::Value(old));
                compare(shape.item(list), old, new.first().copied())
            }
            ([_, _, ..], [new]) => compare(shape.item(list), Old::Absent, Some(new)),
            ([old], [_, _, ..]) => compare(shape.item(list), Old::Value(old), None),
            _ => Difference::default(),
        };
        match (old.len(), new.len()) {
            (_, 2..) if old != new => difference.changed.add_self(),
            (2.., 0..2) => difference.removed.add_self(),
            _ => {}
        }
        out.attach(|| key.clone(), difference);
    }
}
