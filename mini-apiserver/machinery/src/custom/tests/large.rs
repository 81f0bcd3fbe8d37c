//! Tests with large definitions and objects, at sizes at which a quadratic step would not finish.

use super::*;

fn list_of(item: Value) -> Value {
    json!({ "type": "array", "items": item })
}

fn object_of(count: usize, property: impl Fn(usize) -> Value) -> Value {
    let properties: Value =
        (0..count).map(|index| (format!("p{index}"), property(index))).collect();
    json!({ "type": "object", "properties": properties })
}

#[test]
fn items_of_a_long_list_find_their_predecessors() {
    let properties = json!({ "key": { "type": "integer" }, "value": { "type": "integer" } });
    let mut item = json!({ "type": "object", "properties": properties });
    item["x-kubernetes-validations"] = json!([{ "rule": "self.value >= oldSelf.value" }]);
    item["properties"]["key"]["minimum"] = 1.into();
    let mut list = list_of(item);
    list["x-kubernetes-list-type"] = "map".into();
    list["x-kubernetes-list-map-keys"] = json!(["key"]);
    let items = |value: i32| (0..30_000).map(move |key| json!({ "key": key, "value": value }));
    // The key 0 is invalid, but it was so before.
    let (old, new) = (items(1).collect(), items(2).rev().collect());
    assert_eq!(faults(&resource(list), &new, Some(&old)), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn check_stops_after_many_faults_or_steps() {
    let numbers = json!(vec![1; 200_000]);
    let found = faults(&resource(list_of(json!({ "type": "string" }))), &numbers, None);
    assert_eq!(found.len(), 101);
    let alternatives = json!({ "type": "integer", "anyOf": vec![json!({ "minimum": 1 }); 5000] });
    let found = faults(&resource(list_of(alternatives)), &numbers, None);
    assert!(found[0].contains("needs more than 10000000 steps"), "{found:?}");
}

#[test]
fn defaults_that_multiply_are_refused() {
    let nested =
        (0..30).fold(json!({ "type": "string", "default": "x".repeat(1000) }), |inner, _| {
            let mut list = list_of(object_of(1, |_| inner.clone()));
            list["default"] = vec![json!({}); 10].into();
            list
        });
    let schema = &resource(nested).custom.expect("a custom resource").schema;
    let refused = coerce::conform(schema, &mut json!({}), &mut Vec::new());
    assert_eq!(refused, Err("the defaults of the schema add more than 3 MiB".to_string()));
}

#[test]
#[ignore = "slow"]
fn definition_beyond_a_limit_is_refused_and_a_large_one_is_not() {
    let check = |definition: &Value| {
        let mut causes = Vec::new();
        definition::check(definition, None, &mut causes);
        texts(&causes).join("\n")
    };
    let quantity = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE])?$";
    let text =
        |pattern: &str| json!({ "type": "string", "pattern": pattern, "format": "hostname" });
    assert_eq!(check(&definition(object_of(15_000, |_| text(quantity)))), "");
    let rules = vec![json!({ "rule": "true" }); 10_001];
    let mut keyed = list_of(object_of(1, |_| json!({ "default": "x".repeat(2000) })));
    keyed["x-kubernetes-list-map-keys"] = json!(["p0"]);
    for (schema, expected) in [
        (object_of(1000, |index| text(&format!(r"{index}.{{1000}}"))), "at most 128 MiB"),
        (text(&"{".repeat(1 << 20)), "at most 16384 bytes"),
        (json!({ "x-kubernetes-validations": rules }), "at most 10000 validation rules"),
        (json!({ "properties": { "a".repeat(3000): {} } }), "at most 2048 bytes"),
        (keyed, "at most 1024 bytes"),
    ] {
        let found = check(&definition(schema));
        assert!(found.contains(expected), "{found:.300}");
    }
    let mut scaled = definition(json!({ "type": "object" }));
    let path = format!(".spec{}", ".a".repeat(100_000));
    scaled["spec"]["versions"][0]["subresources"] =
        json!({ "scale": { "specReplicasPath": path } });
    assert!(check(&scaled).contains("at most 124 fields"));
    scaled["spec"]["versions"] = vec![json!({}); 300].into();
    assert!(check(&scaled).contains("at most 256 versions"));
}
