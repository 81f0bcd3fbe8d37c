//! Scenarios of server-side apply with owners in several versions.

use serde_json::{Value, json};

use super::conversion::{define, version};
use super::hook::Hook;
use super::{DEFINITIONS, MAPS, assert_refused, until, warnings};
use crate::upstream::{Answer, Client};

fn apply(client: &mut Client, path: &str, object: &Value) -> Answer {
    let form = [("Content-Type", "application/apply-patch+yaml")];
    client.try_send("PATCH", path, &form, object.to_string().as_bytes()).expect("an answer")
}

/// Returns each owner with its version and its fields in `spec` and `status`.
#[track_caller]
fn owners(answer: &Answer) -> Vec<String> {
    assert!(answer.status < 300 && warnings(answer).is_empty(), "{answer:?}");
    let entries = answer.body["metadata"]["managedFields"].as_array().into_iter().flatten();
    let describe = |entry: &Value| {
        let [manager, version] = ["manager", "apiVersion"].map(|it| entry[it].as_str().expect(it));
        let parts = ["f:spec", "f:status"].map(|part| entry["fieldsV1"][part].as_object());
        let keys = parts.into_iter().flatten().flat_map(|fields| fields.keys());
        let fields: Vec<&str> = keys.filter_map(|key| key.strip_prefix("f:")).collect();
        format!("{manager} {}: {}", &version[version.len() - 2..], fields.join(" "))
    };
    let mut owners: Vec<String> = entries.map(describe).collect();
    owners.sort();
    owners
}

/// The one object of a kind whose fields `a`, `b` and `c` end with the number of their version.
struct Object<'a> {
    client: &'a mut Client,
    kind: &'static str,
}

impl<'a> Object<'a> {
    fn define(client: &'a mut Client, hook: &Hook, kind: &'static str) -> Self {
        let versions = [1, 2, 3].map(|number| {
            let field = |name| (format!("{name}{number}"), json!({ "type": "integer" }));
            let fields: Value = ["a", "b", "c"].map(field).into_iter().collect();
            let part = json!({ "type": "object", "properties": fields });
            version(&format!("v{number}"), &json!({ "spec": part, "status": part }))
        });
        let webhook =
            json!({ "clientConfig": hook.config("rename"), "conversionReviewVersions": ["v1"] });
        define(client, kind, &versions, &json!({ "strategy": "Webhook", "webhook": webhook }));
        Object { client, kind }
    }

    fn path(&self, version: u8) -> String {
        format!("/apis/yard.example/v{version}/{}s/one", self.kind.to_lowercase())
    }

    /// `target` follows the name in the URL.
    fn apply_to(&mut self, target: &str, version: u8, mut object: Value) -> Answer {
        object["apiVersion"] = format!("yard.example/v{version}").into();
        (object["kind"], object["metadata"]["name"]) = (self.kind.into(), "one".into());
        let path = self.path(version) + target;
        apply(self.client, &path, &object)
    }

    fn apply(&mut self, manager: &str, version: u8, spec: Value) -> Answer {
        self.apply_to(&format!("?fieldManager={manager}"), version, json!({ "spec": spec }))
    }

    fn patch(&mut self, manager: &str, version: u8, spec: Value) -> Answer {
        let path = format!("{}?fieldManager={manager}", self.path(version));
        self.client.send("PATCH", &path, &json!({ "spec": spec }))
    }

    /// Changes the versions of the definition.
    fn redefine(&mut self, change: impl Fn(&mut Vec<Value>)) {
        let path = format!("{DEFINITIONS}/{}s.yard.example", self.kind.to_lowercase());
        let mut versions = self.client.get(&path).body["spec"]["versions"].take();
        change(versions.as_array_mut().expect("a list"));
        let answer = self.client.send("PATCH", &path, &json!({ "spec": { "versions": versions } }));
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
}

pub fn renamed_fields(client: &mut Client, hook: &Hook) {
    let mut beam = Object::define(client, hook, "Beam");
    assert_eq!(
        owners(&beam.apply("ann", 1, json!({ "a1": 1, "b1": 1, "c1": 1 }))),
        ["ann v1: a1 b1 c1"]
    );
    // A conflict has the name that the field has for its owner.
    assert_refused(
        &beam.apply("bob", 2, json!({ "a2": 2 })),
        409,
        "conflict with \"ann\": .spec.a1",
    );
    let forced = beam.apply("bob&force=true", 2, json!({ "a2": 2, "b2": 1 }));
    assert_eq!(owners(&forced), ["ann v1: b1 c1", "bob v2: a2 b2"]);

    // Of the fields that an owner gives up, that which is shared with another version stays.
    let pruned = beam.apply("ann", 3, json!({ "a3": 2 }));
    assert_eq!(pruned.body["spec"], json!({ "a3": 2, "b3": 1 }), "{}", pruned.body);
    assert_eq!(owners(&pruned), ["ann v3: a3", "bob v2: a2 b2"]);
    let moved = beam.apply("bob", 1, json!({ "b1": 5, "c1": 5 }));
    assert_eq!(moved.body["spec"], json!({ "a1": 2, "b1": 5, "c1": 5 }), "{}", moved.body);
    assert_eq!(owners(&moved), ["ann v3: a3", "bob v1: b1 c1"]);

    // Other writes take changed and removed fields from their owners.
    let patched = beam.patch("eve", 2, json!({ "b2": 6, "c2": null }));
    assert_eq!(owners(&patched), ["ann v3: a3", "eve v2: b2"]);
    let why = "conflict with \"eve\" using yard.example/v2: .spec.b2";
    assert_refused(&beam.apply("ann", 3, json!({ "a3": 2, "b3": 7 })), 409, why);

    // An apply cannot change the status, but conflicts with its owners in other versions.
    let status = beam.apply_to("/status?fieldManager=sam", 1, json!({ "status": { "a1": 1 } }));
    assert_eq!(owners(&status), ["ann v3: a3", "eve v2: b2", "sam v1: a1"]);
    let same = beam.apply_to("?fieldManager=bob", 1, json!({ "status": { "a1": 2 } }));
    assert_eq!(same.body["status"], json!({ "a1": 1 }), "{}", same.body);
    let other = beam.apply_to("?fieldManager=bob", 2, json!({ "status": { "a2": 2 } }));
    assert_refused(&other, 409, ".status.a1");

    // A failed conversion fails an apply, and another write drops all owners.
    let why = "failed to convert new object: conversion webhook for yard.example/v1, Kind=Beam failed: unlucky";
    assert_refused(&beam.apply("bob", 1, json!({ "c1": 13 })), 500, why);
    assert_eq!(owners(&beam.patch("joe", 1, json!({ "c1": 13 }))), [""; 0]);
}

pub fn retired_versions(client: &mut Client, hook: &Hook) {
    let mut post = Object::define(client, hook, "Post");
    assert_eq!(owners(&post.apply("ann", 3, json!({ "a3": 1 }))), ["ann v3: a3"]);
    post.redefine(|versions| versions[2]["served"] = false.into());
    let path = post.path(3);
    until(|| post.client.get(&path), |answer| answer.status == 404);
    assert_refused(&post.apply("bob", 1, json!({ "a1": 2 })), 409, ".spec.a3");
    post.redefine(|versions| versions.truncate(2));
    let refused = until(|| post.apply("bob", 1, json!({ "a1": 2 })), |answer| answer.status != 409);
    assert_refused(
        &refused,
        500,
        "request to convert CR to an invalid group/version: yard.example/v3",
    );
    assert_eq!(owners(&post.patch("eve", 1, json!({ "b1": 1 }))), [""; 0]);
}

pub fn autoscalers(client: &mut Client, _: &Hook) {
    let mut send = |manager: &str, version: &str, mut spec: Value| {
        spec["scaleTargetRef"] =
            json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" });
        spec["maxReplicas"] = 3.into();
        let version = format!("autoscaling/{version}");
        let path = format!("/apis/{version}/namespaces/default/horizontalpodautoscalers/web");
        let object = json!({ "apiVersion": version, "kind": "HorizontalPodAutoscaler", "metadata": { "name": "web" }, "spec": spec });
        apply(client, &format!("{path}?fieldManager={manager}"), &object)
    };
    assert_eq!(send("ann", "v1", json!({ "targetCPUUtilizationPercentage": 50 })).status, 201);
    let cpu =
        json!({ "name": "cpu", "target": { "type": "Utilization", "averageUtilization": 60 } });
    let spec = json!({ "metrics": [{ "type": "Resource", "resource": cpu }] });
    assert_refused(&send("bob", "v2", spec.clone()), 409, ".spec.targetCPUUtilizationPercentage");
    let moved = send("ann", "v2", spec.clone());
    assert_eq!(moved.body["spec"]["metrics"], spec["metrics"], "{}", moved.body);
}

pub fn unowned_metadata(client: &mut Client, _: &Hook) {
    let path = format!("{MAPS}/unowned?fieldManager=ann");
    let map =
        |metadata: Value| json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
    let metadata =
        json!({ "name": "unowned", "labels": { "a": "b" }, "annotations": { "c": "d" } });
    let mut created = apply(client, &path, &map(metadata)).body;
    created["metadata"]["managedFields"][0]["fieldsV1"] =
        json!({ "f:metadata": { "f:labels": { "f:a": {} } } });
    assert_eq!(client.send("PUT", &path, &created).status, 200);
    let pruned = apply(client, &path, &map(json!({ "name": "unowned" }))).body;
    let (labels, annotations) = (&pruned["metadata"]["labels"], &pruned["metadata"]["annotations"]);
    assert_eq!((labels, annotations), (&Value::Null, &json!({ "c": "d" })), "{pruned}");
}
