//! The interface of the rules that are written as functions.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use serde_json::Value;

use super::Errors;
use crate::decode::At;

/// The arguments of a check function.
pub struct Scope<'a> {
    /// The struct that has the field.
    pub parent: &'a Value,
    /// The field, or one of its items; null if it is absent.
    pub value: &'a Value,
    /// The path of the value.
    pub at: &'a At<'a>,
    /// Names in the parent, which a function collects once for all items of a list.
    pub names: &'a OnceCell<BTreeSet<String>>,
}

pub type Function = fn(&Scope<'_>, &mut Errors);
