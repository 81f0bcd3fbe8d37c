//! Tests with large documents. A step that compares all pairs of [`MANY`] items would need minutes,
//! and an expansion without a limit gigabytes.

use serde_json::json;

use super::*;
use crate::apply::managed::{self, Writer};
use crate::apply::server_side;
use crate::prepare::Part;
use crate::{Resource, Schema, Status, decode, patch, protobuf, strategic, validate, yaml};

const MANY: usize = 50_000;

fn resource(plural: &str) -> &'static Resource {
    Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
}

fn many(item: impl Fn(usize) -> Value) -> Value {
    (0..MANY).map(item).collect()
}

fn named(index: usize) -> Value {
    json!({ "name": format!("n{index}") })
}

fn pod(variables: Value) -> Value {
    let container = json!({ "name": "a", "image": "i", "env": variables });
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": "a" },
        "spec": { "containers": [container] },
    })
}

fn writer(manager: &str) -> Writer {
    Writer { manager: manager.to_string(), ..Writer::default() }
}

fn merge(mut target: Value, patch: &Value) -> Result<Value, Status> {
    let Resource { schema, ty, .. } = resource("pods");
    strategic::merge(schema, ty, &mut target, patch.as_object().expect("an object"))?;
    Ok(target)
}

#[test]
fn long_text_is_abridged_between_characters() {
    assert_eq!(abridge("abcd", 4), "abcd");
    assert_eq!(abridge("aéééb", 4), "a...éb");
}

#[test]
#[ignore = "slow"]
fn pod_with_long_lists_is_validated() {
    let mut pod = pod(many(|index| named(index.min(MANY - 2))));
    let mount = |index| json!({ "name": format!("n{index}"), "mountPath": format!("/{index}") });
    pod["spec"]["containers"][0]["volumeMounts"] = many(mount);
    pod["spec"]["volumes"] = many(named);
    pod["spec"]["tolerations"] = many(|index| json!({ "key": format!("k{index}") }));
    assert_eq!(validate::create(resource("pods"), &pod), []);
    assert_eq!(validate::warnings::create(resource("pods"), &pod).len(), 1);
    let mut new = pod.clone();
    new["spec"]["containers"][0]["image"] = "j".into();
    assert_eq!(validate::update(resource("pods"), &pod, &new, Part::Main), []);
}

#[test]
fn service_with_many_ports_is_validated() {
    let port = |index| json!({ "name": format!("n{index}"), "port": 1 + index, "protocol": "TCP" });
    let service = json!({ "metadata": { "name": "a" }, "spec": { "ports": many(port) } });
    assert_eq!(validate::create(resource("services"), &service), []);
}

#[test]
fn answer_lists_the_first_faults() {
    let owner =
        json!({ "apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "1", "controller": true });
    let owners: Value = vec![owner; 2000].into();
    for metadata in
        [json!({ "finalizers": many(|_| "".into()) }), json!({ "ownerReferences": owners })]
    {
        let causes = validate::create(resource("configmaps"), &json!({ "metadata": metadata }));
        assert!(is_full(&causes) && causes.len() < 2 * FAULTS_MAX);
        assert!(causes.iter().all(|cause| cause.message.len() < 2 * MESSAGE_BYTES_MAX));
        let status = Status::invalid(resource("configmaps"), "a", &causes);
        assert!(status.message.ends_with("and more than these 100 errors]"));
    }
    let text = format!(r#"{{"{}":{{{}"a":1}}}}"#, "k".repeat(1 << 20), r#""a":1,"#.repeat(MANY));
    let mut faults = Vec::new();
    decode::parse(text.as_bytes(), &mut faults).expect("JSON");
    assert_eq!(faults.len(), FAULTS_MAX);
    assert!(faults[0].len() < 2 * NAME_BYTES_MAX);
}

#[test]
#[ignore = "slow"]
fn strategic_patch_merges_orders_and_deletes_many_items() {
    let reversed = many(|index| named(MANY - 1 - index));
    let mut patch = pod(reversed.clone());
    patch["spec"]["containers"][0]["$setElementOrder/env"] = reversed.clone();
    assert_eq!(merge(pod(many(named)), &patch), Ok(pod(reversed)));
    let patch = pod(many(|index| json!({ "name": format!("n{}", index + 1), "$patch": "delete" })));
    assert_eq!(merge(pod(many(named)), &patch), Ok(pod(json!([named(0)]))));
}

#[test]
fn strategic_patch_that_repeats_the_owner_of_a_list_is_refused() {
    let variables = json!([{ "name": "n".repeat(1 << 20) }]);
    let containers = many(|_| json!({ "name": "a", "env": [] }));
    let refused = merge(pod(variables), &json!({ "spec": { "containers": containers } }));
    assert_eq!(refused.map_err(|status| status.code), Err(413));
}

#[test]
#[ignore = "slow"]
fn apply_counts_many_conflicts_and_lists_the_first() {
    let pods = resource("pods");
    let with =
        |value: &str| pod(many(|index| json!({ "name": format!("n{index}"), "value": value })));
    let stored = server_side::apply(pods, &writer("a"), None, &with("1"), false).expect("a pod");
    let refused = server_side::apply(pods, &writer("b"), Some(&stored), &with("2"), false);
    let status = refused.expect_err("conflicts");
    assert!(status.message.starts_with("Apply failed with 50000 conflicts"));
    assert_eq!(status.message.lines().count(), 1001);
}

#[test]
fn update_takes_fields_from_many_writers() {
    let entry = |index| {
        json!({
            "operation": "Update",
            "apiVersion": format!("v{index}"),
            "fieldsType": "FieldsV1",
            "fieldsV1": { "f:data": { "f:other": {} } },
        })
    };
    let data: Value = (0..MANY).map(|index| (format!("k{index}"), "")).collect();
    let mut object = json!({ "metadata": { "managedFields": many(entry) }, "data": data });
    managed::update(resource("configmaps"), &writer("a"), None, &mut object);
    assert_eq!(crate::items(&object["metadata"]["managedFields"]).count(), MANY);
}

#[test]
fn aliases_of_a_long_text_are_refused() {
    let text = |aliases| format!("a: &a {}\nb: [{}]", "x".repeat(1 << 19), "*a,".repeat(aliases));
    let parse = |text: String| yaml::parse(text.as_bytes(), &mut Vec::new());
    assert!(parse(text(2)).is_ok());
    let anchors = format!("{}{}{}", "&a [".repeat(100), "x".repeat(1 << 19), "]".repeat(100));
    for text in [text(5000), anchors] {
        assert!(parse(text).is_err_and(|why| why.contains("excessive aliasing")));
    }
}

#[test]
fn document_with_too_many_objects_is_refused() {
    let expected = Some("the document has more than 250000 objects".to_string());
    let text = format!("[{}{{}}]", "{},".repeat(OBJECTS_MAX));
    assert!(decode::parse(text.as_bytes(), &mut Vec::new()).is_err());
    assert_eq!(yaml::parse(text.as_bytes(), &mut Vec::new()).err(), expected);
    let schema = Schema::builtin();
    let ty = schema.find("core.v1.PodSpec").expect("a built-in type");
    let containers = [0x12, 0].repeat(OBJECTS_MAX + 1);
    assert_eq!(protobuf::decode(&schema, &ty, &containers).err(), expected);
}

#[test]
fn json_patch_cannot_nest_or_copy_without_end() {
    let apply = |operations: Vec<Value>| {
        patch::apply_operations(&mut json!({ "a": {} }), &operations.into()).is_some()
    };
    let add = |level| json!({ "op": "add", "path": "/a".repeat(level), "value": {} });
    let double = |step: u32| json!({ "op": "copy", "from": "/a", "path": "/a".repeat(1 + 2usize.pow(step)) });
    let wrap = [
        json!({ "op": "add", "path": "/b", "value": {} }),
        json!({ "op": "move", "from": "/a", "path": "/b/a" }),
        json!({ "op": "move", "from": "/b", "path": "/a" }),
    ];
    let wraps = |count: usize| wrap.iter().cycle().take(3 * count).cloned().collect();
    let widen = |step| json!({ "op": "copy", "from": "/a", "path": format!("/a/{step}") });
    assert!(apply((1..120).map(add).collect()) && !apply((1..1000).map(add).collect()));
    assert!(apply((0..6).map(double).collect()) && !apply((0..17).map(double).collect()));
    assert!(apply(wraps(100)) && !apply(wraps(3000)));
    assert!(apply((0..10).map(widen).collect()) && !apply((0..60).map(widen).collect()));
}
