//! Tests of custom resources and their definitions.

mod large;
mod rules;

use serde_json::{Value, json};

use super::{coerce, definition, names, resources, version_order};
use crate::prepare::Part;
use crate::{Cause, Resource};

fn definition(schema: Value) -> Value {
    let version = json!({
        "name": "v1",
        "served": true,
        "storage": true,
        "schema": { "openAPIV3Schema": schema },
    });
    let names =
        json!({ "plural": "birds", "singular": "bird", "kind": "Bird", "listKind": "BirdList" });
    json!({
        "metadata": { "name": "birds.example.org", "generation": 1 },
        "spec": {
            "group": "example.org",
            "scope": "Namespaced",
            "names": names,
            "versions": [version],
        },
        "status": { "acceptedNames": names, "storedVersions": ["v1"] },
    })
}

fn resource(spec: Value) -> Resource {
    let schema = json!({ "type": "object", "properties": { "spec": spec } });
    resources(&definition(schema)).remove(0)
}

/// Returns the causes for which a spec is refused.
fn faults(resource: &Resource, spec: &Value, old: Option<&Value>) -> Vec<String> {
    let custom = resource.custom.as_ref().expect("a custom resource");
    let object = |spec: &Value| json!({ "metadata": { "name": "a" }, "spec": spec });
    let mut causes = Vec::new();
    custom.validate(&object(spec), old.map(object).as_ref(), Part::Main, &mut causes);
    texts(&causes)
}

fn texts(causes: &[Cause]) -> Vec<String> {
    causes.iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect()
}

#[test]
fn unknown_fields_and_nulls_are_removed_and_defaults_added() {
    let resource = resource(json!({
        "type": "object",
        "properties": {
            "wings": { "type": "integer", "default": 2 },
            "maybe": { "type": "string", "nullable": true },
            "never": { "type": "string" },
            "nests": {
                "type": "array",
                "items": {
                    "type": "object",
                    "properties": { "height": { "type": "number", "default": 1.5 } },
                },
            },
            "notes": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
            "pod": {
                "type": "object",
                "x-kubernetes-embedded-resource": true,
                "x-kubernetes-preserve-unknown-fields": true,
            },
        },
    }));
    let pod = json!({ "kind": "Pod", "metadata": { "name": "p", "x": 1 }, "spec": { "a": 1 } });
    let mut object = json!({
        "metadata": { "name": "a", "nam": 1 },
        "spec": {
            "wings": null,
            "maybe": null,
            "never": null,
            "nests": [{ "x": 1 }],
            "notes": { "any": [1] },
            "pod": pod,
            "song": 1,
        },
        "extra": 1,
    });
    let mut warnings = Vec::new();
    let schema = &resource.custom.as_ref().expect("a custom resource").schema;
    coerce::conform(schema, &mut object, &mut warnings).unwrap();
    let spec = json!({
        "wings": 2,
        "maybe": null,
        "nests": [{ "height": 1.5 }],
        "notes": { "any": [1] },
        "pod": { "kind": "Pod", "metadata": { "name": "p" }, "spec": { "a": 1 } },
    });
    assert_eq!(object, json!({ "metadata": { "name": "a" }, "spec": spec }));
    let fields = ["metadata.nam", "extra", "spec.nests[0].x", "spec.song", "spec.pod.metadata.x"];
    assert_eq!(warnings, fields.map(|field| format!("unknown field \"{field}\"")));
}

#[test]
fn invalid_values_have_the_messages_of_kubernetes() {
    for (schema, value, expected) in [
        (
            json!({ "type": "string", "minLength": 2 }),
            json!("a"),
            "Invalid value: \"a\": spec.v in body should be at least 2 chars long",
        ),
        (
            json!({ "type": "string", "maxLength": 2 }),
            json!("abc"),
            "Too long: may not be more than 2 bytes",
        ),
        (
            json!({ "type": "integer", "minimum": 3, "exclusiveMinimum": true }),
            json!(3),
            "Invalid value: 3: spec.v in body should be greater than 3",
        ),
        (
            json!({ "type": "number", "multipleOf": 0.5 }),
            json!(0.7),
            "Invalid value: 0.7: spec.v in body should be a multiple of 0.5",
        ),
        (
            json!({ "type": "array", "minItems": 1, "items": { "type": "string" } }),
            json!([]),
            "Invalid value: 0: spec.v in body should have at least 1 items",
        ),
        (
            json!({ "x-kubernetes-int-or-string": true }),
            json!(true),
            "Invalid value: \"boolean\": spec.v in body must be of type integer,string: \"boolean\"",
        ),
        (
            json!({ "type": "string", "format": "ipv4" }),
            json!("x"),
            "Invalid value: \"x\": spec.v in body must be of type ipv4: \"x\"",
        ),
    ] {
        let resource = resource(json!({ "type": "object", "properties": { "v": schema } }));
        let found = faults(&resource, &json!({ "v": value }), None);
        assert_eq!(found, [format!("spec.v: {expected}")], "{schema}");
        // An update may leave an invalid value as it was.
        let old = json!({ "v": value });
        assert!(faults(&resource, &json!({ "v": value, "w": 1 }), Some(&old)).is_empty());
    }
}

#[test]
fn items_of_sets_and_maps_must_differ() {
    let item = json!({ "type": "object", "properties": { "id": { "type": "string" } } });
    let resource = resource(json!({
        "type": "object",
        "properties": {
            "set": {
                "type": "array",
                "x-kubernetes-list-type": "set",
                "items": { "type": "string" },
            },
            "map": {
                "type": "array",
                "x-kubernetes-list-type": "map",
                "x-kubernetes-list-map-keys": ["id"],
                "items": item,
            },
        },
    }));
    let spec = json!({ "set": ["a", "a"], "map": [{ "id": "x" }, { "id": "x" }] });
    assert_eq!(
        faults(&resource, &spec, None),
        ["spec.map[1]: Duplicate value: {\"id\":\"x\"}", "spec.set[1]: Duplicate value: \"a\""]
    );
}

#[test]
fn embedded_object_needs_version_and_kind() {
    let resource = resource(json!({
        "type": "object",
        "properties": {
            "pod": {
                "type": "object",
                "x-kubernetes-embedded-resource": true,
                "x-kubernetes-preserve-unknown-fields": true,
            },
        },
    }));
    let pod = json!({ "kind": "a_b", "metadata": { "labels": { "/": "" } } });
    let found = faults(&resource, &json!({ "pod": pod }), None);
    assert_eq!(found[0], "spec.pod.apiVersion: Required value");
    assert!(found[1].starts_with("spec.pod.kind: Invalid value: \"a_b\": may have mixed case"));
    assert!(found[2].starts_with("spec.pod.metadata.labels: Invalid value: \"/\""), "{found:?}");
}

#[test]
fn rules_see_typed_values_and_their_predecessors() {
    let resource = resource(json!({
        "type": "object",
        "properties": {
            "from": { "type": "string", "format": "date-time" },
            "wait": { "type": "string" },
            "namespace": { "type": "string" },
            "size": {
                "type": "integer",
                "x-kubernetes-validations": [{ "rule": "self >= oldSelf", "message": "only grows" }],
            },
            "list": { "type": "array", "items": { "type": "integer" } },
        },
        "x-kubernetes-validations": [
            { "rule": "!has(self.from) || self.from > timestamp('2020-01-01T00:00:00Z')" },
            { "rule": "!has(self.wait) || duration(self.wait) < duration('1h')", "fieldPath": ".wait" },
            {
                "rule": "!has(self.__namespace__) || self.__namespace__ != 'x'",
                "messageExpression": "'not ' + self.__namespace__",
                "reason": "FieldValueForbidden",
            },
        ],
    }));
    let check = |spec: Value| faults(&resource, &spec, None);
    assert!(check(json!({ "from": "2021-01-01T00:00:00Z", "wait": "5m" })).is_empty());
    let rule = "!has(self.from) || self.from > timestamp('2020-01-01T00:00:00Z')";
    assert_eq!(
        check(json!({ "from": "2019-01-01T00:00:00Z" })),
        [format!("spec: Invalid value: failed rule: {rule}")]
    );
    assert!(check(json!({ "wait": "2h" }))[0].starts_with("spec.wait: Invalid value: failed rule"));
    assert_eq!(check(json!({ "namespace": "x" })), ["spec: Forbidden: not x"]);
    let old = json!({ "size": 3 });
    assert!(faults(&resource, &json!({ "size": 4 }), Some(&old)).is_empty());
    assert_eq!(
        faults(&resource, &json!({ "size": 2 }), Some(&old)),
        ["spec.size: Invalid value: 2: only grows"]
    );
}

/// Rules in the style of Gateway API, Karpenter, cert-manager and others.
#[test]
fn rules_of_known_operators_can_be_evaluated() {
    let text = json!({ "type": "string" });
    let number = json!({ "type": "integer" });
    let list = |items: &Value| json!({ "type": "array", "items": items });
    let properties = json!({
        "type": text,
        "value": text,
        "request": text,
        "min": number,
        "max": number,
        "names": list(&text),
        "filters": list(&json!({
            "type": "object",
            "properties": { "type": text, "values": list(&text), "port": number },
        })),
        "labels": { "type": "object", "additionalProperties": text },
        "share": { "x-kubernetes-int-or-string": true },
    });
    for (rule, yes, no) in [
        (
            "(self.type in ['Exact', 'PathPrefix']) ? !self.value.contains('//') : true",
            json!({ "type": "Exact", "value": "/a" }),
            json!({ "type": "Exact", "value": "//" }),
        ),
        (
            r#"self.value.matches(r"""^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|[%][0-9a-fA-F]{2})+$""")"#,
            json!({ "value": "/a%20" }),
            json!({ "value": "/a b" }),
        ),
        (
            "self.filters.filter(f, f.type == 'Mirror').size() <= 1",
            json!({ "filters": [{ "type": "Mirror" }, { "type": "A" }] }),
            json!({ "filters": [{ "type": "Mirror" }, { "type": "Mirror" }] }),
        ),
        (
            "self.filters.all(a, self.filters.exists_one(b, a.type == b.type && (has(a.port) && \
             has(b.port) ? a.port == b.port : !has(a.port) && !has(b.port))))",
            json!({ "filters": [{ "type": "A", "port": 1 }, { "type": "A", "port": 2 }] }),
            json!({ "filters": [{ "type": "A" }, { "type": "A" }] }),
        ),
        (
            "self.filters.all(x, x.type == 'In' ? x.values.size() != 0 : true)",
            json!({ "filters": [{ "type": "In", "values": ["a"] }] }),
            json!({ "filters": [{ "type": "In", "values": [] }] }),
        ),
        (
            "!(has(self.request) && duration(self.request) != duration('0s') && \
             duration(self.request) > duration('10s'))",
            json!({ "request": "1s" }),
            json!({ "request": "1m" }),
        ),
        (
            r"self.value.matches(r'^\d+$') && self.value.find(r'\d+') == self.value",
            json!({ "value": "12" }),
            // Go matches only ASCII digits.
            json!({ "value": "١٢" }),
        ),
        (
            "self.names.all(x, x.find('^([^/]+)').endsWith('example.org'))",
            json!({ "names": ["a.example.org/b"] }),
            json!({ "names": ["b/example.org"] }),
        ),
        (
            "[has(self.min), has(self.max)].filter(x, x).size() == 1",
            json!({ "min": 1 }),
            json!({ "min": 1, "max": 1 }),
        ),
        (
            "self.labels.all(key, key.startsWith('a') && self.labels[key] != '')",
            json!({ "labels": { "ab": "c" } }),
            json!({ "labels": { "ab": "" } }),
        ),
        (
            "type(self.share) == int ? self.share >= 0 : self.share.matches('^[0-9]+%$')",
            json!({ "share": "5%" }),
            json!({ "share": -1 }),
        ),
        (
            "self.?value.orValue('none') == 'none' || 'a' in self.names",
            json!({}),
            json!({ "value": "x", "names": ["b"] }),
        ),
        (
            "size(self.names) == 0 || self.names.map(x, x.lowerAscii()).join('-') == 'a-b'",
            json!({ "names": ["A", "b"] }),
            json!({ "names": ["c"] }),
        ),
        (
            "self.value.split('.').size() > 1 && int(self.value.split('.')[0]) > 1",
            json!({ "value": "2.0" }),
            json!({ "value": "1.0" }),
        ),
    ] {
        let rules = json!([{ "rule": rule, "message": "no" }]);
        let spec = json!({
            "type": "object",
            "properties": properties,
            "x-kubernetes-validations": rules,
        });
        let resource = resource(spec);
        assert_eq!(faults(&resource, &yes, None), [""; 0], "{rule}: {yes}");
        assert_eq!(faults(&resource, &no, None), ["spec: Invalid value: no"], "{rule}: {no}");
    }
}

#[test]
fn rules_see_the_name_of_an_object_whose_schema_declares_metadata() {
    let schema = json!({
        "type": "object",
        "properties": { "metadata": { "type": "object" } },
        "x-kubernetes-validations": [{ "rule": "self.metadata.name == 'a'" }],
    });
    let resource = resources(&definition(schema)).remove(0);
    assert!(faults(&resource, &json!({}), None).is_empty());
}

#[test]
fn field_of_a_selector_must_exist_in_its_own_version() {
    let mut definition = definition(json!({ "type": "object" }));
    let versions = definition["spec"]["versions"].as_array_mut().expect("a list");
    let mut newer = versions[0].clone();
    let schema = json!({ "type": "object", "properties": { "song": { "type": "string" } } });
    newer["name"] = "v2".into();
    newer["storage"] = false.into();
    newer["schema"]["openAPIV3Schema"] = schema;
    newer["selectableFields"] = json!([{ "jsonPath": ".song" }]);
    versions.push(newer);
    let check = |definition: &Value| {
        let mut causes = Vec::new();
        definition::check(definition, None, &mut causes);
        texts(&causes)
    };
    assert_eq!(check(&definition), [""; 0]);
    definition["spec"]["versions"][1]["selectableFields"][0]["jsonPath"] = ".wings".into();
    let fault = "spec.versions[1].selectableFields[0].jsonPath: Invalid value: \".wings\": is an \
                 invalid path: does not refer to a valid field";
    assert_eq!(check(&definition), [fault]);
}

#[test]
fn expensive_rule_is_stopped() {
    let loops = "self.list.all(a, self.list.all(b, self.list.all(c, a + b + c >= 0)))";
    for rule in [
        loops.to_string(),
        format!("optional.of(1).optMap(one, {loops}).orValue(true)"),
        format!("[1].sortBy(one, {loops} ? 1 : 2).size() == 1"),
        "self.list.all(i, a, self.list.all(j, b, self.list.sum() + i + j >= 0))".to_string(),
        "self.list.all(a, sets.contains(self.list, self.list))".to_string(),
        "self.list.all(a, self.list.distinct().size() >= 0)".to_string(),
    ] {
        let resource = resource(json!({
            "type": "object",
            "properties": { "list": { "type": "array", "items": { "type": "integer" } } },
            "x-kubernetes-validations": [{ "rule": rule }],
        }));
        assert_eq!(faults(&resource, &json!({ "list": [1, 2, 3] }), None), [""; 0], "{rule}");
        let found = faults(&resource, &json!({ "list": vec![1; 300] }), None);
        assert!(found[0].contains("actual cost limit exceeded"), "{rule}: {found:?}");
    }
}

#[test]
fn schema_fault_is_reported_with_its_path() {
    let check = |schema: Value| {
        let mut causes = Vec::new();
        definition::check(&definition(schema), None, &mut causes);
        texts(&causes)
    };
    let at = "spec.validation.openAPIV3Schema";
    let object = |property: Value| json!({ "type": "object", "properties": { "a": property } });
    assert!(check(object(json!({ "type": "string" }))).is_empty());
    for (schema, fault) in [
        (json!({}), "type: Required value: must not be empty at the root"),
        (
            object(json!({ "type": "array" })),
            "properties[a].items: Required value: must be specified",
        ),
        (
            object(json!({ "type": "string", "pattern": "(" })),
            "properties[a].pattern: Invalid value: \"(\": must be a valid regular expression",
        ),
        (
            json!({ "type": "object", "anyOf": [{ "properties": { "b": {} } }] }),
            "properties[b]: Required value: because it is defined in",
        ),
        (
            object(json!({ "type": "object", "default": { "x": 1 } })),
            "properties[a].default: Invalid value: {\"x\":1}: must not have unknown fields",
        ),
        (
            object(
                json!({ "type": "string", "x-kubernetes-validations": [{ "rule": "self ==" }] }),
            ),
            "properties[a].x-kubernetes-validations[0].rule: Invalid value: {\"Rule\":\"self ==\"",
        ),
    ] {
        let found = check(schema.clone());
        let expected = format!("{at}.{fault}");
        assert!(found.iter().any(|found| found.starts_with(&expected)), "{schema}: {found:?}");
    }
}

#[test]
fn second_definition_of_a_kind_is_not_established() {
    let now = "2020-01-01T00:00:00Z";
    let mut first = definition(json!({ "type": "object" }));
    first["status"]["acceptedNames"] = json!({ "plural": "", "kind": "" });
    let mut steps = 0;
    while let Some(next) = names::next_status(&first, [&first], now) {
        (first, steps) = (next, steps + 1);
    }
    assert_eq!(steps, 2, "names are accepted before the definition is established");
    assert!(names::is_true(&first, "Established"));
    let mut second = definition(json!({ "type": "object" }));
    second["status"]["acceptedNames"] = json!({ "plural": "", "kind": "" });
    second["spec"]["names"]["plural"] = "others".into();
    let second = names::next_status(&second, [&first, &second], now).expect("a change");
    let accepted = names::condition(&second, "NamesAccepted").expect("a condition");
    assert_eq!(accepted["reason"], "ListKindConflict");
    assert_eq!(second["status"]["acceptedNames"], json!({ "plural": "others", "kind": "" }));
    assert!(names::next_status(&second, [&first, &second], now).is_none());
}

#[test]
fn stable_versions_come_first() {
    let mut versions = ["v1beta1", "x", "v1", "v2alpha1", "v10", "v1beta2"];
    versions.sort_by_cached_key(|version| version_order(version));
    assert_eq!(versions, ["v10", "v1", "v1beta2", "v1beta1", "v2alpha1", "x"]);
}
