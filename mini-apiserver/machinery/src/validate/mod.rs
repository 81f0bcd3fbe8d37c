//! Checks objects, with the messages of Kubernetes.
//!
//! Most rules are data (`data/rules`). They belong to types, so that a pod and a pod template are
//! checked in the same way. Functions check what that form cannot express. Paths and messages are those
//! of kubernetes 1.35 pkg/apis/*/validation.
//!
//! An update is refused only for faults that the old object does not have, so that an object which an
//! earlier release accepted can still change in other fields and lose its finalizers.

mod addresses;
mod condition;
mod core;
mod equality;
pub mod formats;
mod job;
pub(crate) mod metadata;
mod network;
mod path;
mod pod;
mod pod_update;
mod resources;
mod rules;
mod scope;
mod table;
mod texts;
pub mod warnings;
mod workload;

use std::collections::BTreeMap;

pub use core::newer_event;
pub use rules::allowed_values;
use serde_json::Value;

use crate::bounds::is_full;
use crate::custom::definition;
use crate::decode::{self, At};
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
        None => rules::check(resource, object, None, &mut errors),
    }
    if resource.id() == DEFINITIONS {
        definition::check(object, None, &mut errors);
    }
    errors
}

/// Checks a changed object.
pub fn update(resource: &Resource, old: &Value, new: &Value, part: Part) -> Errors {
    if part == Part::Internal {
        return Errors::new();
    }
    let check = |old: &Value, new: &Value| {
        let mut errors = Errors::new();
        metadata::update(resource, old, new, &mut errors);
        if !resource.is_custom() {
            rules::check(resource, new, Some((old, part)), &mut errors);
        }
        errors
    };
    let mut errors = check(old, new);
    if !errors.is_empty() {
        // An earlier release may have stored the object without the defaults of this one.
        let mut current = old.clone();
        let (schema, ty) = (&resource.schema, &resource.ty);
        if part == Part::Main
            && !resource.is_custom()
            && decode::conform(schema, ty, &mut current, &mut Vec::new()).is_ok()
        {
            errors = check(&current, new);
        } else {
            current.clone_from(old);
        }
        errors = without_known(errors, &check(&current, &current));
    }
    if let Some(custom) = &resource.custom {
        custom.validate(new, Some(old), part, &mut errors);
    } else if part != Part::Status && resource.id() == DEFINITIONS {
        definition::check(new, Some(old), &mut errors);
    }
    errors
}

/// Removes the faults that are in `known`, also if they have moved within a list.
fn without_known(mut errors: Errors, known: &[Cause]) -> Errors {
    let key = |cause: &Cause| (cause.field.replace(char::is_numeric, ""), cause.message.clone());
    let mut counts = BTreeMap::<_, usize>::new();
    for cause in known {
        *counts.entry(key(cause)).or_default() += 1;
    }
    errors.retain(|cause| {
        let count = counts.get_mut(&key(cause)).filter(|count| **count > 0);
        count.map(|count| *count -= 1).is_none()
    });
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
