//! Tests of the operator that runs pods.

use example_operators::deployments;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use serde_json::json;

use crate::create_parent;

#[test]
#[ignore = "slow"]
fn pods_run_despite_faults() {
    let test = anatomy::operator(deployments::run)
        .nodes(2)
        .workload(|client| create_parent(client, "deployments", json!({ "replicas": "3" })))
        .check("three pods run", |client| async move {
            let pods = Api::<Pod>::default_namespaced(client).list(&Default::default()).await?;
            let phases: Vec<_> =
                pods.iter().filter_map(|pod| pod.status.as_ref()?.phase.as_ref()).collect();
            assert_eq!(phases, ["Running"; 3]);
            Ok::<(), kube::Error>(())
        });
    crate::assert_passes(test, 60);
}

fn test() -> anatomy::OperatorTest {
    anatomy::operator(deployments::run)
        .workload(|client| create_parent(client, "deployments", json!({})))
}

#[test]
#[ignore = "slow"]
fn faults_of_pods_and_nodes_reach_the_pod() {
    for (fault, sign) in [
        ("evicted-pod", r#""reason":"EvictionByEvictionAPI""#),
        ("crashed-pod", r#""restartCount":1"#),
        ("lost-node", r#""status":"Unknown""#),
    ] {
        let schedule = format!("{fault}@PATCH deployments/default/users-web");
        test().nodes(2).replay(&schedule);
        let watchful = test().nodes(2).always("no sign", move |objects| {
            let mut all = objects.list("pods").chain(objects.list("nodes"));
            assert!(all.all(|object| !object["status"].to_string().contains(sign)));
        });
        let failure = watchful.try_replay(&schedule).expect("a schedule").expect_err(fault);
        assert_eq!((failure.check(), failure.faults()), ("no sign", vec![fault]));
    }
}

#[test]
#[ignore = "slow"]
fn containers_fail_by_the_rule_of_the_test() {
    let test = test().nodes(1).containers("image=web:* exit=3 times=1").check_objects(
        "it failed once",
        |objects| {
            let pod = objects.list("pods").next().expect("a pod");
            assert_eq!(
                pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["exitCode"],
                3
            );
        },
    );
    test.replay("");
}
