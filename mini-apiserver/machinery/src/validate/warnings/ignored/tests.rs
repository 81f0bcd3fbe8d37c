use std::collections::BTreeSet;

use serde_json::json;

use super::*;
use crate::Schema;
use crate::schema::{Field, Type};
use crate::validate::warnings::update;

/// Returns the stored kinds, each in its preferred version.
fn kinds() -> BTreeMap<&'static str, &'static Resource> {
    let stored = Resource::builtin().iter().rev().filter(|resource| resource.has_verb("patch"));
    stored.map(|resource| (resource.kind.as_str(), &**resource)).collect()
}

fn type_of(section: &str) -> Type {
    match section {
        POD_SPEC => Schema::builtin().find("core.v1.PodSpec").expect("a built-in type"),
        kind => kinds().get(kind).unwrap_or_else(|| panic!("{kind} is not served")).ty.clone(),
    }
}

/// Returns the index of the struct in a type, below its lists and maps.
fn struct_of(ty: &Type) -> Option<usize> {
    match ty {
        Type::List(list) => struct_of(&list.item),
        Type::Map(value) => struct_of(value),
        Type::Struct(index) => Some(*index),
        _ => None,
    }
}

/// Counts the fields of a type and of the types below it, without those that clients do not set and
/// those of the section for pods.
fn count_fields(schema: &Schema, ty: &Type, seen: &mut BTreeSet<usize>) -> usize {
    let Some(index) = struct_of(ty).filter(|index| seen.insert(*index)) else { return 0 };
    let is_set = |field: &&Field| !["metadata", "status"].contains(&field.name.as_str());
    let fields = schema.get(index).fields.iter().filter(is_set);
    fields.map(|field| 1 + count_fields(schema, &field.ty, seen)).sum()
}

#[test]
fn table_has_reviewed_every_field_of_every_kind() {
    let (schema, pod_spec) = (Schema::builtin(), struct_of(&type_of(POD_SPEC)));
    let mut changed = Vec::new();
    for section in kinds().into_keys().chain([POD_SPEC]) {
        let mut seen = BTreeSet::from_iter(pod_spec.filter(|_| section != POD_SPEC));
        let head = format!("{section} {}", count_fields(&schema, &type_of(section), &mut seen));
        if !TEXT.lines().any(|line| line.split(':').next() == Some(&head)) {
            changed.push(head);
        }
    }
    assert!(
        changed.is_empty(),
        "these kinds have other fields than data/ignored.txt knows; list the new ones that have no \
         behaviour, then correct the numbers:\n{}",
        changed.join("\n")
    );
}

#[test]
fn every_ignored_field_is_in_its_schema_and_its_default_is_silent() {
    let schema = Schema::builtin();
    for (name, section) in TABLE.iter() {
        let root = type_of(name);
        for entry in &section.entries {
            let (mut ty, mut default) = (&root, None);
            for step in entry.path.split('.') {
                let field = struct_of(ty).and_then(|index| schema.get(index).field(step));
                let field = field.unwrap_or_else(|| panic!("{name} has no {}", entry.path));
                (ty, default) = (&field.ty, field.default.as_ref());
            }
            assert!(!default.is_some_and(|it| entry.is_set(it, "")), "{name} {}", entry.path);
        }
    }
}

#[test]
fn warning_names_the_kind_and_the_path_once() {
    let warnings = |kind: &str, object: Value| update(kinds()[kind], &object);
    let claims = json!([{ "name": "a" }, { "name": "b" }]);
    let spec = json!({ "template": { "spec": { "resourceClaims": claims } } });
    assert_eq!(
        warnings("Deployment", json!({ "spec": spec })),
        [
            "mini-apiserver ignores Deployment spec.template.spec.resourceClaims: no device is allocated"
        ]
    );
    assert_eq!(
        warnings("HorizontalPodAutoscaler", json!({})),
        ["mini-apiserver ignores HorizontalPodAutoscaler: no controller scales its target"]
    );
    for (kind, object, count) in [
        ("Service", json!({ "spec": { "type": "LoadBalancer" } }), 1),
        ("Service", json!({ "spec": { "type": "NodePort" } }), 0),
        ("StorageClass", json!({ "provisioner": "ebs.csi.aws.com" }), 1),
        ("StorageClass", json!({ "provisioner": "kubernetes.io/no-provisioner" }), 0),
        ("CSIDriver", json!({ "spec": { "storageCapacity": false } }), 0),
        ("Pod", json!({ "spec": { "resourceClaims": [] } }), 0),
    ] {
        assert_eq!(warnings(kind, object.clone()).len(), count, "{kind} {object}");
    }
}
