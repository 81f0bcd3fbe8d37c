//! The harness finds each public bug and passes the fixed operator.

use std::fmt::Debug;
use std::panic::AssertUnwindSafe;

use anatomy::OperatorTest;
use example_operators::databases::{Database, api};
use example_operators::public_bugs::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, CustomResourceExt};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::{
    assert_fails, assert_passes, change_parent, create_database, create_parent, maps, pause,
};

/// The number of schedules for a fixed operator.
const SCHEDULES: usize = 100;

async fn wait_for<K: Clone + DeserializeOwned + Debug>(
    objects: &Api<K>,
    name: &str,
) -> kube::Result<()> {
    while objects.get_opt(name).await?.is_none() {
        pause(1).await;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn endless_writes_are_found_without_faults() {
    let test = |test: OperatorTest| {
        test.workload(|client| create_parent(client, "endless-writes", json!({})))
    };
    assert_fails(
        test(anatomy::operator(endless_writes::faulty)),
        &[
            "writes more than 10 times a second",
            "no fault was injected",
            "configmaps/default/users-replicas changed",
        ],
    );
    assert_passes(test(anatomy::operator(endless_writes::fixed)), SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn second_paid_object_is_found() {
    let test =
        |test: OperatorTest| test.workload(|client| create_parent(client, "paid-twice", json!({})));
    assert_fails(
        test(anatomy::operator(paid_twice::faulty)),
        &["configmaps/kube-public/addon-* (2) should not exist"],
    );
    assert_passes(test(anatomy::operator(paid_twice::fixed)), SCHEDULES);
}

pub async fn enlarge_volume(client: Client) -> kube::Result<()> {
    create_database(client.clone(), 1).await?;
    wait_for(&api::<PersistentVolumeClaim>(&client), "data-users-0").await?;
    pause(5).await;
    let larger = Patch::Merge(json!({ "spec": { "storage": "20Gi" } }));
    api::<Database>(&client).patch("users", &PatchParams::default(), &larger).await.map(drop)
}

#[test]
#[ignore = "slow"]
fn claim_that_never_grows_is_found() {
    let test = |test: OperatorTest| test.crd(Database::crd()).nodes(1).workload(enlarge_volume);
    assert_fails(
        test(anatomy::operator(volume_growth::faulty)),
        &[
            r#"persistentvolumeclaims/default/data-users-0: .spec.resources.requests.storage is "10Gi", expected "20Gi""#,
            "killed after DELETE statefulsets/default/users",
        ],
    );
    assert_passes(test(anatomy::operator(volume_growth::fixed)), SCHEDULES);
}

pub async fn create_and_delete_user(client: Client) -> kube::Result<()> {
    create_parent(client.clone(), "ignored-error", json!({})).await?;
    wait_for(&Api::<ConfigMap>::namespaced(client.clone(), "kube-public"), "users-account").await?;
    maps(client).delete("users", &Default::default()).await.map(drop)
}

#[test]
#[ignore = "slow"]
fn account_of_a_deleted_user_is_found() {
    assert_fails(
        anatomy::operator(ignored_error::faulty).workload(create_and_delete_user),
        &["configmaps/kube-public/users-account should not exist"],
    );
    assert_passes(
        anatomy::operator(ignored_error::fixed).workload(create_and_delete_user),
        SCHEDULES,
    );
}

#[test]
#[ignore = "slow"]
fn copy_with_an_owner_in_another_namespace_is_deleted() {
    let test = |test: OperatorTest| {
        test.workload(|client| create_parent(client, "foreign-owner", json!({ "key": "secret" })))
            .check("the copy exists", |client| async move {
                let copies = Api::<ConfigMap>::namespaced(client, "kube-public");
                copies.get("users-copy").await.map(drop)
            })
    };
    let faulty = test(anatomy::operator(foreign_owner::faulty));
    assert_fails(faulty, &["the copy exists", "no fault was injected"]);
    assert_passes(test(anatomy::operator(foreign_owner::fixed)), SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn endless_wait_is_found_after_dropped_connections() {
    let test = |test: OperatorTest| {
        let data = || json!({ "shards": "2" });
        test.workload(move |client| create_parent(client, "endless-wait", data()))
            .faults(["dropped-connections"])
    };
    assert_fails(
        test(anatomy::operator(endless_wait::faulty)),
        &["drops the program's connections without a reset after PATCH", "users-1 is missing"],
    );
    assert_passes(test(anatomy::operator(endless_wait::fixed)), SCHEDULES);
}

/// Creates a cluster, deletes it, and creates another one with the same name.
async fn replace_cluster(client: Client) -> kube::Result<()> {
    let clusters = api::<Database>(&client);
    create_database(client.clone(), 1).await?;
    wait_for(&api::<StatefulSet>(&client), "users").await?;
    clusters.delete("users", &Default::default()).await?;
    while clusters.get_opt("users").await?.is_some() {
        pause(1).await;
    }
    create_database(client, 1).await
}

pub fn with_successor(test: OperatorTest) -> OperatorTest {
    test.crd(Database::crd()).workload(replace_cluster)
}

#[test]
#[ignore = "slow"]
fn deleted_set_of_a_successor_is_found() {
    assert_fails(
        with_successor(anatomy::operator(successor::faulty)),
        &[
            "the operator deletes an object whose owner still exists",
            "statefulsets/default/users: deletions: 1, expected: 0",
            "the apiserver's cache stops after the user's DELETE databases/default/users",
        ],
    );
    assert_passes(with_successor(anatomy::operator(successor::fixed)), SCHEDULES);
}

/// Creates a parent, and changes it after every fault of the leader can have begun.
pub async fn change_shards(client: Client) -> kube::Result<()> {
    create_parent(client.clone(), "former-leader", json!({ "shards": "1" })).await?;
    pause(40).await;
    change_parent(client, json!({ "shards": "2" })).await
}

#[test]
#[ignore = "slow"]
fn writes_of_a_former_leader_are_found() {
    assert_fails(
        anatomy::operator(former_leader::faulty).replicas(2).workload(change_shards),
        &["a replica writes after losing its lease", "another replica takes over leases/default"],
    );
    assert_passes(
        anatomy::operator(former_leader::fixed).replicas(2).workload(change_shards),
        SCHEDULES,
    );
}

#[test]
#[ignore = "slow"]
fn schedule_of_a_failure_replays_it() {
    let test = || {
        anatomy::operator(paid_twice::faulty)
            .workload(|client| create_parent(client, "paid-twice", json!({})))
    };
    let failure = test().faults(["lost-answer"]).run().expect_err("the operator is faulty");
    assert_eq!(failure.faults(), ["lost-answer"]);
    assert!(failure.details().iter().any(|line| line.contains("should not exist")), "{failure}");
    let replayed =
        std::panic::catch_unwind(AssertUnwindSafe(|| test().replay(&failure.schedule())));
    let message = replayed.expect_err("the same faults").downcast::<String>().expect("a report");
    assert!(message.starts_with(failure.title()), "{message}");
}

#[test]
#[ignore = "slow"]
fn each_fault_alone_finds_a_bug() {
    let paid = || {
        anatomy::operator(paid_twice::faulty)
            .workload(|client| create_parent(client, "paid-twice", json!({})))
    };
    let leader = |test: OperatorTest| test.replicas(2).workload(change_shards);
    for (fault, test) in [
        ("kill", paid()),
        ("lost-answer", paid()),
        ("apiserver-restart", paid()),
        ("second-replica", paid()),
        ("server-error", anatomy::operator(ignored_error::faulty).workload(create_and_delete_user)),
        ("stale-cache", with_successor(anatomy::operator(successor::faulty))),
        ("pause", leader(anatomy::operator(former_leader::faulty))),
        ("expired-lease", leader(anatomy::operator(former_leader::faulty))),
        ("slow-clock", leader(anatomy::operator(former_leader::compares_clocks))),
    ] {
        assert_fails(test.faults([fault]), &[&format!("{fault}@")]);
    }
}
