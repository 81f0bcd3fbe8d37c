//! The files in `docs/examples`: each outage emerges, and its fix prevents it.

use super::shop::prints;

fn check(name: &str, link: &str, fix: &str) {
    let file = format!("{}/../../docs/examples/{name}.toml", env!("CARGO_MANIFEST_DIR"));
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
