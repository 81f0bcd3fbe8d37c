//! Tests of the operators under faults.

mod accepted;
mod accidents;
mod availability;
mod bare_cluster;
mod cases;
mod changes;
mod credentials;
mod deployments;
mod doubts;
mod finalizers;
mod findings;
mod first_run;
mod forks;
mod pages;
mod public_bugs;
mod public_reports;
mod repeatability;
mod reports;
mod shards;
mod snapshots;
mod sound;
mod verdicts;

use std::time::Duration;

use anatomy::{Failure, OperatorTest};
use example_operators::databases::{Database, DatabaseSpec, api};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, CustomResourceExt};
use serde_json::{Value, from_value, json};

/// Returns the ConfigMaps of the default namespace.
fn maps(client: Client) -> Api<ConfigMap> {
    Api::default_namespaced(client)
}

/// Creates the ConfigMap `users` for an operator.
async fn create_parent(client: Client, operator: &str, data: Value) -> kube::Result<()> {
    let labels = json!({ "operator": operator });
    let parent = json!({ "metadata": { "name": "users", "labels": labels }, "data": data });
    let parent = from_value(parent).expect("a ConfigMap");
    maps(client).create(&Default::default(), &parent).await.map(drop)
}

/// Changes entries of the ConfigMap `users`.
async fn change_parent(client: Client, data: Value) -> kube::Result<()> {
    let patch = Patch::Merge(json!({ "data": data }));
    maps(client).patch("users", &PatchParams::default(), &patch).await.map(drop)
}

/// Creates the database `users`.
async fn create_database(client: Client, replicas: usize) -> kube::Result<()> {
    let database = Database::new("users", DatabaseSpec { replicas, storage: "10Gi".to_owned() });
    api(&client).create(&Default::default(), &database).await.map(drop)
}

/// Installs the resource of databases, and lets the workload create one.
fn with_database(test: OperatorTest) -> OperatorTest {
    test.crd(Database::crd()).workload(|client| create_database(client, 1))
}

async fn pause(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// Asserts that a correct operator passes `schedules` runs, or as many as `ANATOMY_SCHEDULES` says.
fn assert_passes(test: OperatorTest, schedules: usize) {
    match std::env::var_os("ANATOMY_SCHEDULES") {
        Some(_) => test.test(),
        None => test.schedules(schedules).test(),
    }
}

/// Asserts that the report of a failure contains all `parts`.
fn assert_fails(test: OperatorTest, parts: &[&str]) -> Failure {
    let failure = test.schedules(500).run().expect_err("the operator is faulty");
    let report = failure.to_string();
    println!("{report}");
    for part in parts {
        assert!(report.contains(part), "{part:?} is not in this report:\n{report}");
    }
    failure
}
