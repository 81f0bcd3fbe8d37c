//! Scenarios without `[versions]`: the bank runs on Kubernetes 1.35.

use harness_scenario::outcome::Severity;
use harness_scenario::{Outcome, Scenario};

use crate::short_incident::run;

/// Runs a bank from 14:00 until `end`. Each step has a time, an action and its further keys.
fn run_steps(end: &str, steps: &[(&str, &str, &str)]) -> Outcome {
    let mut text = format!(
        "include = 'bank'
         title = 'A test'
         time-zero = 2024-05-14T14:00:00Z
         cluster = {{ zones = ['a', 'b', 'c'], namespace = 'default', etcd-members = 3, apiservers = 1 }}
         act = [{{ name = 'day', starts = 2024-05-14T14:00:00Z, ends = 2024-05-14T{end}:00Z }}]
        "
    );
    for (at, action, keys) in steps {
        let keys = keys.replace(", ", "\n");
        text += &format!(
            "[[step]]\nact = 'day'\nat = '{at}'\nactor = 'a'\naction = '{action}'\n{keys}\n"
        );
    }
    let scenario = Scenario::parse("test", "test.toml", &text);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(scenario.version(&scenario.defaults(), "kubernetes"), "1.35");
    run(scenario, &[], 0)
}

/// Returns the times of a kind of event, in seconds from 14:00.
fn times(outcome: &Outcome, kind: &str) -> Vec<f64> {
    let entries = outcome.timeline.iter().filter(|entry| entry.kind == kind && entry.at >= 0.0);
    entries.map(|entry| entry.at).collect()
}

#[test]
#[ignore = "slow"]
fn controllers_delete_no_pod_while_all_nodes_are_cut_off() {
    let cut = "from = 'all nodes', to = 'load-balancer', duration = '7m'";
    let outcome = run_steps("14:09", &[("14:00", "partition", cut)]);
    let counts =
        ["node.lost", "node.evicted", "node.ready"].map(|kind| times(&outcome, kind).len());
    assert_eq!(counts, [6, 0, 6]);
    // A deleted pod would stop when its node returns.
    let stopped: Vec<_> = outcome.state_changes.iter().filter(|change| change.at >= 0.0).collect();
    assert!(stopped.iter().all(|change| !change.machine.starts_with("node-")), "{stopped:?}");
    // The pods of a lost node are not ready. The proxies learn this when the partition ends, a few
    // seconds before the kubelets correct it.
    assert_eq!(outcome.severity, Severity::Degraded);
}

#[test]
#[ignore = "slow"]
fn apiserver_leaves_an_etcd_member_without_power_within_a_minute() {
    // Only the member that the apiserver uses has an effect.
    let mut outcomes =
        (1..=3).map(|n| run_steps("14:02", &[("14:00", "power-off", &format!("on = 'etcd-{n}'"))]));
    let outcome = outcomes.find(|outcome| !times(outcome, "leader.lost").is_empty());
    let outcome = outcome.expect("the leaders cannot renew their leases");
    assert!(times(&outcome, "leader.lost").iter().all(|at| *at <= 10.0));
    let acquired = times(&outcome, "leader.acquired");
    assert!(!acquired.is_empty() && acquired.iter().all(|at| *at < 60.0), "{acquired:?}");
}

#[test]
#[ignore = "slow"]
fn step_after_the_end_of_an_outage_is_no_candidate() {
    let scale = "service = 'ledger', replicas = 12";
    let outcome = run_steps(
        "14:03",
        &[("14:00", "restart-mesh", "within = '10s'"), ("14:02", "scale", scale)],
    );
    assert_eq!(times(&outcome, "mesh.restarted").len(), 1);
    assert_eq!(outcome.candidates().map(|step| step.index).collect::<Vec<_>>(), [0]);
}

#[test]
#[ignore = "slow"]
fn every_action_on_a_cluster_without_power_fails_after_ten_minutes() {
    let actions = [
        ("deploy", "service = 'ledger', version = 'v2'"),
        ("rollback", "service = 'ledger'"),
        ("scale", "service = 'ledger', replicas = 3"),
        ("restart-mesh", "within = '1m'"),
        ("restart-apiservers", ""),
        ("delete-empty-services", ""),
        ("etcd-upgrade", "version = '3.4'"),
        ("etcd-grow", "members = 5"),
        ("etcd-rolling-restart", ""),
    ];
    let mut steps = vec![("14:00", "power-off", "on = 'all'")];
    steps.extend(actions.map(|(action, keys)| ("14:00:10", action, keys)));
    let outcome = run_steps("14:12", &steps);
    assert_eq!(outcome.steps.len(), steps.len());
    for step in &outcome.steps[1..] {
        let lasted = step.ended.unwrap_or(f64::MAX) - step.due;
        assert!(step.error.is_some() && (600.0..700.0).contains(&lasted), "{step:?}");
    }
}

#[test]
#[ignore = "slow"]
fn operator_sees_no_symptom_until_the_load_balancer_loses_the_apiservers() {
    let outcome = run_steps(
        "14:01",
        &[
            ("14:00", "report", "symptom = 'mesh-stale'"),
            ("14:00", "report", "symptom = 'apiservers-silent'"),
            ("14:00:10", "partition", "from = 'load-balancer', to = 'all masters'"),
            ("14:00:20", "report", "symptom = 'apiservers-silent'"),
        ],
    );
    let taken: Vec<bool> = outcome.steps.iter().map(|step| step.taken).collect();
    assert_eq!(taken, [false, false, true, true], "{:?}", outcome.steps);
}

#[test]
#[ignore = "slow"]
fn steps_that_look_harmless_are_candidates_because_one_run_cannot_tell() {
    let outcome = run_steps(
        "14:04",
        &[
            ("14:00", "kill", "on = 'master-1'"),
            ("14:00", "pause", "on = 'node-1', duration = '5s'"),
            ("14:00", "deploy", "service = 'reports', version = 'v1', replicas = 1"),
            ("14:00:30", "power-off", "on = 'all members'"),
            ("14:01", "power-on", "on = 'all members'"),
            ("14:02", "power-off", "on = 'all nodes'"),
        ],
    );
    assert!(!times(&outcome, "leader.lost").is_empty(), "the first faults had an effect");
    assert_eq!(outcome.candidates().map(|step| step.index).collect::<Vec<_>>(), [0, 1, 2, 3, 4, 5]);
    assert_eq!(outcome.causal_chain.last().map(|entry| entry.kind.as_str()), Some("node.lost"));
}
