//! The conditions after `if` in `data/rules`.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use regex::Regex;
use serde_json::Value;

use super::path::{Found, Path, outside};
use super::scope::Frame;
use crate::prepare::Part;
use crate::schema::{Schema, Type};
use crate::{process_wide, quantity};

/// What the names in a line refer to.
pub struct Names<'a> {
    pub schema: &'a Schema,
    /// The package of the section, for example `core.v1`.
    pub package: &'a str,
    /// The type of the section.
    pub own: usize,
    /// The type of the values that the line checks.
    pub value: &'a Type,
}

/// Returns the index of a type. A name without a package is looked for in `package` first.
pub fn find_type(schema: &Schema, package: &str, name: &str) -> Option<usize> {
    match schema.find(&format!("{package}.{name}")).or_else(|| schema.find(name)) {
        Some(Type::Struct(index)) => Some(index),
        _ => {
            let suffix = format!(".{name}");
            schema.structs().iter().position(|known| known.name.ends_with(&suffix))
        }
    }
}

struct Operand {
    /// The type of the struct at which the paths begin; `None` for the checked value.
    start: Option<usize>,
    is_old: bool,
    /// Whether it stands for the number of its values.
    is_count: bool,
    paths: Vec<Path>,
}

enum Test {
    Part(Option<Part>),
    Set(Operand),
    Changed(Operand),
    OneOf(Operand, Vec<Value>),
    Among(Operand, Operand),
    Matches(Operand, &'static str, OnceLock<Regex>),
    Bound(Operand, Ordering, Value),
    Order(Operand, Ordering, Operand),
}

/// Matches with this thread's clone of a shared regex, which is compiled on first use.
///
/// A `Regex` pools its search caches, which contain hash maps. With a shared pool, the number of maps
/// that a simulated run creates would depend on other runs. A clone has its own pool.
fn is_match(pattern: &'static str, shared: &OnceLock<Regex>, text: &str) -> bool {
    thread_local! {
        static CLONES: RefCell<BTreeMap<&'static str, Regex>> = const { RefCell::new(BTreeMap::new()) };
    }
    let compile = || process_wide::build(|| Regex::new(pattern).expect("a valid pattern"));
    CLONES.with_borrow_mut(|clones| {
        clones.entry(pattern).or_insert_with(|| shared.get_or_init(compile).clone()).is_match(text)
    })
}

pub struct Condition {
    is_negated: bool,
    test: Test,
}

impl Operand {
    fn parse(text: &'static str, names: &Names<'_>) -> Option<Self> {
        let (is_count, text) = strip(text, "#");
        let (is_old, text) = strip(text, "old:");
        let colon = outside(text).find(|(_, letter)| *letter == ':');
        let (start, text) = match (text.strip_prefix('$'), colon) {
            (Some(text), _) => (None, text),
            (None, Some((at, _))) => {
                (Some(find_type(names.schema, names.package, &text[..at])?), &text[at + 1..])
            }
            (None, None) => (Some(names.own), text),
        };
        let ty = start.map_or_else(|| names.value.clone(), Type::Struct);
        Some(Operand { start, is_old, is_count, paths: Path::parse(text, names.schema, &ty)? })
    }

    fn frame<'a>(&self, frame: &'a Frame<'a>) -> Option<&'a Frame<'a>> {
        frame.outwards().find(|frame| Some(frame.ty) == self.start)
    }

    fn origin<'a>(&self, frame: &'a Frame<'a>, checked: Found<'a>) -> Found<'a> {
        let absent = Found { value: &Value::Null, old: &Value::Null, ..checked };
        let found = match self.start {
            Some(_) => self.frame(frame).map_or(absent, |frame| frame.found),
            None => checked,
        };
        if self.is_old { Found { value: found.old, ..found } } else { found }
    }

    /// Counts the values that are set and pass a test.
    fn count(&self, origin: Found<'_>, mut test: impl FnMut(&Value) -> bool) -> usize {
        let mut count = 0;
        for path in &self.paths {
            path.walk(origin, &mut |found| {
                count += usize::from(path.is_set(found.value) && test(found.value));
            });
        }
        count
    }

    fn single(&self, origin: Found<'_>) -> Value {
        match self.is_count {
            true => self.count(origin, |_| true).into(),
            false => self.paths[0].get(origin.value).clone(),
        }
    }
}

fn strip(text: &'static str, prefix: &str) -> (bool, &'static str) {
    text.strip_prefix(prefix).map_or((false, text), |rest| (true, rest))
}

/// Compares numbers and quantities, of which absent ones are 0, or two times.
pub fn compare(left: &Value, right: &Value) -> Option<Ordering> {
    let amount = |value: &Value| match value {
        Value::String(text) => quantity::nanos(text).ok(),
        value => Some(i128::from(value.as_i64().unwrap_or(0)) * quantity::ONE),
    };
    match (amount(left), amount(right)) {
        (Some(left), Some(right)) => Some(left.cmp(&right)),
        _ => Some(left.as_str()?.cmp(right.as_str()?)),
    }
}

impl Condition {
    pub fn parse(word: &'static str, names: &Names<'_>) -> Option<Self> {
        let (mut is_negated, word) = strip(word, "!");
        let operand = |text| Operand::parse(text, names);
        let operator = outside(word).find(|(_, letter)| "=~<>".contains(*letter));
        let test = match (word, operator) {
            ("create", _) => Test::Part(None),
            ("update", _) => Test::Part(Some(Part::Main)),
            ("resize", _) => Test::Part(Some(Part::Resources)),
            ("debug", _) => Test::Part(Some(Part::EphemeralContainers)),
            (_, None) => match word.strip_prefix("changed:") {
                Some(text) => Test::Changed(operand(text)?),
                None => Test::Set(operand(word)?),
            },
            (_, Some((at, operator))) => {
                let (left, right) = (&word[..at], &word[at + 1..]);
                is_negated ^= left.ends_with('!');
                let left = operand(left.trim_end_matches('!'))?;
                let order = if operator == '<' { Ordering::Less } else { Ordering::Greater };
                match (operator, right.strip_prefix('@'), right.parse::<i64>()) {
                    ('~', ..) => Test::Matches(left, right, OnceLock::new()),
                    ('=', Some(right), _) => Test::Among(left, operand(right)?),
                    ('=', ..) => {
                        let constant = |text: &str| match left.paths[0].ty {
                            Type::String | Type::Quantity => text.into(),
                            _ => serde_json::from_str(text).unwrap_or_else(|_| text.into()),
                        };
                        let values = right.split(',').map(constant).collect();
                        Test::OneOf(left, values)
                    }
                    (.., Ok(bound)) => Test::Bound(left, order, bound.into()),
                    _ => Test::Order(left, order, operand(right)?),
                }
            }
        };
        Some(Condition { is_negated, test })
    }

    /// Whether the condition holds for a value that a line checks.
    pub fn holds(&self, frame: &Frame<'_>, checked: Found<'_>) -> bool {
        let origin = |operand: &Operand| operand.origin(frame, checked);
        let any = |operand: &Operand, test: &dyn Fn(&Value) -> bool| {
            operand.count(origin(operand), test) > 0
        };
        let holds = match &self.test {
            Test::Part(part) => frame.part == *part,
            Test::Set(operand) => any(operand, &|_| true),
            Test::Changed(operand) => {
                let Found { value, old, .. } = origin(operand);
                operand.paths.iter().any(|path| path.get(value) != path.get(old))
            }
            Test::OneOf(operand, values) => any(operand, &|value| values.contains(value)),
            Test::Matches(operand, pattern, regex) => any(operand, &|value| {
                value.as_str().is_some_and(|text| is_match(pattern, regex, text))
            }),
            Test::Among(left, right) => right.frame(frame).is_some_and(|owner| {
                let mut known = owner.texts.borrow_mut();
                let texts = known.entry(std::ptr::from_ref(self).addr()).or_insert_with(|| {
                    let mut texts = BTreeSet::new();
                    let add =
                        |value: &Value| value.as_str().is_some_and(|it| texts.insert(it.into()));
                    right.count(origin(right), add);
                    texts
                });
                any(left, &|value| value.as_str().is_some_and(|text| texts.contains(text)))
            }),
            Test::Bound(left, order, bound) => {
                compare(&left.single(origin(left)), bound) == Some(*order)
            }
            Test::Order(left, order, right) => {
                compare(&left.single(origin(left)), &right.single(origin(right))) == Some(*order)
            }
        };
        holds != self.is_negated
    }

    /// Returns the regular expression, which is compiled only when a value needs it.
    #[cfg(test)]
    pub fn pattern(&self) -> Option<&'static str> {
        if let Test::Matches(_, pattern, _) = self.test { Some(pattern) } else { None }
    }
}
