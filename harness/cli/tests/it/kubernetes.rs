//! The real programs of Kubernetes, and the holders of leases. `.ci/kubernetes` has the long cases.

use std::os::unix::fs::PermissionsExt;

use super::program::assert_rejected;
use super::real_programs::{can_run, file, run, texts};
use super::small::Folder;
use super::test_command::shell;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples");
const CLUSTER: &str = r#"
cluster = { zones = ["a"], namespace = "default", etcd-members = 1, apiservers = 2 }
number = [{ name = "workers", default = 1, min = 1, max = 2 }]
workload = { patience = "2s", journey = [{ name = "reads", entry = "api-list", rate = 0.2, objective = 0.1 }] }
manifests = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"
"#;

/// Returns a folder whose programs only print this release.
fn release(folder: &Folder, version: &str) -> String {
    let path = folder.path(version);
    std::fs::create_dir(&path).expect("a folder");
    for name in ["kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
        let program = format!("{path}/{name}");
        std::fs::write(&program, format!("#!/bin/sh\necho Kubernetes v{version}\n"))
            .expect("a file");
        std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755)).expect("a file");
    }
    path
}

#[test]
#[ignore = "slow"]
fn real_job_controller_with_a_late_watch_runs_a_third_pod() {
    if !can_run() || !test_support::requires("kube-controller-manager") {
        return;
    }
    let line =
        format!("anatomy test --config {EXAMPLES}/kubernetes/job-of-two.toml --timeout 1m --json");
    let ended = shell(&format!("{line} --replay 'delayed-watch@MODIFIED jobs/default/twice#3'"));
    ended.assert(1, &["the Job has at most two pods", "--controllers=job;"]);
    let confirm = &ended.json()["failure"]["confirm_command"];
    assert!(confirm.as_str().is_some_and(|it| it.contains("kubernetes=/")), "{confirm}");
}

#[test]
fn missing_or_old_programs_and_keys_of_our_apiserver_are_refused() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("real-plane-refusals");
    let [new, old, part] = ["1.34.3", "1.32.0", "1.33.0"].map(|it| release(&folder, it));
    std::fs::remove_file(format!("{part}/kube-scheduler")).expect("a file");
    let change = ["at = '+1s', action = 'configure-control-plane', set = { fairness = true }"];
    for (programs, more, steps, why) in [
        (&old, "", &[][..], "is from Kubernetes 1.32: expected 1.33 or newer"),
        (&part, "", &[], "kube-scheduler: there is no such file"),
        (
            &new,
            "control-plane = { max-reads = 5 }",
            &[],
            "`max-reads` in [control-plane] applies only to the simulated",
        ),
        (
            &new,
            "versions = { etcd-client = 'grpc-1.0.4' }",
            &[],
            "etcd-client=grpc-1.0.4 applies only to the simulated",
        ),
        (&new, "", &change, "`fairness` in [control-plane]"),
    ] {
        let scenario = file(&folder, &format!("{CLUSTER}{more}"), steps);
        assert_rejected(
            &["run", &scenario, "--program", &format!("kubernetes={programs}")],
            &[why],
        );
    }
    let given = format!("kubernetes={new}");
    assert_rejected(&["verify", "monzo-2017", "--against", &given], &["must use 1.35"]);
    assert_rejected(
        &["run", "quiet-etcd", "--program", &given],
        &["only a scenario with Kubernetes"],
    );
    for (options, why) in [
        (format!("kube-scheduler={old}/kube-scheduler"), "expected 1.33 or newer"),
        (format!("kubernetes={part}"), "has no kube-scheduler"),
        (format!("kubelet={new}/kube-scheduler"), "the name must be one of"),
        (format!("{given} --without-controllers"), "cannot be used with"),
        (given, "requires a workload"),
    ] {
        shell(&format!("anatomy test --program {options}")).assert(2, &[why]);
    }
}

#[test]
fn fault_follows_a_lease_to_its_next_holder() {
    let folder = Folder::new("holder-of-a-lease");
    let steps = [
        "at = '+1s', action = 'pause', on = 'the holder of kube-scheduler', duration = '40s'",
        "at = '+30s', action = 'power-off', on = 'the holder of kube-system/kube-scheduler'",
        "at = '+31s', action = 'kill', on = 'the holder of default/none'",
    ];
    let scenario = file(&folder, CLUSTER, &steps);
    let text = std::fs::read_to_string(&scenario).expect("a file").replace("+10s", "+35s");
    std::fs::write(&scenario, text).expect("a file");
    let outcome = run(&[&scenario]).1;
    let [paused, off] = ["step.pause", "step.power-off"].map(|kind| texts(&outcome, kind).concat());
    assert!(
        paused.starts_with("the schedulers on master-") && off.starts_with("master-"),
        "{paused}; {off}"
    );
    assert_ne!(paused.contains("master-1"), off.contains("master-1"), "{paused}; {off}");
    assert!(texts(&outcome, "step.kill").is_empty());
}

#[test]
fn restarted_leader_waits_for_its_former_lease() {
    let folder = Folder::new("restarted-leader");
    let steps = ["at = '+1s', action = 'kill', on = 'the holder of kube-scheduler'"];
    let scenario = file(&folder, CLUSTER, &steps);
    let text = std::fs::read_to_string(&scenario).expect("a file").replace("+10s", "+25s");
    std::fs::write(&scenario, text).expect("a file");
    let outcome = run(&[&scenario]).1;
    let timeline = outcome["timeline"].as_array().expect("a list").iter();
    let leads = timeline.filter(|it| it["kind"] == "leader.acquired");
    let times = Vec::from_iter(leads.filter_map(|it| it["at"].as_f64()).filter(|at| *at > 0.0));
    std::assert_matches!(times[..], [at] if at > 13.0, "{times:?}");
}

#[test]
#[ignore = "slow"]
fn real_programs_leave_the_range_of_services_alone_and_a_binding_is_work() {
    if !can_run() || !test_support::requires("kube-controller-manager") {
        return;
    }
    let test = |program: &str| {
        shell(&format!(
            "anatomy test --program '{program}' --apply {EXAMPLES}/kubernetes/job.yaml --timeout 1m --replay ''"
        ))
    };
    test(
        "kube-controller-manager=kube-controller-manager --controllers=job,service-cidr-controller",
    )
    .assert(0, &["no violation"]);
    let ended = test("kube-scheduler");
    ended.assert(0, &["/binding"]);
    assert!(!ended.output.contains("writes nothing"), "{}", ended.output);
}

#[test]
fn leader_that_gives_up_after_its_pause_has_not_crashed() {
    if !can_run() {
        return;
    }
    let text = r#"
world = "machines"
workload = { patience = "1s", journey = [{ name = "idle", command = "true", rate = 0.2, objective = 0.1 }] }
machine = [{ name = "manager", command = "last=$(date +%s); while sleep 1; do now=$(date +%s); [ $((now - last)) -lt 3 ] || { sleep 2; exit 1; }; last=$now; done" }]
"#;
    let folder = Folder::new("lost-lease");
    let (status, outcome) = run(&[&file(
        &folder,
        text,
        &["at = '+1s', action = 'pause', on = 'manager', duration = '4s'"],
    )]);
    assert_eq!(
        (status, texts(&outcome, "process.crashed").len()),
        (0, 1),
        "{}",
        outcome["violations"]
    );
}

#[test]
fn members_agree_while_a_program_still_writes() {
    if !can_run() || !test_support::requires("etcdctl") {
        return;
    }
    let text = r#"
world = "etcd"
cluster = { zones = ["a", "b", "c"], etcd-members = 3 }
workload = { patience = "2s", journey = [{ name = "reads", entry = "read", rate = 1, objective = 0.9 }] }
machine = [{ name = "writer", count = 2, command = "sleep 36.9; while :; do etcdctl --endpoints etcd-$NUMBER:2379 put $MACHINE $(date +%s%N); done" }]
"#;
    let folder = Folder::new("endless-writer");
    let (status, outcome) = run(&[&file(&folder, text, &[])]);
    assert_eq!(status, 0, "{}", outcome["violations"]);
}

#[test]
fn factor_named_like_the_switch_of_pre_vote_keeps_its_meaning() {
    let folder = Folder::new("pre-vote-factor");
    let factor =
        "factor = [{ name = 'etcd-pre-vote', kind = 'environment', levels = ['on', 'off'] }]";
    let of_step = ["at = '+1s', action = 'kill', on = 'the leader', factor = 'etcd-pre-vote'"];
    for (steps, expected) in [(&[][..], true), (&of_step, false)] {
        let scenario = harness_scenario::find(&file(&folder, &format!("{CLUSTER}{factor}"), steps));
        let scenario = scenario.expect("a valid file");
        assert_eq!(scenario.has_pre_vote(&scenario.defaults()), expected);
    }
}
