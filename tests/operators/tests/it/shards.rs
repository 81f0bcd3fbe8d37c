//! Tests of the operator that creates ConfigMaps for a parent.

use anatomy::OperatorTest;
use example_operators::shards;
use serde_json::json;

use crate::{create_parent, maps};

fn with_three_shards(test: OperatorTest) -> OperatorTest {
    test.workload(|client| create_parent(client, "shards", json!({ "shards": "3" }))).check(
        "every shard exists",
        |client| async move {
            for number in 0..3 {
                maps(client.clone()).get(&format!("users-{number}")).await?;
            }
            Ok::<(), kube::Error>(())
        },
    )
}

#[test]
#[ignore = "slow"]
fn shards_exist_despite_every_fault() {
    with_three_shards(anatomy::operator(shards::run)).test();
}

#[test]
fn operator_that_is_ready_too_early_loses_shards_when_killed() {
    let result = with_three_shards(anatomy::operator(shards::run_faulty)).run();
    let report = result.expect_err("the operator is faulty").to_string();
    println!("{report}");
    assert!(report.contains("killed after PATCH configmaps/default/users\n"), "{report}");
    assert!(report.contains("configmaps/default/users-0 is missing"), "{report}");
}

#[test]
#[should_panic(expected = "configmaps/default/users-0 is missing")]
fn replay_repeats_the_failure() {
    let test = with_three_shards(anatomy::operator(shards::run_faulty));
    test.replay("kill@PATCH configmaps/default/users");
}
