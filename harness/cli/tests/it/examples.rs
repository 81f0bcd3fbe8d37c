//! The files in `docs/examples`: each outage emerges, and its fix prevents it.

use super::program::anatomy;
use super::shop::prints;

fn path(name: &str) -> String {
    format!("{}/../../docs/examples/{name}.toml", env!("CARGO_MANIFEST_DIR"))
}

fn check(name: &str, link: &str, fix: &str) {
    let file = path(name);
    prints(&["run", &file], &[link, "alert fires"]);
    let fixed = prints(&["run", &file, "--set", fix], &[]);
    assert!(!fixed.contains("alert fires") && !fixed.contains("< 50 %"), "{fixed}");
}

#[test]
#[ignore = "slow"]
fn manager_fails_a_database_over_while_etcd_has_no_leader() {
    check("cloudflare-2020", "a pod of database lacks CPU", "failover-after=90");
}

#[test]
#[ignore = "slow"]
fn update_removes_the_routes_of_pods_until_their_node_boots() {
    check("datadog-2023", "ends its partition", "automatic-updates=off");
}

#[test]
#[ignore = "slow"]
fn route_reflectors_vanish_with_their_label() {
    check("reddit-2023", "separates the pods", "reflector-label=control-plane");
}

#[test]
#[ignore = "slow"]
fn sidecar_cannot_pull_its_image_after_a_kill_for_memory() {
    check("github-2020", "cannot pull its image", "pull-policy=IfNotPresent");
}

#[test]
#[ignore = "slow"]
fn gitops_deletes_the_namespaces_that_a_template_has_lost() {
    check("skyscanner-2021", "deletes namespace/shop", "template-test=not-empty");
}

#[test]
#[ignore = "slow"]
fn readiness_probe_fails_with_a_slow_dependency() {
    check("doordash", "readiness probe", "probe-asks=none");
}

/// Checks that the outage needs both the example's factor and its first step, and that its story names the mechanism.
fn check_pair(name: &str, mechanism: &str) {
    let cache = tempfile::tempdir().expect("a directory");
    let output = anatomy(&["explain", &path(name), "--cache", &cache.path().to_string_lossy()]);
    assert!(output.status.success(), "{output:?}");
    let screen = String::from_utf8_lossy(&output.stdout);
    let (story, _) = screen.split_once("\nnext ").expect("the screen suggests a command");
    assert_eq!(story.matches(" ok ").count(), 2, "{story}");
    assert!(story.contains(mechanism) && story.contains("combine in this run"), "{story}");
    insta::assert_snapshot!(name, story);
}

#[test]
#[ignore = "slow"]
fn expired_issuer_does_harm_only_when_pods_are_replaced() {
    check_pair("linkerd-15109", "the certificate of identity expires");
}

#[test]
#[ignore = "slow"]
fn ejection_turns_a_surge_into_an_outage() {
    check_pair("outlier-ejection", "callers eject api pods");
}

#[test]
#[ignore = "slow"]
fn late_machines_and_a_wave_of_runs_overload_etcd() {
    check_pair("trigger-2026", "etcd is overloaded");
    // Whether the late heartbeats cause an election is a matter of chance.
    prints(
        &["run", &path("trigger-2026"), "--seed", "1"],
        &["became leader at term", "could not renew its lease"],
    );
}
