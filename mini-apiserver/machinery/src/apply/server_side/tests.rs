//! Tests of server-side apply.

use proptest::prelude::*;

use super::*;

fn resource(plural: &str) -> &'static Resource {
    Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
}

fn send(
    plural: &str,
    manager: &str,
    stored: Option<&Value>,
    mut applied: Value,
    force: bool,
) -> Result<Value, Status> {
    let resource = resource(plural);
    applied["apiVersion"] = resource.api_version().into();
    applied["kind"] = resource.kind.clone().into();
    // Each write has a later time.
    let count = stored.map_or(0, |stored| stored.to_string().len());
    let time = Some(format!("t{count:09}"));
    let writer = Writer { manager: manager.to_string(), subresource: String::new(), time };
    apply(resource, &writer, stored, &applied, force)
}

fn fields_of(object: &Value, manager: &str) -> Value {
    let entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    let mut entries = entries.filter(|entry| entry["manager"] == manager);
    entries.next().map_or(Value::Null, |entry| entry["fieldsV1"].clone())
}

#[test]
fn field_goes_when_its_last_owner_leaves_it_out() {
    let both = json!({"data": {"a": "1", "b": "1"}});
    let first = send("configmaps", "one", None, both, false).unwrap();
    let second = send("configmaps", "two", Some(&first), json!({"data": {"a": "1"}}), false);
    let third = send("configmaps", "one", Some(&second.unwrap()), json!({}), false).unwrap();
    assert_eq!(third["data"], json!({"a": "1"}));
    assert_eq!(fields_of(&third, "one"), Value::Null);
}

#[test]
fn conflict_names_fields_and_force_takes_them() {
    let first = send("configmaps", "one", None, json!({"data": {"a": "1"}}), false).unwrap();
    let change = json!({"data": {"a": "2"}});
    let error = send("configmaps", "two", Some(&first), change.clone(), false).unwrap_err();
    assert_eq!(error.message, "Apply failed with 1 conflict: conflict with \"one\": .data.a");
    let second = send("configmaps", "two", Some(&first), change, true).unwrap();
    assert_eq!(second["data"], json!({"a": "2"}));
    assert_eq!(fields_of(&second, "one"), Value::Null);
}

#[test]
fn shared_items_get_the_applied_order_and_others_stay_in_place() {
    let containers = |names: &str| {
        let items: Value = names.chars().map(|name| json!({"name": name.to_string()})).collect();
        json!({"spec": {"containers": items}})
    };
    for (stored, applied, expected) in [
        ("m", "sm", "sm"),
        ("abc", "ca", "bca"),
        ("abc", "xb", "axbc"),
        ("abcd", "db", "acdb"),
        ("", "ba", "ba"),
    ] {
        let stored = send("pods", "one", None, containers(stored), false).unwrap();
        let merged = send("pods", "two", Some(&stored), containers(applied), false).unwrap();
        let items = merged["spec"]["containers"].as_array().unwrap();
        let names: String = items.iter().filter_map(|item| item["name"].as_str()).collect();
        assert_eq!(names, expected, "{applied}");
    }
}

#[test]
fn faults_of_an_applied_object_have_their_paths() {
    for (applied, expected) in [
        (
            json!({"spec": {"replicas": "2"}}),
            ".spec.replicas: expected numeric (int or float), got string",
        ),
        (
            json!({"spec": {"containers": {"a": 1}}}),
            ".spec.containers: expected list, got &{map[a:1]}",
        ),
        (
            json!({"spec": {"containers": [{"name": "a", "x": 1}, {"name": "a"}]}}),
            "errors:\n  .spec.containers[name=\"a\"].x: field not declared in schema\n  \
             .spec.containers: duplicate entries for key [name=\"a\"]",
        ),
    ] {
        let plural = if applied["spec"]["replicas"].is_null() { "pods" } else { "replicasets" };
        let error = send(plural, "one", None, applied, false).unwrap_err();
        let (_, faults) = error.message.split_once("): ").expect("a list of faults");
        assert_eq!(faults, expected);
    }
}

fn any_pod() -> impl Strategy<Value = Value> {
    let name = || prop::sample::select(vec!["a", "b", "c", "d"]);
    let container =
        (name(), prop::option::of(0..3i32), prop::collection::btree_map(name(), 0..2i32, 0..3));
    let container = container.prop_map(|(name, image, env)| {
        let env: Value = env
            .into_iter()
            .map(|(name, value)| json!({"name": name, "value": value.to_string()}))
            .collect();
        let mut container = json!({ "name": name, "env": env });
        if let Some(image) = image {
            container["image"] = image.to_string().into();
        }
        container
    });
    let containers = prop::collection::vec(container, 0..4).prop_map(|mut containers| {
        let mut seen = std::collections::BTreeSet::new();
        containers.retain(|container| seen.insert(container["name"].to_string()));
        containers
    });
    let labels = prop::collection::btree_map(name(), name(), 0..3);
    let finalizers = prop::collection::btree_set(name(), 0..3);
    (labels, finalizers, containers).prop_map(|(labels, finalizers, containers)| {
        json!({
            "metadata": {"labels": labels, "finalizers": finalizers},
            "spec": {"containers": containers},
        })
    })
}

proptest! {
    #[test]
    fn applying_twice_changes_nothing(a in any_pod(), b in any_pod()) {
        let first = send("pods", "one", None, a, false).unwrap();
        let second = send("pods", "two", Some(&first), b.clone(), true).unwrap();
        let third = send("pods", "two", Some(&second), b.clone(), false).unwrap();
        prop_assert!(managed::is_same(&second, &third), "{second}\n{third}");
    }

    #[test]
    fn applied_fields_have_the_applied_values(a in any_pod(), b in any_pod()) {
        let first = send("pods", "one", None, a, false).unwrap();
        let second = send("pods", "two", Some(&first), b.clone(), true).unwrap();
        let pods = resource("pods");
        let difference =
            Difference::new(Shape::new(&pods.schema, &pods.ty), Old::Value(&second), &b);
        prop_assert!(difference.changed.is_empty(), "{difference:?}");
    }

    #[test]
    fn leaving_everything_out_restores_the_others(a in any_pod(), b in any_pod()) {
        let first = send("pods", "one", None, a, false).unwrap();
        // Only what does not conflict can be undone.
        if let Ok(second) = send("pods", "two", Some(&first), b, false) {
            let third = send("pods", "two", Some(&second), json!({}), false).unwrap();
            prop_assert_eq!(fields_of(&third, "one"), fields_of(&first, "one"));
            prop_assert_eq!(fields_of(&third, "two"), Value::Null);
        }
    }
}
