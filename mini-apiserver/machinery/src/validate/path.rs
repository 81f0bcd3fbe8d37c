//! The paths by which the rules in `data/rules` name values.

use serde_json::Value;

use crate::decode::At;
use crate::items;
use crate::schema::{Schema, Type};

#[derive(Clone, Copy)]
enum Step {
    Field(&'static str),
    /// `[]`
    Items,
    /// `[0]`
    Index(usize),
    /// `[FIELD]` and `[FIELD=TEXT]`: the items that have this field.
    Having(&'static str, Option<&'static str>),
    /// `{}`
    Keys,
    /// `{*}`
    Values,
    /// `{KEY}`
    Entry(&'static str),
}

/// The way from a struct to some of its values.
#[derive(Clone)]
pub struct Path {
    steps: Vec<Step>,
    /// The type of the values.
    pub ty: Type,
    /// Whether a zero value differs from an absent one.
    is_pointer: bool,
}

/// A value in an object.
#[derive(Clone, Copy)]
pub struct Found<'a> {
    /// Null if it is absent.
    pub value: &'a Value,
    /// The value at the same place before an update; otherwise null.
    pub old: &'a Value,
    pub at: &'a At<'a>,
}

/// Returns the positions of the characters that are outside of brackets and braces.
pub fn outside(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut depth = 0;
    text.char_indices().filter(move |(_, letter)| {
        depth += i32::from("[{".contains(*letter)) - i32::from("]}".contains(*letter));
        depth == 0
    })
}

fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let ends = outside(text).filter(move |(_, letter)| *letter == separator).map(|(at, _)| at);
    let mut start = 0;
    ends.chain([text.len()]).map(move |end| &text[std::mem::replace(&mut start, end + 1)..end])
}

impl Path {
    /// Returns a path for each alternative of a text; `None` if it does not fit the type.
    pub fn parse(text: &'static str, schema: &Schema, ty: &Type) -> Option<Vec<Path>> {
        let mut all = Vec::new();
        for text in split(text, ',') {
            let mut paths = vec![Path { steps: Vec::new(), ty: ty.clone(), is_pointer: true }];
            for segment in split(text, '.').filter(|segment| !segment.is_empty()) {
                let (names, suffix) =
                    segment.split_at(segment.find(['[', '{']).unwrap_or(segment.len()));
                let mut longer = Vec::new();
                for path in &paths {
                    for name in names.split('|') {
                        longer.push(path.field(name, schema)?.select(suffix, schema)?);
                    }
                }
                paths = longer;
            }
            all.extend(paths);
        }
        Some(all)
    }

    fn then(&self, step: Step, ty: &Type, is_pointer: bool) -> Path {
        Path { steps: [&self.steps[..], &[step]].concat(), ty: ty.clone(), is_pointer }
    }

    fn field(&self, name: &'static str, schema: &Schema) -> Option<Path> {
        if name.is_empty() {
            return Some(self.clone());
        }
        let Type::Struct(index) = self.ty else { return None };
        let field = schema.get(index).field(name)?;
        Some(self.then(Step::Field(name), &field.ty, !field.omits_empty))
    }

    fn select(self, suffix: &'static str, schema: &Schema) -> Option<Path> {
        let Some(inner) = suffix.get(1..suffix.len().saturating_sub(1)) else { return Some(self) };
        Some(match (&self.ty, suffix.starts_with('['), inner) {
            (Type::List(list), true, "") => self.then(Step::Items, &list.item, true),
            (Type::List(list), true, inner) => {
                let (name, text) =
                    inner.split_once('=').map_or((inner, None), |(a, b)| (a, Some(b)));
                let step = inner.parse().map_or(Step::Having(name, text), Step::Index);
                let path = self.then(step, &list.item, true);
                (matches!(step, Step::Index(_)) || path.field(name, schema).is_some())
                    .then_some(path)?
            }
            (Type::Map(_), false, "") => self.then(Step::Keys, &Type::String, true),
            (Type::Map(of), false, "*") => self.then(Step::Values, of, true),
            (Type::Map(of), false, key) => self.then(Step::Entry(key), of, true),
            _ => return None,
        })
    }

    /// Returns the field with which the path begins; empty for the struct itself.
    pub fn head(&self) -> &'static str {
        match self.steps.first() {
            Some(Step::Field(name)) => name,
            _ => "",
        }
    }

    /// Whether the path is just this field.
    pub fn is_field(&self, name: &str) -> bool {
        self.steps.len() == 1 && self.head() == name
    }

    /// Whether Go can tell a value at the end of the path from an absent one.
    pub fn is_set(&self, value: &Value) -> bool {
        !value.is_null() && (self.is_pointer || !self.ty.is_empty(value))
    }

    /// Returns the value of a path that has only one.
    pub fn get<'a>(&self, from: &'a Value) -> &'a Value {
        self.steps.iter().fold(from, |value, step| match step {
            Step::Field(name) | Step::Entry(name) => &value[name],
            Step::Index(index) => &value[index],
            _ => &Value::Null,
        })
    }

    /// Visits the values. An absent field is visited too, but nothing below it.
    pub fn walk(&self, from: Found<'_>, visit: &mut dyn FnMut(Found<'_>)) {
        walk(&self.steps, from, visit);
    }
}

fn walk(steps: &[Step], from: Found<'_>, visit: &mut dyn FnMut(Found<'_>)) {
    let Some((step, rest)) = steps.split_first() else { return visit(from) };
    let Found { value, old, at } = from;
    let mut next = |value: &Value, old: &Value, at: At<'_>| {
        walk(rest, Found { value, old, at: &at }, visit);
    };
    match *step {
        _ if value.is_null() => {}
        Step::Field(name) => next(&value[name], &old[name], At::Field(at, name)),
        Step::Entry(key) => next(&value[key], &old[key], At::Key(at, key)),
        Step::Index(index) => next(&value[index], &old[index], At::Index(at, index)),
        Step::Items | Step::Having(..) => {
            for (index, item) in items(value).enumerate() {
                let is_selected = match *step {
                    Step::Having(name, Some(text)) => item[name] == text,
                    Step::Having(name, None) => !item[name].is_null(),
                    _ => true,
                };
                if is_selected {
                    next(item, &old[index], At::Index(at, index));
                }
            }
        }
        Step::Keys | Step::Values => {
            for (key, item) in value.as_object().into_iter().flatten() {
                match step {
                    Step::Keys => next(&key.as_str().into(), &Value::Null, At::Key(at, key)),
                    _ => next(item, &old[key], At::Key(at, key)),
                }
            }
        }
    }
}
