//! The real kube-controller-manager in place of the controllers of the cluster.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anatomy::{Manifests, Objects, OperatorTest};
use serde_json::{Value, json};

use crate::programs::{FOLDER, manifests};

const COMMAND: &str = r#"exec kube-controller-manager --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false \
    --controllers deployment,replicaset,statefulset,garbagecollector,serviceaccount,nodelifecycle"#;

/// A user creates a Deployment and a StatefulSet, and changes their images.
fn workloads(test: OperatorTest) -> OperatorTest {
    let text = std::fs::read_to_string(format!("{FOLDER}/manifests/workloads.yaml")).unwrap();
    let changed = Manifests::parse("changed", text.replace(":1\"", ":2\"").as_bytes()).unwrap();
    test.nodes(2).timeout(Duration::from_mins(2)).apply(manifests("workloads")).apply(changed)
}

/// Returns the end state without times, hashes and random names.
fn outline(objects: &Objects) -> Value {
    let describe = |resource: &str, fields: &[&str]| {
        let collection = format!("{resource}/default");
        let describe =
            |object: &Value| json!(Vec::from_iter(fields.iter().map(|it| object.pointer(it))));
        let mut all: Vec<_> = objects.list(&collection).map(describe).collect();
        all.sort_by_key(Value::to_string);
        all
    };
    let counts = [
        "/spec/template/spec/containers/0/image",
        "/status/observedGeneration",
        "/status/replicas",
        "/status/updatedReplicas",
        "/status/readyReplicas",
        "/status/availableReplicas",
        "/metadata/annotations/deployment.kubernetes.io~1revision",
    ];
    let pod = [
        "/spec/hostname",
        "/spec/containers/0/image",
        "/status/phase",
        "/metadata/ownerReferences/0/kind",
    ];
    json!({
        "deployments": describe("deployments", &counts),
        "replicasets": describe("replicasets", &counts),
        "statefulsets": describe("statefulsets", &counts),
        "controllerrevisions": describe("controllerrevisions", &["/revision"]),
        "pods": describe("pods", &pod),
    })
}

#[test]
#[ignore = "slow"]
fn real_controllers_under_faults_reach_the_end_state_of_ours() {
    if !test_support::requires("kube-controller-manager") || !crate::can_run() {
        return;
    }
    let ours = Arc::new(OnceLock::new());
    let kept = ours.clone();
    workloads(anatomy::operator_with(|_| std::future::pending::<()>()))
        .check_objects("outline", move |objects| _ = kept.set(outline(objects)))
        .skip_check("requests")
        .replay("");
    let ours = ours.get().expect("the check has run").clone();
    assert_eq!(ours["pods"].as_array().map(Vec::len), Some(4), "{ours:#}");

    let count_kinds = |faults: &[&'static str], schedules| {
        let ours = ours.clone();
        let coverage = workloads(anatomy::executable(["sh", "-c", COMMAND]))
            .without_controllers()
            .check_objects("as our controllers", move |objects| match outline(objects) {
                real if real == ours => Ok(()),
                real => Err(format!("real: {real}\nours: {ours}")),
            })
            .faults(faults.iter().copied())
            .schedules(schedules)
            .coverage()
            .unwrap();
        coverage.faults.len()
    };
    // A search begins with one kind of fault at many requests, which would take all of a small budget.
    for faults in [&["kill"][..], &["lost-answer", "conflict"], &["server-error", "expired-watch"]]
    {
        assert!(count_kinds(faults, 3) >= 1, "{faults:?}");
    }
}
