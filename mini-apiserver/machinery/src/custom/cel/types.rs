//! The types of expressions, and their unification (cel-go 0.26 `checker/types.go`).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The number of parts of a type. Further ones count as `dyn`, because each macro can double a type.
const PARTS_MAX: usize = 256;
/// The types that cannot be null.
const NEVER_NULL: [&str; 9] =
    ["bool", "bytes", "double", "int", "list", "map", "string", "type", "uint"];

/// The type of an expression.
#[derive(Clone, Debug)]
pub enum Ty {
    /// Any type. It also stands for an expression with an error, so that no further error follows.
    Dyn,
    /// A type that is not known yet.
    Var(usize),
    /// A type with a name and parameters, such as `int` or `list(int)`.
    Named(&'static str, Vec<Ty>),
    /// An object. Two of them have the same type only if they have the same place in a schema.
    Object(Arc<Object>),
}

/// The type of an object.
#[derive(Debug)]
pub struct Object {
    pub name: String,
    pub fields: BTreeMap<String, Declared>,
}

/// The type of a variable or of a part of it, with the sizes that its schema allows.
#[derive(Clone, Debug)]
pub struct Declared {
    pub ty: Ty,
    /// The greatest number of items, entries or bytes.
    pub size_max: u64,
    /// The length of the shortest JSON text.
    pub bytes_min: u64,
    /// The items of a list, or the values of a map.
    pub element: Option<Box<Declared>>,
}

impl From<Ty> for Declared {
    fn from(ty: Ty) -> Self {
        Declared { ty, size_max: 0, bytes_min: 1, element: None }
    }
}

impl Ty {
    /// Returns the type with a text such as `map(string, list(int))`.
    pub fn of(mut text: &'static str) -> Ty {
        Ty::read(&mut text, "dyn")
    }

    /// Returns the type of an object with these fields.
    pub fn object<'a>(name: &str, fields: impl IntoIterator<Item = (&'a str, Ty)>) -> Ty {
        let fields = fields.into_iter().map(|(name, ty)| (name.to_string(), ty.into())).collect();
        Ty::Object(Arc::new(Object { name: name.to_string(), fields }))
    }

    /// Returns the type of an optional value of this type.
    pub fn optional(self) -> Ty {
        Ty::Named("optional_type", vec![self])
    }

    /// Takes a type from the start of a text, in which `T` stands for `choice`.
    pub fn read(text: &mut &'static str, choice: &'static str) -> Ty {
        let rest = text.trim_start_matches([' ', ',']);
        let (name, rest) = rest.split_at(rest.find(['(', ')', ',']).unwrap_or(rest.len()));
        *text = rest.strip_prefix('(').unwrap_or(rest);
        match if name == "T" { choice } else { name } {
            "dyn" => Ty::Dyn,
            "A" => Ty::Var(0),
            "B" => Ty::Var(1),
            name if rest.starts_with('(') => Ty::Named(name, Ty::read_list(text, choice)),
            name => Ty::Named(name, Vec::new()),
        }
    }

    /// Takes types up to a closing parenthesis from the start of a text.
    pub fn read_list(text: &mut &'static str, choice: &'static str) -> Vec<Ty> {
        let mut types = Vec::new();
        while !text.starts_with(')') {
            types.push(Ty::read(text, choice));
        }
        *text = &text[1..];
        types
    }

    /// Returns the name without parameters; empty for objects and unknown types.
    pub fn name(&self) -> &'static str {
        if let Ty::Named(name, _) = self { name } else { "" }
    }

    /// Returns the parameters.
    pub fn parameters(&self) -> &[Ty] {
        if let Ty::Named(_, parameters) = self { parameters } else { &[] }
    }

    /// Returns the type with each variable replaced.
    pub fn replace(&self, by: &impl Fn(usize) -> Ty) -> Ty {
        match self {
            Ty::Var(index) => by(*index),
            Ty::Named(name, parts) => {
                Ty::Named(name, parts.iter().map(|ty| ty.replace(by)).collect())
            }
            other => other.clone(),
        }
    }

    /// Whether a part of the type is a variable for which `is_wanted` holds.
    pub fn has_var(&self, is_wanted: &impl Fn(usize) -> bool) -> bool {
        matches!(self, Ty::Var(index) if is_wanted(*index))
            || self.parameters().iter().any(|part| part.has_var(is_wanted))
    }

    /// Returns the less specific one of two types that fit each other.
    pub fn most_general(&self, other: &Ty) -> Ty {
        if self.covers(other) { self.clone() } else { other.clone() }
    }

    fn covers(&self, other: &Ty) -> bool {
        match (self, other) {
            (Ty::Dyn | Ty::Var(_), _) => true,
            (Ty::Named(name, parts), Ty::Named(other, others)) => {
                name == other && parts.iter().zip(others).all(|(part, other)| part.covers(other))
            }
            _ => self == other,
        }
    }
}

impl PartialEq for Ty {
    fn eq(&self, other: &Ty) -> bool {
        match (self, other) {
            (Ty::Dyn, Ty::Dyn) => true,
            (Ty::Var(index), Ty::Var(other)) => index == other,
            (Ty::Named(name, parts), Ty::Named(other, others)) => name == other && parts == others,
            (Ty::Object(object), Ty::Object(other)) => Arc::ptr_eq(object, other),
            _ => false,
        }
    }
}

impl fmt::Display for Ty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ty::Dyn | Ty::Var(_) => f.write_str("dyn"),
            Ty::Object(object) => f.write_str(&object.name),
            Ty::Named(name, parts) if parts.is_empty() => f.write_str(name),
            Ty::Named(name, parts) => write!(f, "{name}({})", list(parts)),
        }
    }
}

/// Returns types separated by commas.
pub fn list(types: &[Ty]) -> String {
    types.iter().map(Ty::to_string).collect::<Vec<_>>().join(", ")
}

/// The types that variables have turned out to be.
#[derive(Default)]
pub struct Bindings {
    types: Vec<Option<Ty>>,
    /// The replaced entries of the current attempt.
    undo: Vec<(usize, Option<Ty>)>,
}

impl Bindings {
    /// Adds `count` variables, and returns the index of the first.
    pub fn add(&mut self, count: usize) -> usize {
        self.types.resize(self.types.len() + count, None);
        self.types.len() - count
    }

    /// Returns a type with the known variables replaced.
    pub fn resolve(&self, ty: &Ty) -> Ty {
        self.resolve_within(ty, &mut { PARTS_MAX })
    }

    fn resolve_within(&self, ty: &Ty, parts: &mut usize) -> Ty {
        let Some(rest) = parts.checked_sub(1) else { return Ty::Dyn };
        *parts = rest;
        match ty {
            Ty::Var(index) => match &self.types[*index] {
                Some(known) => self.resolve_within(known, parts),
                None => ty.clone(),
            },
            Ty::Named(name, below) => {
                Ty::Named(name, below.iter().map(|ty| self.resolve_within(ty, parts)).collect())
            }
            _ => ty.clone(),
        }
    }

    /// Whether values of some types fit the wanted ones. Only then do variables change.
    pub fn unify(&mut self, found: &[Ty], wanted: &[Ty]) -> bool {
        let is_fit = self.fit_all(found, wanted);
        while let Some((index, old)) = self.undo.pop() {
            if !is_fit {
                self.types[index] = old;
            }
        }
        is_fit
    }

    fn fit_all(&mut self, found: &[Ty], wanted: &[Ty]) -> bool {
        found.len() == wanted.len() && found.iter().zip(wanted).all(|(a, b)| self.fit(a, b))
    }

    fn fit(&mut self, found: &Ty, wanted: &Ty) -> bool {
        match (found, wanted) {
            _ if found == wanted => true,
            (other, Ty::Var(index)) | (Ty::Var(index), other) => self.bind(*index, other),
            (Ty::Dyn, _) | (_, Ty::Dyn) => true,
            (Ty::Named("null", _), other) | (other, Ty::Named("null", _)) => {
                !NEVER_NULL.contains(&other.name())
            }
            (Ty::Named(name, parts), Ty::Named(other, others)) => {
                name == other && self.fit_all(parts, others)
            }
            _ => false,
        }
    }

    fn bind(&mut self, index: usize, ty: &Ty) -> bool {
        let ty = self.resolve(ty);
        let known = self.types[index].as_ref().map(|known| self.resolve(known));
        let new = match &known {
            Some(known) if !self.fit(&ty, known) => return false,
            Some(known) => ty.most_general(known),
            None => ty,
        };
        if self.resolve(&new).has_var(&|other| other == index) {
            return known.is_some() || new == Ty::Var(index);
        }
        self.undo.push((index, self.types[index].replace(new)));
        true
    }
}
