//! Tests of the operator that runs pods.

use example_operators::deployments;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use serde_json::json;

use crate::create_parent;

#[test]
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
