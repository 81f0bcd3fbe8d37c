//! Tests of the rules for built-in kinds.

use serde_json::{Value, json};

use super::*;
use crate::decode::conform;

fn find(plural: &str) -> &'static Resource {
    Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
}

fn decode(resource: &Resource, mut object: Value) -> Value {
    conform(&resource.schema, &resource.ty, &mut object, &mut Vec::new()).unwrap();
    object
}

fn faults(plural: &str, object: Value) -> Vec<String> {
    let resource = find(plural);
    let errors = create(resource, &decode(resource, object));
    errors.into_iter().map(|error| format!("{}: {}", error.field, error.message)).collect()
}

#[test]
fn pod_errors_have_the_order_of_kubernetes() {
    let containers = json!([
        { "name": "A", "image": "" },
        {
            "name": "b",
            "image": "i",
            "ports": [{ "containerPort": 0 }],
            "volumeMounts": [{ "name": "no", "mountPath": "/x" }],
        },
        { "name": "b", "image": "i", "resources": { "requests": { "cpu": "2" }, "limits": { "cpu": "1" } } },
    ]);
    let spec = json!({ "restartPolicy": "Sometimes", "containers": containers });
    let found = faults("pods", json!({ "metadata": { "name": "a" }, "spec": spec }));
    let fields: Vec<&str> = found.iter().filter_map(|fault| fault.split(": ").next()).collect();
    assert_eq!(
        fields,
        [
            "spec.containers[0].name",
            "spec.containers[0].image",
            "spec.containers[1].ports[0].containerPort",
            "spec.containers[1].volumeMounts[0].name",
            "spec.containers[2].resources.requests",
            "spec.containers[2].name",
            "spec.restartPolicy",
        ],
        "{found:#?}"
    );
}

#[test]
fn valid_objects_have_no_errors() {
    let spec = json!({ "containers": [{ "name": "c", "image": "i" }] });
    let template = json!({ "metadata": { "labels": { "a": "b" } }, "spec": spec });
    let selector = json!({ "matchLabels": { "a": "b" } });
    let workload = json!({ "selector": selector, "template": template });
    for (plural, spec) in [
        ("pods", spec),
        ("deployments", workload.clone()),
        ("replicasets", workload.clone()),
        ("daemonsets", workload.clone()),
        ("statefulsets", workload),
        ("services", json!({ "ports": [{ "port": 80, "targetPort": "http" }] })),
    ] {
        let object = json!({ "metadata": { "name": "a" }, "spec": spec });
        assert_eq!(faults(plural, object), Vec::<String>::new(), "{plural}");
    }
}

#[test]
fn pods_of_a_stateful_set_can_mount_its_claims() {
    let mount = |name: &str| json!({ "name": name, "mountPath": format!("/{name}") });
    let container =
        json!({ "name": "c", "image": "i", "volumeMounts": [mount("data"), mount("no")] });
    let spec = json!({
        "selector": { "matchLabels": { "a": "b" } },
        "template": { "metadata": { "labels": { "a": "b" } }, "spec": { "containers": [container] } },
        "volumeClaimTemplates": [{
            "metadata": { "name": "data" },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": { "requests": { "storage": "1Gi" } },
            },
        }],
    });
    let found = faults("statefulsets", json!({ "metadata": { "name": "a" }, "spec": spec }));
    let expected = "spec.template.spec.containers[0].volumeMounts[1].name: Not found: \"no\"";
    assert_eq!(found, [expected]);
}

#[test]
fn template_has_to_match_the_selector() {
    let spec = json!({ "containers": [{ "name": "c", "image": "i" }] });
    let template = json!({ "metadata": { "labels": { "a": "c" } }, "spec": spec });
    let selector = json!({ "matchLabels": { "a": "b" } });
    let spec = json!({ "selector": selector, "template": template });
    assert_eq!(
        faults("deployments", json!({ "metadata": { "name": "d" }, "spec": spec })),
        ["spec.template.metadata.labels: Invalid value: {\"a\":\"c\"}: `selector` does not match \
          template `labels`"]
    );
}

#[test]
fn immutable_fields_cannot_change() {
    let cases = [
        ("secrets", json!({ "type": "Opaque" }), json!({ "type": "other" }), "type"),
        (
            "configmaps",
            json!({ "immutable": true, "data": { "a": "1" } }),
            json!({ "immutable": true, "data": { "a": "2" } }),
            "data",
        ),
        (
            "pods",
            json!({ "spec": { "containers": [{ "name": "c", "image": "i" }] } }),
            json!({ "spec": { "containers": [{ "name": "c", "image": "i", "tty": true }] } }),
            "spec",
        ),
    ];
    for (plural, old, new, field) in cases {
        let resource = find(plural);
        let (old, new) = (decode(resource, old), decode(resource, new));
        let errors = update(resource, &old, &new, Part::Main);
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert_eq!(errors[0].field, field);
        assert_eq!(update(resource, &old, &old, Part::Main), []);
    }
}

#[test]
fn image_of_a_pod_can_change() {
    let resource = find("pods");
    let pod = |image: &str| {
        decode(resource, json!({ "spec": { "containers": [{ "name": "c", "image": image }] } }))
    };
    assert_eq!(update(resource, &pod("a:1"), &pod("a:2"), Part::Main), []);
}

#[test]
fn stored_invalid_object_can_change_but_gets_no_new_fault() {
    let resource = find("deployments");
    let volumes = json!([{ "name": "a", "emptyDir": {} }, { "name": "b", "secret": {} }]);
    let spec = json!({ "containers": [{ "name": "c", "image": "i" }], "volumes": volumes });
    let template = json!({ "metadata": { "labels": { "a": "b" } }, "spec": spec });
    let spec = json!({ "selector": { "matchLabels": { "a": "b" } }, "template": template });
    let meta = json!({ "name": "d", "finalizers": ["a.b/c"] });
    let old = decode(resource, json!({ "metadata": meta, "spec": spec }));
    assert_eq!(create(resource, &old).len(), 1);
    let nameless = |name: &str| json!({ "name": name, "secret": { "defaultMode": 420 } });
    for (pointer, value, count) in [
        ("/metadata/finalizers", json!([]), 0),
        ("/spec/replicas", json!(3), 0),
        ("/spec/template/spec/volumes", json!([nameless("b")]), 0),
        ("/spec/template/spec/volumes", json!([nameless("a"), nameless("b")]), 1),
        ("/spec/replicas", json!(-1), 1),
    ] {
        let mut new = old.clone();
        *new.pointer_mut(pointer).expect(pointer) = value;
        assert_eq!(update(resource, &old, &new, Part::Main).len(), count, "{new}");
    }
}

#[test]
fn default_that_a_stored_object_lacks_is_no_change() {
    let resource = find("pods");
    let spec = json!({ "serviceAccountName": "a", "containers": [{ "name": "c", "image": "i" }] });
    let new = decode(resource, json!({ "spec": spec }));
    let mut old = new.clone();
    assert!(old["spec"].as_object_mut().expect("a spec").remove("serviceAccount").is_some());
    assert_eq!(update(resource, &old, &new, Part::Main), []);
}
