//! Correct operators pass: with the defaults where that can be decided, and else with the line of the report.
//!
//! Each test replays a schedule that makes the runs differ, and then searches.

use std::time::Duration;

use anatomy::{OperatorTest, Remedy};
use example_operators::public_bugs::former_leader;
use example_operators::sound::{children, replicas, timers, values};
use example_operators::{deployments, shards};
use kube::Client;
use serde_json::{from_value, json};

use crate::{assert_passes, change_parent, create_parent, maps, pause};

const SCHEDULES: usize = 30;

fn with_parent(test: OperatorTest, operator: &'static str) -> OperatorTest {
    test.workload(move |client| create_parent(client, operator, json!({})))
}

/// Asserts that the run with these faults passes, and that its timeline has `part`.
fn assert_replays(test: &OperatorTest, schedule: &str, part: &str) {
    let timeline = test.try_replay(schedule).expect("a schedule").expect("the operator is correct");
    assert!(
        timeline.contains('←') && timeline.contains(part),
        "{part:?} is not in this timeline:\n{timeline}"
    );
}

async fn create_and_delete(client: Client, operator: &str) -> kube::Result<()> {
    create_parent(client.clone(), operator, json!({ "shards": "1" })).await?;
    pause(10).await;
    maps(client).delete("users", &Default::default()).await.map(drop)
}

#[test]
#[ignore = "slow"]
fn fight_with_the_garbage_collector_during_a_fault_is_no_storm() {
    let test =
        anatomy::operator(shards::run).workload(|client| create_and_delete(client, "shards"));
    assert_replays(
        &test,
        "delayed-watch@DELETED configmaps/default/users",
        "PATCH configmaps/default/users-0#300 ",
    );
}

#[test]
#[ignore = "slow"]
fn burst_of_children_is_no_storm() {
    let create = |client| create_parent(client, "shards", json!({ "shards": "300" }));
    let summary =
        anatomy::operator(shards::run).workload(create).schedules(0).run().expect("no violation");
    assert!(summary.requests.contains_key("PATCH configmaps/default/users-299"));
}

#[test]
#[ignore = "slow"]
fn times_versions_counters_orders_and_random_numbers_may_differ() {
    let test = with_parent(anatomy::operator(values::report), "report");
    assert_replays(
        &test,
        "server-error@PATCH configmaps/default/users-report",
        "users-report#2 → 201",
    );
    assert_passes(test, SCHEDULES);
}

#[test]
fn term_may_grow() {
    let test = anatomy::operator(values::term);
    assert_replays(
        &test,
        "kill@PATCH configmaps/default/fence",
        "PATCH configmaps/default/fence#2 → 200",
    );
    assert_passes(test, SCHEDULES);
}

#[test]
fn record_of_an_object_that_the_operator_never_sees_may_be_missing() {
    let test = || {
        anatomy::operator(values::records).workload(|client| create_and_delete(client, "records"))
    };
    assert_replays(&test(), "resource-outage@GET configmaps/default", "→ 500");
    assert_eq!(
        test().schedules(0).coverage().expect("no violation").varying,
        ["configmaps/default/users-removed"]
    );
    assert_passes(test(), SCHEDULES);
}

#[test]
fn conflict_leaves_no_finalizer_if_another_fault_interrupts_it() {
    let test =
        anatomy::operator(values::records).workload(|client| create_and_delete(client, "records"));
    for other in [
        "resource-outage@WATCH configmaps/default#2",
        "group-outage@WATCH configmaps/default#2",
        "apiserver-restart@MODIFIED configmaps/default/users",
        "kill@MODIFIED configmaps/default/users",
    ] {
        let schedule = format!("conflict@PATCH configmaps/default/users, {other}");
        assert_replays(&test, &schedule, "← conflict");
    }
}

#[test]
fn ports_in_the_order_of_arrival_pass_with_a_line() {
    let test = anatomy::operator(values::ports).workload(|client| async move {
        let maps = maps(client);
        for (name, operator) in [("ports", "none"), ("second", "ports"), ("first", "ports")] {
            let map = json!({ "metadata": { "name": name, "labels": { "operator": operator } } });
            maps.create(&Default::default(), &from_value(map).expect("a ConfigMap")).await?;
            pause(1).await;
        }
        Ok::<_, kube::Error>(())
    });
    // Whether the runs without faults have the other order is a matter of chance.
    let test = test.ignore("configmaps/default/ports:.data");
    assert_replays(
        &test,
        "server-error@PUT configmaps/default/ports",
        "PUT configmaps/default/ports#3 → 200",
    );
    assert_passes(test, SCHEDULES);
}

#[test]
fn outdated_spec_may_be_skipped() {
    let test = anatomy::operator(deployments::run).nodes(1).workload(|client| async move {
        create_parent(client.clone(), "deployments", json!({})).await?;
        for image in [".1", ".2"] {
            pause(10).await;
            change_parent(client.clone(), json!({ "image": image })).await?;
        }
        Ok::<_, kube::Error>(())
    });
    assert_replays(&test, "downtime@PATCH deployments/default/users-web", "users-web#2 → 200");
}

#[test]
fn heartbeat_is_no_violation() {
    let coverage =
        anatomy::operator(timers::heartbeat).schedules(0).coverage().expect("no violation");
    assert_eq!(coverage.varying, ["configmaps/default/pulse:.data.beats (periodic)"]);
    assert_passes(anatomy::operator(timers::heartbeat), SCHEDULES);
}

#[test]
fn expected_state_includes_a_requeue_after_900_s() {
    let test = with_parent(anatomy::operator(timers::settle), "settle").check_objects(
        "settled",
        |objects| {
            assert_eq!(
                objects.get("configmaps/default/users-state").expect("a state")["data"]["state"],
                "settled"
            );
        },
    );
    assert_passes(test, 10);
}

#[test]
#[ignore = "slow"]
fn retry_after_900_s_is_in_time_and_a_later_one_needs_the_line() {
    let test = |seconds| {
        with_parent(
            anatomy::operator(move |client| timers::patient(client, Duration::from_secs(seconds))),
            "patient",
        )
    };
    let schedule = "server-error@PATCH configmaps/default/users-child";
    assert_replays(&test(900), schedule, "users-child#2 → 201");
    let failure = test(1800).try_replay(schedule).expect("a schedule").expect_err("too late");
    assert!(
        failure.to_string().ends_with("  .timeout(std::time::Duration::from_secs(1860))\n"),
        "{failure}"
    );
    test(1800).timeout(Duration::from_secs(1860)).replay(schedule);
}

#[test]
fn surplus_child_after_a_lost_answer_may_be_deleted() {
    let test = with_parent(anatomy::operator(children::surplus), "surplus");
    assert_replays(
        &test,
        "lost-answer@POST configmaps/default/users-",
        "DELETE configmaps/default/users-",
    );
    assert_passes(test, SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn repeated_job_needs_the_line() {
    let test = || with_parent(anatomy::operator(children::migration), "migration").nodes(1);
    let failure = test().run().expect_err("a test cannot know that the Job may run twice");
    assert_eq!(failure.remedies(), [Remedy::SkipCheck("deletions".to_owned())], "{failure}");
    assert_passes(test().skip_check("deletions"), SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn replicas_may_agree_on_another_value() {
    let test = anatomy::operator(replicas::agree).replicas(2);
    assert_replays(&test, "server-error@POST configmaps/default/choice", "choice#2 → 201");
    assert_passes(test, SCHEDULES);
}

#[test]
fn replica_that_loses_one_shard_may_work_on_the_other() {
    let test = anatomy::operator(replicas::sharded).replicas(2);
    assert_replays(
        &test,
        "expired-lease@PUT leases/default/shard-a",
        "PUT leases/default/shard-a → 500",
    );
}

#[test]
fn paused_leader_may_repeat_a_write_before_it_ends() {
    let create = |client| create_parent(client, "former-leader", json!({ "shards": "1" }));
    let test = anatomy::operator(former_leader::fixed).replicas(2).workload(create);
    assert_replays(&test, "pause@POST leases/default/former-leader", " ended");
}
