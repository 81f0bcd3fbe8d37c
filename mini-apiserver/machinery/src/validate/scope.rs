//! The place in an object at which a rule is applied.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde_json::Value;

use super::path::Found;
use crate::Cause;
use crate::bounds::is_full;
use crate::decode::At;
use crate::prepare::Part;

/// A struct whose rules are applied, and the structs around it.
pub struct Frame<'a> {
    /// The index of its type.
    pub ty: usize,
    pub found: Found<'a>,
    pub outer: Option<&'a Frame<'a>>,
    /// What an update changes; `None` for a new object.
    pub part: Option<Part>,
    /// The texts that conditions look for in this struct, by the address of the condition. They are
    /// collected once, so that references from one list to another take linear time.
    pub texts: RefCell<BTreeMap<usize, BTreeSet<String>>>,
}

impl<'a> Frame<'a> {
    /// Returns this frame and those around it.
    pub fn outwards(&'a self) -> impl Iterator<Item = &'a Frame<'a>> {
        std::iter::successors(Some(self), |frame| frame.outer)
    }
}

/// The arguments of a rule that is written as a function, and the faults so far.
pub struct Scope<'a> {
    /// The whole object.
    pub object: &'a Value,
    /// The struct that has the rule.
    pub parent: &'a Value,
    /// The value that the rule names.
    pub value: &'a Value,
    /// That value before an update; otherwise null.
    pub old: &'a Value,
    /// The path for faults.
    pub at: &'a At<'a>,
    pub errors: &'a mut Vec<Cause>,
}

pub type Function = fn(&mut Scope<'_>);

impl Scope<'_> {
    /// Adds a fault unless there are enough. `cause` receives the path with `suffix` appended.
    pub fn add(&mut self, suffix: impl Display, cause: impl FnOnce(String) -> Cause) {
        if !is_full(self.errors) {
            self.errors.push(cause(format!("{}{suffix}", self.at)));
        }
    }

    pub fn invalid(&mut self, suffix: impl Display, value: &Value, why: &str) {
        self.add(suffix, |at| Cause::invalid(at, value, why));
    }

    pub fn forbidden(&mut self, suffix: impl Display, why: &str) {
        self.add(suffix, |at| Cause::forbidden(at, why));
    }

    pub fn required(&mut self, suffix: impl Display, why: &str) {
        self.add(suffix, |at| Cause::required(at, why));
    }

    /// Returns the value if it is a text.
    pub fn text(&self) -> &str {
        self.value.as_str().unwrap_or_default()
    }
}
