//! The outages in which masters and nodes lose contact. The timeline of each is a snapshot.

use harness_scenario::Outcome;

use crate::etcd_scenarios::{render, run};

fn has(outcome: &Outcome, kind: &str) -> bool {
    outcome.timeline.iter().any(|entry| entry.kind == kind)
}

#[test]
#[ignore = "slow"]
fn kubelets_on_dead_connections_are_lost_until_tcp_gives_up() {
    let outcome = run("turnitin-2018", &[], None);
    insta::assert_snapshot!(render(&outcome));
    // These kubelets close their connections after two failed heartbeats.
    assert!(!has(&run("turnitin-2018", &["kubernetes=1.10"], None), "node.lost"));
}

#[test]
#[ignore = "slow"]
fn node_controller_of_1_2_evicts_all_pods_while_no_node_reports() {
    let outcome = run("gce-2016", &[], None);
    insta::assert_snapshot!(render(&outcome));
    let later = run("gce-2016", &["kubernetes=1.5"], None);
    assert!(has(&later, "node.lost") && !has(&later, "node.evicted"));
}
