//! Tests of what the server changes in written objects.

use serde_json::{Value, json};

use super::*;

const NOW: &str = "2031-05-04T03:02:01Z";

fn find(plural: &str) -> &'static Resource {
    Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
}

fn decode(resource: &Resource, mut object: Value) -> Value {
    crate::decode::conform(&resource.schema, &resource.ty, &mut object, &mut Vec::new()).unwrap();
    object
}

fn service(spec: Value) -> Value {
    let resource = find("services");
    let mut service = decode(resource, json!({ "metadata": { "name": "s" }, "spec": spec }));
    create(resource, &mut service, NOW);
    service
}

#[test]
fn new_object_loses_its_status_and_starts_with_generation_1() {
    let resource = find("deployments");
    let object = json!({ "metadata": { "generation": 7 }, "status": { "replicas": 3 } });
    let mut object = decode(resource, object);
    create(resource, &mut object, NOW);
    assert_eq!(object["metadata"]["generation"], 1);
    assert_eq!(object["status"], json!({}));
}

#[test]
fn generation_counts_changes_of_the_spec_only() {
    let resource = find("replicasets");
    let mut old = decode(resource, json!({ "spec": { "replicas": 1 } }));
    create(resource, &mut old, NOW);
    for (part, change, generation) in [
        (Part::Main, json!({ "metadata": { "labels": { "a": "b" } } }), 1),
        (Part::Main, json!({ "status": { "replicas": 9 } }), 1),
        (Part::Status, json!({ "status": { "replicas": 9 } }), 1),
        (Part::Status, json!({ "spec": { "replicas": 9 } }), 1),
        (Part::Main, json!({ "spec": { "replicas": 9 } }), 2),
    ] {
        let mut new = old.clone();
        crate::patch::merge(&mut new, &change);
        update(resource, &old, &mut new, part);
        assert_eq!(new["metadata"]["generation"], generation, "{part:?} {change}");
    }
}

#[test]
fn status_and_spec_are_written_through_their_own_paths() {
    let resource = find("replicasets");
    let old = decode(resource, json!({ "spec": { "replicas": 1 }, "status": { "replicas": 1 } }));
    let sent = decode(resource, json!({ "spec": { "replicas": 2 }, "status": { "replicas": 2 } }));
    for (part, spec, status) in [(Part::Main, 2, 1), (Part::Status, 1, 2)] {
        let mut new = sent.clone();
        update(resource, &old, &mut new, part);
        assert_eq!(
            (&new["spec"]["replicas"], &new["status"]["replicas"]),
            (&json!(spec), &json!(status))
        );
    }
}

#[test]
fn service_keeps_its_address_and_drops_node_ports_that_it_no_longer_needs() {
    let resource = find("services");
    let ports = json!([{ "port": 80, "nodePort": 30_001 }]);
    let mut old = service(json!({ "type": "NodePort", "ports": ports }));
    old["spec"]["clusterIP"] = "10.96.0.7".into();
    old["spec"]["clusterIPs"] = json!(["10.96.0.7"]);
    let mut new = old.clone();
    new["spec"]["type"] = "ClusterIP".into();
    update(resource, &old, &mut new, Part::Main);
    assert_eq!(new["spec"]["clusterIPs"], json!(["10.96.0.7"]));
    assert_eq!(new["spec"]["ports"][0].get("nodePort"), None);
    assert_eq!(new["spec"].get("externalTrafficPolicy"), None);
}

#[test]
fn service_without_a_selector_and_an_address_has_both_families() {
    let headless = service(json!({ "clusterIP": "None", "ports": [{ "port": 5 }] }));
    assert_eq!(headless["spec"]["ipFamilies"], json!(["IPv4", "IPv6"]));
    let external = service(json!({ "type": "ExternalName", "externalName": "a.example" }));
    assert_eq!(external["spec"].get("ipFamilies"), None);
}

#[test]
fn job_selects_its_pods_by_its_uid() {
    let resource = find("jobs");
    let meta = json!({ "name": "j", "uid": "u" });
    let mut job = decode(resource, json!({ "metadata": meta, "spec": { "template": {} } }));
    create(resource, &mut job, NOW);
    let selected = json!({ "batch.kubernetes.io/controller-uid": "u" });
    assert_eq!(job["spec"]["selector"]["matchLabels"], selected);
    assert_eq!(job["spec"]["template"]["metadata"]["labels"]["job-name"], "j");
    assert_eq!(job["metadata"]["labels"], job["spec"]["template"]["metadata"]["labels"]);
}

#[test]
fn service_quality_depends_on_requests_and_limits() {
    let resource = find("pods");
    for (resources, class) in [
        (json!({}), "BestEffort"),
        (json!({ "requests": { "cpu": "1" } }), "Burstable"),
        (json!({ "limits": { "cpu": "1" } }), "Burstable"),
        (json!({ "limits": { "cpu": "1", "memory": "1Gi" } }), "Guaranteed"),
    ] {
        let containers = json!([{ "name": "c", "image": "i", "resources": resources }]);
        let mut pod = decode(resource, json!({ "spec": { "containers": containers } }));
        create(resource, &mut pod, NOW);
        assert_eq!(pod["status"]["qosClass"], class, "{resources}");
    }
}
