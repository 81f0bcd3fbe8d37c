//! Tests of strategic merge patches.

use proptest::prelude::*;
use serde_json::json;

use super::*;

fn patched(kind: &str, target: Value, patch: Value) -> Result<Value, Status> {
    let schema = Schema::builtin();
    let ty = schema.find(kind).expect(kind);
    let mut target = target;
    merge(&schema, &ty, &mut target, patch.as_object().expect("an object"))?;
    Ok(target)
}

fn containers(names: &str) -> Value {
    let items: Value = names.chars().map(|name| json!({"name": name.to_string()})).collect();
    json!({ "containers": items })
}

fn names(spec: &Value) -> String {
    let items = spec["containers"].as_array().into_iter().flatten();
    items.filter_map(|item| item["name"].as_str()).collect()
}

#[test]
fn new_items_come_first_unless_the_patch_orders_them() {
    for (stored, patch, order, expected) in [
        ("ab", "c", None, "cab"),
        ("abc", "b", None, "abc"),
        ("abc", "ca", None, "bca"),
        ("abc", "d", Some("abd"), "abdc"),
        ("abc", "", Some("cb"), "acb"),
    ] {
        let mut patch = if patch.is_empty() { json!({}) } else { containers(patch) };
        if let Some(order) = order {
            patch["$setElementOrder/containers"] = containers(order)["containers"].take();
        }
        let merged = patched("core.v1.PodSpec", containers(stored), patch.clone()).unwrap();
        assert_eq!(names(&merged), expected, "{stored} {patch}");
    }
}

#[test]
fn directives_in_new_values_have_no_effect() {
    let patch = json!({
        "nodeSelector": {"$patch": "delete"},
        "$deleteFromPrimitiveList/containers": ["a"],
        "volumes": [{"name": "v", "$patch": "delete"}, {"name": "w", "emptyDir": null}],
    });
    let merged = patched("core.v1.PodSpec", json!({}), patch).unwrap();
    assert_eq!(merged, json!({"volumes": [{"name": "w"}]}));
}

#[test]
fn wrong_types_give_the_messages_of_the_converter() {
    let schema = Schema::builtin();
    let ty = schema.find("core.v1.PodSpec").unwrap();
    for (spec, message) in [
        (json!({"priority": "1"}), Some("unrecognized type: int32")),
        (json!({"containers": {}}), Some("cannot restore slice from map")),
        (json!({"containers": [{"name": "a"}]}), None),
    ] {
        assert_eq!(conversion_error(&schema, &ty, &spec).as_deref(), message);
    }
}

proptest! {
    #[test]
    fn merged_list_has_all_items_once(stored in "a?b?c?d?", patch in "d?c?b?a?e?") {
        let merged = patched("core.v1.PodSpec", containers(&stored), containers(&patch)).unwrap();
        let mut found: Vec<char> = names(&merged).chars().collect();
        found.sort_unstable();
        let mut expected: Vec<char> = stored.chars().chain(patch.chars()).collect();
        expected.sort_unstable();
        expected.dedup();
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn applying_a_patch_twice_changes_nothing(stored in "a?b?c?d?", patch in "d?c?b?a?e?") {
        let once = patched("core.v1.PodSpec", containers(&stored), containers(&patch)).unwrap();
        let twice = patched("core.v1.PodSpec", once.clone(), containers(&patch)).unwrap();
        prop_assert_eq!(once, twice);
    }
}
