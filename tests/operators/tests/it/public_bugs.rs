//! The harness finds each public bug and passes the fixed operator.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use anatomy::OperatorTest;
use example_operators::public_bugs::*;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tokio::time::sleep;

use crate::{create_parent, maps};

/// Returns the number of schedules for a fixed operator. `ANATOMY_SCHEDULES` can raise it.
fn schedules() -> usize {
    let given = std::env::var("ANATOMY_SCHEDULES").map(|text| text.parse().expect("a number"));
    given.unwrap_or(0).max(100)
}

/// Asserts that the report of a failure contains all `parts`.
#[expect(clippy::disallowed_methods, reason = "measures the search, not a run")]
fn assert_fails(test: OperatorTest, parts: &[&str]) {
    let start = std::time::Instant::now();
    let report = test.try_test().expect_err("the operator is faulty");
    println!("found after {:.1} s\n{report}", start.elapsed().as_secs_f64());
    for part in parts {
        assert!(report.contains(part), "{part:?} is not in this report:\n{report}");
    }
}

async fn wait_for(maps: &Api<ConfigMap>, name: &str) -> kube::Result<()> {
    while maps.get_opt(name).await?.is_none() {
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

#[test]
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
    test(anatomy::operator(endless_writes::fixed)).schedules(schedules()).test();
}

#[test]
fn second_paid_object_is_found() {
    let test =
        |test: OperatorTest| test.workload(|client| create_parent(client, "paid-twice", json!({})));
    assert_fails(
        test(anatomy::operator(paid_twice::faulty)),
        &["configmaps/kube-public/addon-* (2) should not exist"],
    );
    test(anatomy::operator(paid_twice::fixed)).schedules(schedules()).test();
}

async fn enlarge_volume(client: Client) -> kube::Result<()> {
    create_parent(client.clone(), "volume-growth", json!({ "size": "10Gi" })).await?;
    let maps = maps(client);
    wait_for(&maps, "users-claim").await?;
    let larger = Patch::Merge(json!({ "data": { "size": "20Gi" } }));
    maps.patch("users", &PatchParams::default(), &larger).await.map(drop)
}

#[test]
fn claim_that_never_grows_is_found() {
    assert_fails(
        anatomy::operator(volume_growth::faulty).workload(enlarge_volume),
        &[r#"users-claim: .data.size is "10Gi", expected "20Gi""#],
    );
    anatomy::operator(volume_growth::fixed).workload(enlarge_volume).schedules(schedules()).test();
}

async fn create_and_delete_user(client: Client) -> kube::Result<()> {
    create_parent(client.clone(), "ignored-error", json!({})).await?;
    wait_for(&Api::namespaced(client.clone(), "kube-public"), "users-account").await?;
    maps(client).delete("users", &Default::default()).await.map(drop)
}

#[test]
fn account_of_a_deleted_user_is_found() {
    assert_fails(
        anatomy::operator(ignored_error::faulty).workload(create_and_delete_user),
        &["configmaps/kube-public/users-account should not exist"],
    );
    let fixed = anatomy::operator(ignored_error::fixed).workload(create_and_delete_user);
    fixed.schedules(schedules()).test();
}

#[test]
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
    test(anatomy::operator(foreign_owner::fixed)).schedules(schedules()).test();
}

#[test]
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
    test(anatomy::operator(endless_wait::fixed)).schedules(schedules()).test();
}

/// Creates a cluster, deletes it, and creates another one with the same name.
async fn replace_cluster(client: Client) -> kube::Result<()> {
    let maps = maps(client.clone());
    create_parent(client.clone(), "successor", json!({})).await?;
    wait_for(&maps, "users-set").await?;
    maps.delete("users", &Default::default()).await?;
    while maps.get_opt("users").await?.is_some() {
        sleep(Duration::from_secs(1)).await;
    }
    create_parent(client, "successor", json!({})).await
}

#[test]
fn deleted_set_of_a_successor_is_found() {
    assert_fails(
        anatomy::operator(successor::faulty).workload(replace_cluster),
        &[
            "the program deletes an object whose owner exists",
            "configmaps/default/users-set: deletions: 1, expected: 0",
            "the apiserver's cache stops at MODIFIED configmaps/default/users",
        ],
    );
    anatomy::operator(successor::fixed).workload(replace_cluster).schedules(schedules()).test();
}

/// Creates a parent, and changes it after every fault of the leader can have begun.
async fn change_shards(client: Client) -> kube::Result<()> {
    create_parent(client.clone(), "former-leader", json!({ "shards": "1" })).await?;
    sleep(Duration::from_secs(40)).await;
    let more = Patch::Merge(json!({ "data": { "shards": "2" } }));
    maps(client).patch("users", &PatchParams::default(), &more).await.map(drop)
}

#[test]
fn writes_of_a_former_leader_are_found() {
    assert_fails(
        anatomy::operator(former_leader::faulty).replicas(2).workload(change_shards),
        &["a former holder of a lease writes", "another replica takes over leases/default"],
    );
    anatomy::operator(former_leader::fixed)
        .replicas(2)
        .workload(change_shards)
        .schedules(schedules())
        .test();
}

#[test]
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
        ("stale-cache", anatomy::operator(successor::faulty).workload(replace_cluster)),
        ("pause", leader(anatomy::operator(former_leader::faulty))),
        ("expired-lease", leader(anatomy::operator(former_leader::faulty))),
        ("slow-clock", leader(anatomy::operator(former_leader::compares_clocks))),
    ] {
        assert_fails(test.faults([fault]), &[&format!("{fault}@")]);
    }
}
