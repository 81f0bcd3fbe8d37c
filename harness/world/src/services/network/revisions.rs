//! Predicts the objects that a scenario's steps write, for the warnings before a run.

use apimachinery::resource::Resource;
use apimachinery::selector::Selector;
use apimachinery::{manifest, patch, strategic};
use harness_scenario::manifests::Manifests;
use harness_scenario::manifests::release::outlives_release;
use harness_scenario::{Action, ObjectAction, Scenario, Selection};
use mini_apiserver::rest_client::accessors;
use serde_json::Value;

/// Returns the cluster's objects before the first step, and after each step that changes one. Ignores a patch whose
/// target or text depends on the run.
pub fn revisions(scenario: &Scenario) -> Vec<Vec<Value>> {
    let manifests = &scenario.manifests;
    let mut objects = manifests.objects.clone();
    let mut all = vec![objects.clone()];
    for step in scenario.steps() {
        let Action::Object(action) = &step.action else { continue };
        match action {
            ObjectAction::Apply(text) | ObjectAction::Withdraw(text) => {
                let named = manifests.objects_of(text);
                objects.retain(|old| !named.iter().any(|it| is_same(old, it)));
                if matches!(action, ObjectAction::Apply(_)) {
                    objects.extend(named);
                }
            }
            ObjectAction::Release(text) => {
                objects.retain(outlives_release);
                objects.extend(manifests.release_of(text).objects);
            }
            ObjectAction::Delete(selection) => {
                objects.retain(|it| !selects(manifests, selection, it));
            }
            ObjectAction::Patch(selection, text) => {
                for object in objects.iter_mut().filter(|it| selects(manifests, selection, it)) {
                    if let Some(new) = patched(object, text) {
                        *object = new;
                    }
                }
            }
        }
        if all.last() != Some(&objects) {
            all.push(objects.clone());
        }
    }
    all
}

fn is_same(one: &Value, other: &Value) -> bool {
    one["kind"] == other["kind"] && accessors::key(one) == accessors::key(other)
}

fn selects(manifests: &Manifests, selection: &Selection, object: &Value) -> bool {
    let (resource, name) = selection.parts();
    let labels = selection.selector.as_deref().unwrap_or_default();
    let namespace = selection.namespace.as_ref().or(name.is_none().then_some(&manifests.namespace));
    name.is_none_or(|it| it == accessors::name(object))
        && namespace.is_none_or(|it| it == accessors::namespace(object))
        && manifests.resource(resource).is_some_and(|it| object["kind"] == it.kind)
        && Resource::builtin_of(object)
            .and_then(|it| Selector::parse(labels, "", it).ok())
            .is_some_and(|it| it.matches(object))
}

fn patched(object: &Value, text: &str) -> Option<Value> {
    let (_, changes) = manifest::documents(text).ok()?.into_iter().find(|(_, it)| !it.is_null())?;
    let resource = Resource::builtin_of(object)?;
    let mut object = object.clone();
    match &changes {
        Value::Object(fields) => {
            strategic::merge(&resource.schema, &resource.ty, &mut object, fields).ok()?;
        }
        operations => patch::apply_operations(&mut object, operations)?,
    }
    // The apiserver rejects a patch that gives a field the wrong type.
    strategic::conversion_error(&resource.schema, &resource.ty, &object).is_none().then_some(object)
}
