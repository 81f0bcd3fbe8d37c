//! Tests of sets of fields.

use std::collections::BTreeSet;

use proptest::prelude::*;
use serde_json::json;

use super::*;

fn set(value: Value) -> FieldSet {
    FieldSet::from_client(&value).expect("a set")
}

fn members(set: &FieldSet) -> BTreeSet<String> {
    set.paths().into_iter().collect()
}

#[test]
fn value_stays_member_when_its_parts_go() {
    let mut all = set(json!({"f:data": {".": {}, "f:a": {}}, "f:spec": {"f:b": {}}}));
    all.subtract(&set(json!({"f:data": {"f:a": {}}, "f:spec": {"f:b": {}}})));
    assert_eq!(all.into_json(), json!({"f:data": {}}));
}

#[test]
fn paths_show_keys_and_values_of_items() {
    let set = set(json!({
        "f:ports": {"k:{\"protocol\":\"TCP\", \"port\":53}": {"f:name": {}}},
        "f:finalizers": {"v:\"x\"": {}},
    }));
    let paths = [".finalizers[=\"x\"]", ".ports[port=53,protocol=\"TCP\"].name"];
    assert_eq!(set.paths(), paths);
}

#[test]
fn malformed_sets_of_clients_are_rejected() {
    for value in [json!([]), json!({"f:a": 1}), json!({"data": {}}), json!({"k:[]": {}})] {
        assert_eq!(FieldSet::from_client(&value), None, "{value}");
    }
    assert_eq!(set(json!({"z:new": {}, "f:a": {"z:new": {}}})).into_json(), json!({"f:a": {}}));
}

fn any_set() -> impl Strategy<Value = FieldSet> {
    let key = prop_oneof![
        Just("."),
        Just("f:a"),
        Just("f:b"),
        Just("v:1"),
        Just("k:{\"b\":1,\"a\":\"x\"}")
    ];
    let node = Just(json!({})).prop_recursive(4, 24, 4, move |node| {
        prop::collection::btree_map(key.clone(), node, 0..4).prop_map(|entries| {
            entries.into_iter().map(|(key, node)| (key.to_string(), node)).collect()
        })
    });
    node.prop_map(|value| {
        let mut set = set(value);
        set.remove_self();
        set
    })
}

proptest! {
    #[test]
    fn set_survives_its_encoding(set in any_set()) {
        let text = set.clone().into_json().to_string();
        let read = FieldSet::from_client(&serde_json::from_str(&text).unwrap());
        prop_assert_eq!(read, Some(set));
    }

    #[test]
    fn operations_equal_those_on_the_paths(a in any_set(), b in any_set()) {
        let (ours, theirs) = (members(&a), members(&b));
        let mut united = a.clone();
        united.unite(b.clone());
        prop_assert_eq!(members(&united), &ours | &theirs);
        let mut rest = a.clone();
        rest.subtract(&b);
        prop_assert_eq!(members(&rest), &ours - &theirs);
        prop_assert_eq!(members(&a.intersection(&b)), &ours & &theirs);
        for set in [united, rest, a.intersection(&b)] {
            prop_assert_eq!(FieldSet::from_client(&set.clone().into_json()), Some(set));
        }
    }

    #[test]
    fn reading_any_keys_does_not_panic(key in ".{0,12}") {
        let mut entries = Map::new();
        entries.insert(key, json!({}));
        if let Some(set) = FieldSet::from_client(&Value::Object(entries)) {
            set.paths();
        }
    }
}
