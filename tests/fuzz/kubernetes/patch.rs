//! The input has an object and a patch, one on each line. A list is a JSON patch; an object is tried
//! as a merge patch, as a strategic one and with server-side apply.

#![no_main]

mod common;

use apimachinery::apply::{managed, server_side};
use apimachinery::prepare::{self, Part};
use apimachinery::{Resource, decode, patch, strategic, validate};
use serde_json::Value;

/// Checks a patched object as an update and as a new object.
fn update(resource: &Resource, old: &Value, mut new: Value) {
    let conformed = decode::conform(&resource.schema, &resource.ty, &mut new, &mut Vec::new());
    if conformed.is_ok() {
        common::create(resource, new.clone());
        managed::update(resource, &common::writer("patcher"), Some(old), &mut new);
        prepare::update(resource, old, &mut new, Part::Main);
        validate::update(resource, old, &new, Part::Main);
    }
}

fn merge(resource: &Resource, stored: &Value, patch: &Value) {
    let mut once = stored.clone();
    patch::merge(&mut once, patch);
    let mut twice = once.clone();
    patch::merge(&mut twice, patch);
    assert_eq!(once, twice, "a merge patch is idempotent");
    update(resource, stored, once);
}

fn apply(resource: &Resource, stored: &Value, applied: &Value) {
    let writer = common::writer("applier");
    let apply = |stored, force| server_side::apply(resource, &writer, Some(stored), applied, force);
    let forced = apply(stored, true);
    match apply(stored, false) {
        Err(status) if status.code == 409 => assert!(forced.is_ok(), "force resolves conflicts"),
        unforced => assert_eq!(unforced, forced, "without conflicts, force changes nothing"),
    }
    if let Ok(once) = &forced {
        assert!(apply(once, false).is_ok(), "a client has no conflict with its own object");
        update(resource, stored, once.clone());
    }
}

libfuzzer_sys::fuzz_target!(|text: &str| {
    let parse = |text: &str| decode::parse(text.as_bytes(), &mut Vec::new()).ok();
    let Some((object, patch)) = text.split_once('\n') else { return };
    let (Some(object), Some(patch)) = (parse(object), parse(patch)) else { return };
    let Some(resource) = common::resource_of(&object) else { return };
    let Some(stored) = common::create(resource, object) else { return };
    let mut patched = stored.clone();
    let is_patched = if let Value::Object(changes) = &patch {
        merge(resource, &stored, &patch);
        apply(resource, &stored, &patch);
        strategic::merge(&resource.schema, &resource.ty, &mut patched, changes).is_ok()
    } else {
        patch::check_operations(&patch, &mut Vec::new()).is_ok()
            && patch::apply_operations(&mut patched, &patch).is_some()
    };
    if is_patched {
        update(resource, &stored, patched);
    }
});
