//! The greatest cost of an expression, as Kubernetes estimates it when a definition is written.
//!
//! Follows `checker/cost.go` and `ext/{lists,sets}.go` of cel-go 0.26, and `pkg/cel/library/cost.go` of
//! apiserver 1.35. Their oddities decide which definitions are valid, so they are kept.

use cel::common::ast::operators;

use super::functions::Signature;
use super::types::{Declared, Ty};

/// The cost of creating a list.
pub const LIST_COST: u64 = 10;
/// The cost of creating a map.
pub const MAP_COST: u64 = 30;
/// The cost of one byte of a string.
const TEXT_COST: f64 = 0.1;
/// The cost of one byte of a regular expression.
const PATTERN_COST: f64 = 0.25;

/// The place of a value in the schema of `self`.
#[derive(Clone, Copy, Debug)]
pub enum Place<'a> {
    /// The value is computed. Kubernetes takes each of its parts for `self`.
    Computed(&'a Declared),
    /// The schema declares it.
    Declared(&'a Declared),
    /// It is the key of a map, for which Kubernetes assumes the size 0.
    Key,
    /// The schema does not have it.
    Unknown,
}

/// A way from a value to a part of it.
#[derive(Clone, Copy)]
pub enum Step<'a> {
    Field(&'a str),
    Element,
    Key,
}

impl Place<'_> {
    /// Returns the place of a part.
    pub fn below(self, step: Step<'_>) -> Self {
        let found = match (self, step) {
            (Place::Computed(root), _) => Some(root),
            (Place::Declared(at), Step::Field(name)) => at.field(name),
            (Place::Declared(at), Step::Element) => at.element.as_deref(),
            (Place::Declared(at), Step::Key) if at.ty.name() == "map" => return Place::Key,
            _ => None,
        };
        found.map_or(Place::Unknown, Place::Declared)
    }

    /// Returns the greatest size of the value, if the schema has it.
    pub fn size(self) -> Option<u64> {
        match self {
            Place::Declared(at) => Some(at.size_max),
            Place::Key => Some(0),
            _ => None,
        }
    }
}

/// The greatest sizes of the keys and the values in a collection that an expression builds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Entry {
    pub key: u64,
    pub value: u64,
}

/// The facts about an expression.
#[derive(Clone, Debug)]
pub struct Facts<'a> {
    pub ty: Ty,
    /// The greatest cost.
    pub cost: u64,
    pub place: Place<'a>,
    /// The greatest size of the value, if it follows from the expression.
    pub own_size: Option<u64>,
    pub entry: Option<Entry>,
    /// The value of a literal number, or the length of a literal string.
    pub literal: Option<u64>,
}

impl Facts<'_> {
    /// Returns the greatest size of the value, if it is known.
    pub fn known_size(&self) -> Option<u64> {
        self.own_size.or(self.place.size()).or(is_scalar(&self.ty).then_some(1))
    }

    /// Returns the greatest size of the value.
    pub fn size(&self) -> u64 {
        self.known_size().unwrap_or(u64::MAX)
    }

    fn element_size(&self) -> u64 {
        let is_computed = matches!(self.place, Place::Computed(_));
        self.place.below(Step::Element).size().filter(|_| !is_computed).unwrap_or(u64::MAX)
    }
}

fn is_scalar(ty: &Ty) -> bool {
    matches!(ty.name(), "bool" | "double" | "duration" | "int" | "timestamp" | "uint")
        || ty.name() == "optional_type" && is_scalar(&ty.parameters()[0])
}

fn scale(size: u64, factor: f64) -> u64 {
    (size as f64 * factor).ceil() as u64
}

fn text(size: u64) -> u64 {
    scale(size, TEXT_COST)
}

/// Returns the sum of the costs of some expressions.
pub fn total(parts: &[Facts<'_>]) -> u64 {
    parts.iter().fold(0, |sum, part| sum.saturating_add(part.cost))
}

/// Sets the cost and the sizes of a call. `arguments` begin with the target of a method.
pub fn call<'a>(
    name: &str,
    signatures: &[&Signature],
    arguments: &[Facts<'a>],
    result: &mut Facts<'a>,
) {
    let unite = |a: &Facts<'_>, b: &Facts<'_>| {
        let (a, b) = a.entry.zip(b.entry)?;
        Some(Entry { key: a.key.max(b.key), value: a.value.max(b.value) })
    };
    result.cost = total(arguments).saturating_add(1);
    match (name, arguments) {
        ("dyn", [value]) => (result.own_size, result.entry) = (value.known_size(), value.entry),
        (operators::CONDITIONAL, [condition, then, otherwise]) => {
            result.cost = condition.cost.saturating_add(then.cost.max(otherwise.cost));
            result.own_size = Some(then.size().max(otherwise.size()));
            result.entry = unite(then, otherwise);
        }
        (operators::INDEX, [collection, _]) => {
            if signatures.iter().any(|it| matches!(it.arguments[0].name(), "list" | "map")) {
                result.own_size = collection.entry.map(|entry| entry.value);
                result.place = collection.place.below(Step::Element);
            }
        }
        _ => {
            let estimates = signatures.iter().map(|signature| function(name, signature, arguments));
            let (cost, size) =
                estimates.fold((0, None), |all, (cost, size)| (all.0.max(cost), all.1.max(size)));
            (result.cost, result.own_size) = (total(arguments).saturating_add(cost), size);
            if let (operators::ADD, [left, right]) = (name, arguments) {
                result.entry = unite(left, right);
            }
        }
    }
}

/// Returns the cost of a function without its arguments, and the size of its result.
fn function(name: &str, signature: &Signature, arguments: &[Facts<'_>]) -> (u64, Option<u64>) {
    let size = |index: usize| arguments.get(index).map_or(0, Facts::size);
    let literal = |index: usize| arguments.get(index).and_then(|argument| argument.literal);
    let declared = |index: usize| signature.arguments.get(index).map_or("", Ty::name);
    let is_text = |name: &str| matches!(name, "string" | "bytes");
    let search = || text(size(0).saturating_add(1)).saturating_mul(scale(size(1), PATTERN_COST));
    let new_list = |size, factor| (scale(size, factor).saturating_add(1 + LIST_COST), Some(size));
    let pairs = |index: usize| size(0).saturating_mul(size(index));
    let cost = match name {
        "_+_" if declared(0) == "list" => return (1, Some(size(0).saturating_add(size(1)))),
        "_+_" if is_text(declared(0)) => {
            let size = size(0).saturating_add(size(1));
            return (text(size), Some(size));
        }
        "bytes" if declared(0) == "string" => {
            return (text(size(0)), Some(size(0).wrapping_mul(4)));
        }
        "string" if declared(0) == "bytes" => return (text(size(0)), Some(size(0))),
        "url" | "lowerAscii" | "upperAscii" | "substring" | "trim" => {
            return (text(size(0)), Some(size(0)));
        }
        "strings.quote" => return (text(size(0)), Some(size(0).wrapping_mul(2).wrapping_add(2))),
        "replace" => {
            let size_max = match literal(1).unwrap_or(0) {
                0 => size(0).saturating_add(1).saturating_mul(size(2)).saturating_add(size(0)),
                replaced if size(2) <= replaced => size(0),
                replaced => size(0).div_ceil(replaced).saturating_mul(size(2)),
            };
            return (scale(size(0), 2.0 * TEXT_COST), Some(size_max));
        }
        "split" => return (scale(size(0), 2.0 * TEXT_COST), Some(literal(2).unwrap_or(size(0)))),
        "join" => {
            let is_list = !arguments[0].ty.parameters().is_empty();
            let items =
                if is_list { size(0).saturating_mul(arguments[0].element_size()) } else { 0 };
            let size = items.saturating_add(size(0).saturating_sub(1).saturating_mul(size(1)));
            return (text(size), Some(size));
        }
        "find" | "findAll" => return (search(), Some(size(0))),
        "slice" => {
            let length = literal(2).unwrap_or(size(0)).wrapping_sub(literal(1).unwrap_or(0));
            return new_list(length, 1.0);
        }
        "lists.range" => return new_list(literal(0).unwrap_or(u64::MAX), 1.0),
        "reverse" => return new_list(size(0), 1.0),
        "flatten" if arguments.len() == 1 => return new_list(size(0), 1.0),
        "flatten" => return new_list(size(0), literal(1).unwrap_or(u64::MAX) as f64),
        "distinct" => return new_list(pairs(0), 2.0),
        "sort" | "@sortByAssociatedKeys" => {
            let keys = arguments.len() - 1;
            let of_texts = is_text(signature.arguments[keys].parameters()[0].name());
            let factor = if of_texts { 2.0 + TEXT_COST } else { 2.0 };
            return new_list(size(keys).saturating_mul(size(keys)), factor);
        }
        "_==_" if arguments[0].ty == arguments[1].ty => match arguments[0].ty.name() {
            "net.IP" | "net.CIDR" | "kubernetes.Quantity" | "kubernetes.Semver" => 1,
            "kubernetes.NamedFormat" => 7,
            "kubernetes.URL" => text(arguments[1].known_size().unwrap_or(1)),
            _ => text(size(0).min(size(1))),
        },
        "_==_" | "_!=_" => text(size(0).min(size(1))),
        "_<_" | "_<=_" | "_>_" | "_>=_" if is_text(declared(0)) => text(size(0).min(size(1))),
        "@in" if declared(1) == "list" => size(1),
        "startsWith" | "endsWith" => text(size(1)),
        "matches" if signature.is_method => search(),
        "contains" => text(size(0)).saturating_mul(text(size(1))),
        "isSorted" | "sum" | "max" | "min" | "indexOf" | "lastIndexOf" => {
            match arguments[0].ty.parameters().first().map(|item| is_text(item.name())) {
                Some(true) => size(0).saturating_mul(1 + text(arguments[0].element_size())),
                Some(false) => size(0),
                None => text(size(0)),
            }
        }
        "sets.contains" | "sets.intersects" => pairs(1).saturating_add(1),
        "sets.equivalent" => pairs(1).saturating_mul(2).saturating_add(1),
        "ip" if signature.is_method => 1,
        "format" | "ip" | "cidr" | "isIP" | "isCIDR" | "quantity" | "isQuantity" | "semver"
        | "isSemver" => text(size(0)),
        "ip.isCanonical" => scale(size(0), 2.0 * TEXT_COST),
        "containsIP" | "containsCIDR" => {
            let parsing = if declared(1) == "string" { text(size(1)) } else { 0 };
            parsing + if name == "containsIP" { 4 } else { 7 }
        }
        "validate" => scale(text(size(1)), 128.0 * PATTERN_COST),
        _ => 1,
    };
    (cost, None)
}
