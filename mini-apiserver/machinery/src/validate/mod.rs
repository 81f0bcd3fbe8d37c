//! Checks objects, with the messages of Kubernetes.
//!
//! Most rules are data (`data/rules.txt`). They belong to types, so that a pod and a pod template
//! are checked in the same way. Functions check what depends on several fields. The order is that
//! of kubernetes 1.35 pkg/apis/*/validation, because clients see a list.

mod core;
pub mod formats;
mod immutable;
pub(crate) mod metadata;
mod network;
mod other;
mod pod;
mod rules;
mod scope;
pub mod warnings;
mod workload;

pub use rules::allowed_values;
use serde_json::Value;

use crate::bounds::is_full;
use crate::custom::definition;
use crate::decode::At;
use crate::prepare::Part;
use crate::{Cause, Resource, items};

/// The resource that defines others.
const DEFINITIONS: (&str, &str) = ("apiextensions.k8s.io", "customresourcedefinitions");

/// The invalid fields of an object.
pub type Errors = Vec<Cause>;

/// Checks a new object.
pub fn create(resource: &Resource, object: &Value) -> Errors {
    let mut errors = Errors::new();
    metadata::create(resource, object, &mut errors);
    match &resource.custom {
        Some(custom) => custom.validate(object, None, Part::Main, &mut errors),
        None => rules::check(resource, object, &mut errors),
    }
    if resource.id() == DEFINITIONS {
        definition::check(object, None, &mut errors);
    }
    errors
}

/// Checks a changed object.
pub fn update(resource: &Resource, old: &Value, new: &Value, part: Part) -> Errors {
    let mut errors = Errors::new();
    if part == Part::Internal {
        return errors;
    }
    metadata::update(resource, new, &mut errors);
    if let Some(custom) = &resource.custom {
        custom.validate(new, Some(old), part, &mut errors);
        return errors;
    }
    if part != Part::Status {
        immutable::check(resource, old, new, part, &mut errors);
        if resource.id() == DEFINITIONS {
            definition::check(new, Some(old), &mut errors);
        }
        // A change that is not allowed hides all other faults.
        if errors.is_empty() {
            rules::check(resource, new, &mut errors);
        }
    }
    errors
}

/// Adds an error for each fault that a format finds in a text.
fn check_text(text: &str, format: formats::Check, at: &At<'_>, errors: &mut Errors) {
    if is_full(errors) {
        return;
    }
    let faults = format(text);
    errors.extend(faults.iter().map(|why| Cause::invalid(at.to_string(), &text.into(), why)));
}

#[cfg(test)]
mod tests;
