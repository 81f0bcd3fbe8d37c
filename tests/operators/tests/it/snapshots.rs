//! Tests of the operator that chooses random names.

use anatomy::OperatorTest;
use example_operators::snapshots;
use serde_json::json;

use crate::create_parent;

fn test() -> OperatorTest {
    let workload = |client| create_parent(client, "snapshots", json!({ "color": "blue" }));
    anatomy::operator(snapshots::run).workload(workload).schedules(30)
}

#[test]
fn another_random_name_after_a_fault_is_accepted() {
    let summary = test().faults(["server-error", "kill"]).run().expect("one copy exists");
    assert_eq!(summary.random, ["configmaps/default/users-*"]);
    assert!(summary.requests["PATCH configmaps/default/users"]);
    assert!(
        summary.requests.values().any(|reached| !reached),
        "only runs with faults use new names"
    );
}

#[test]
fn second_object_with_a_random_name_is_found() {
    let report =
        test().faults(["second-replica"]).run().expect_err("both replicas copy").to_string();
    assert!(report.contains("configmaps/default/users-* (2) should not exist"), "{report}");
}
