//! `explain` names the causes and repairs that `run` can only list as untested.

use super::bystanders::{etcd_scenario, mesh_scenario};
use super::proxies::{self, THROUGH_EDGE};
use super::real_programs::can_run_python;
use super::shop::{Shop, step};
use super::small::{Folder, parse, succeed};
use super::stories::{CALLS, patch, shop_with_failing_dns};

/// Checks that experiments confirm exactly these steps as causes and as ends, and a line with `text`.
fn assert_explained(file: &str, causes: &[u64], ends: &[u64], text: &str) {
    let cache = format!("{file}.cache");
    succeed(&["explain", file, "--cache", &cache]);
    let stored = std::fs::read_to_string(format!("{cache}/explanation.json"));
    let found = parse(&stored.expect("an explanation"));
    let lines = &found["story"][0]["attribution"]["lines"];
    let tested = || lines.as_array().into_iter().flatten().filter(|it| it["basis"] == "tested");
    for (kind, expected) in [("step", causes), ("end", ends)] {
        let steps = tested().filter(|it| it["kind"] == kind).filter_map(|it| it["step"].as_u64());
        assert_eq!(Vec::from_iter(steps), expected, "{kind}: {lines:#}");
    }
    let mut texts = tested().filter_map(|it| it["text"].as_str());
    assert!(texts.any(|it| it.contains(text)), "`{text}` is missing in {lines:#}");
}

/// Returns an action that replaces all cart pods at once, with this change to their spec.
fn recreate_cart(spec: &str) -> String {
    let strategy = "strategy: {type: Recreate, rollingUpdate: null}";
    patch("deployment/cart", &format!("spec: {{{strategy}, template: {{spec: {spec}}}}}"))
}

#[test]
#[ignore = "slow"]
fn dead_connections_are_the_cause_and_a_tiny_delay_is_not() {
    let path = "from = 'service web'\nto = 'service cart'";
    let slow =
        step("+5s", &format!("action = 'slow-link'\n{path}\namount = '2ms'\nduration = '40s'"));
    let drop = step("+10s", &format!("action = 'drop-connections'\n{path}"));
    let shop = Shop::with("explained-delay", &[CALLS, &slow, &drop].concat());
    assert_explained(&shop.file, &[1], &[], "requests to cart time out");
}

#[test]
#[ignore = "slow"]
fn long_surge_is_the_cause_and_a_short_peak_is_not() {
    let services = "service = [{ name = 'web', calls = ['cart'] }, { name = 'cart', cpu-per-request = '300ms' }]\n";
    let peak = step("+2s", "action = 'surge'\njourney = 'visits'\nrate = 4\nduration = '2s'");
    let surge = step("+15s", "action = 'surge'\njourney = 'visits'\nrate = 12\nduration = '70s'");
    let shop = Shop::with("explained-peak", &[services, &peak, &surge].concat());
    assert_explained(&shop.file, &[1], &[], "cart is overloaded");
}

#[test]
#[ignore = "slow"]
fn only_deleting_the_faulty_policy_ends_the_outage() {
    let apply = |name: &str, app: &str, spec: &str| {
        format!(
            "action = 'apply'\nmanifest = '{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, \
             metadata: {{name: {name}}}, spec: {{podSelector: {{matchLabels: {{app: {app}}}}}, {spec}}}}}'"
        )
    };
    let steps = [
        CALLS,
        &step("+5s", &apply("typo", "cart", "policyTypes: [Ingress]")),
        &step("+6s", &apply("good", "web", "ingress: [{}]")),
        &step("+60s", "action = 'delete'\nobject = 'networkpolicy/typo'"),
        &step("+61s", "action = 'delete'\nobject = 'networkpolicy/good'"),
    ];
    let shop = Shop::with("explained-policy", &steps.concat());
    assert_explained(&shop.file, &[0], &[2], "a NetworkPolicy drops");
}

#[test]
#[ignore = "slow"]
fn node_label_ends_the_outage_and_more_replicas_do_not() {
    let steps = [
        CALLS,
        &step("+5s", &recreate_cart("{nodeSelector: {disk: ssd}}")),
        &step("+20s", "action = 'scale'\nservice = 'cart'\nreplicas = 2"),
        &step("+55s", &patch("node/node-2", "metadata: {labels: {disk: ssd}}")),
    ];
    let shop = Shop::with("explained-label", &steps.concat());
    assert_explained(&shop.file, &[0], &[2], "new cart pods do not fit on any node");
}

#[test]
#[ignore = "slow"]
fn slow_callee_causes_the_probe_kills() {
    let services = "service = [{ name = 'web', liveness-calls = ['cart'], start-time = '4s' }]\n";
    let slow = step("+5s", "action = 'configure'\nservice = 'cart'\nset = { delay = '2s' }");
    let shop = Shop::with("explained-probe", &[services, &slow].concat());
    assert_explained(&shop.file, &[0], &[], "the kubelet kills web");
}

#[test]
#[ignore = "slow"]
fn pull_back_off_outlasts_the_registry_fault() {
    let fault = step("+5s", "action = 'pull-error'\nduration = '80s'");
    let deploy = step("+10s", &recreate_cart("{containers: [{name: cart, image: \"cart:2\"}]}"));
    let shop = Shop::with("explained-back-off", &[CALLS, &fault, &deploy].concat());
    let text = std::fs::read_to_string(&shop.file).expect("the scenario");
    shop.write("shop.toml", &text.replace("+90s", "+200s"));
    assert_explained(&shop.file, &[0, 1], &[], "cart pods stay in ImagePullBackOff");
}

#[test]
#[ignore = "slow"]
fn lower_memory_limit_causes_the_oom_kills() {
    assert_explained(
        &shop_with_failing_dns("explained-dns").file,
        &[0],
        &[],
        "dns pods are OOM-killed",
    );
}

#[test]
#[ignore = "slow"]
fn slow_disks_are_the_cause_and_one_stopped_member_is_not() {
    let steps = [
        ("+19s", "action = 'power-off'\non = 'etcd-1'"),
        ("+20s", "action = 'slow-disk'\non = 'etcd-1, etcd-2'\namount = '4s'\nduration = '70s'"),
    ];
    let folder = Folder::new("explained-disks");
    assert_explained(&etcd_scenario(&folder, 1, &steps), &[1], &[1], "etcd has no quorum");
}

#[test]
#[ignore = "slow"]
fn second_rollout_causes_the_overload() {
    let folder = Folder::new("explained-mesh");
    assert_explained(&mesh_scenario(&folder), &[1], &[], "api is overloaded");
}

#[test]
#[ignore = "slow"]
fn service_changes_break_a_real_proxy_and_an_annotation_does_not() {
    if !can_run_python() {
        return;
    }
    let steps = [
        step("+0s", &patch("ingress/shop", "metadata: {annotations: {owner: web}}")),
        step("+10s", &patch("service/web", "[{op: replace, path: /spec/ports/0/port, value: 81}]")),
    ];
    let shop = proxies::shop("explained-service", "proxy", THROUGH_EDGE, &steps.concat());
    assert_explained(&shop.file, &[1], &[], "requests to edge get errors");

    let port =
        step("+10s", &patch("service/edge", "spec: {ports: [{port: 80, targetPort: 8000}]}"));
    let shop = proxies::shop("explained-port", "proxy", THROUGH_EDGE, &port);
    assert_explained(&shop.file, &[0], &[], "requests to edge are refused");
}

#[test]
#[ignore = "slow"]
fn new_arguments_break_a_real_name_server() {
    if !can_run_python() {
        return;
    }
    let role = "service = [{ name = 'names', role = 'dns' }, { name = 'web', dns-lookups = 3 }]\n";
    let spec = "{spec: {template: {spec: {containers: [{name: names, args: [cart]}]}}}}";
    let more = [role, &step("+10s", &patch("deployment/names", spec))].concat();
    let shop = proxies::shop("explained-names", "names", "path = ['web', 'cart']", &more);
    assert_explained(&shop.file, &[0], &[], "DNS lookups from web fail");
}
