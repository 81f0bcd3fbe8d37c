//! A definition with any rule is refused, or its rule ends and agrees with its own negation.

#![no_main]

mod common;

use apimachinery::{Resource, custom, validate};
use serde_json::{Value, json};

/// Returns the resource of a definition with a rule; `None` if the server refuses the definition.
fn define(rule: &str) -> Option<Resource> {
    let text = json!({ "type": "string" });
    let properties = json!({
        "text": text,
        "list": { "type": "array", "items": { "type": "integer" } },
        "map": { "type": "object", "additionalProperties": text },
        "time": { "type": "string", "format": "date-time" },
    });
    let rules = json!([{ "rule": rule }]);
    let spec =
        json!({ "type": "object", "properties": properties, "x-kubernetes-validations": rules });
    let schema = json!({ "openAPIV3Schema": { "type": "object", "properties": { "spec": spec } } });
    let mut definition = json!({
        "metadata": { "name": "birds.example.org" },
        "spec": {
            "group": "example.org",
            "scope": "Cluster",
            "names": { "plural": "birds", "kind": "Bird" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
        },
    });
    let definitions = common::find("apiextensions.k8s.io/v1", "CustomResourceDefinition");
    definition = common::create(definitions.expect("a built-in kind"), definition)?;
    definition["status"]["acceptedNames"] = definition["spec"]["names"].clone();
    custom::stored_resource(&definition)
}

fn bird(text: &str) -> Value {
    let spec = json!({
        "text": text,
        "list": [3, 1, 2],
        "map": { "a": "b" },
        "time": "2031-05-04T03:02:01Z",
    });
    json!({ "metadata": { "name": "a" }, "spec": spec })
}

libfuzzer_sys::fuzz_target!(|rule: &str| {
    let holds = |rule: &str| {
        let part = apimachinery::prepare::Part::Main;
        Some(validate::update(&define(rule)?, &bird("old"), &bird("né w"), part).is_empty())
    };
    if holds(rule) == Some(true) {
        assert_ne!(holds(&format!("!({}\n)", rule.trim())), Some(true), "the negation holds too");
    }
});
