//! Journeys through pods with real programs: a small proxy and a small name server in Python.

use test_support::requires;

use super::program::{anatomy, assert_rejected};
use super::real_programs::{can_run, can_run_python};
use super::shop::{MANIFEST, Shop, step};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/executables/proxy");
const PROXY: &str = include_str!("../scenarios/proxy.yaml");
const NAMES: &str = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: names}, spec: {
    selector: {matchLabels: {app: names}}, template: {metadata: {labels: {app: names}},
    spec: {dnsPolicy: Default, terminationGracePeriodSeconds: 1, containers: [{name: names, image: names}]}}}}\n---
    {apiVersion: v1, kind: Service, metadata: {name: dns}, spec: {clusterIP: 10.96.0.10, selector: {app: names},
    ports: [{name: tcp, port: 53}, {name: udp, port: 53, targetPort: 1053, protocol: UDP}]}}\n";
pub const THROUGH_EDGE: &str = "path = ['edge', 'web', 'cart']";

/// Writes the shop with a program, the objects of that program, and other keys of its journey.
pub fn shop(name: &str, program: &str, journey: &str, more: &str) -> Shop {
    let image = format!(
        "image = [{{ name = '{program}', command = 'python3 -IS {program}.py', directory = '{PROGRAMS}' }}]\n"
    );
    let shop = Shop::with(&format!("proxy-{name}"), &(image + more));
    let text = std::fs::read_to_string(&shop.file).expect("the scenario");
    shop.write("shop.toml", &text.replace("path = [\"web\"]", journey).replace("+90s", "+40s"));
    let objects = if program == "proxy" { PROXY } else { NAMES };
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{objects}"));
    shop
}

/// Checks what a run prints, if Python programs can run.
fn check(shop: &Shop, expected: &[&str]) {
    if can_run_python() {
        shop.prints("run", &[], expected);
    }
}

fn warnings(shop: &Shop) -> String {
    String::from_utf8_lossy(&anatomy(&["check", &shop.file]).stderr).into_owned()
}

#[test]
#[ignore = "slow"]
fn journey_follows_its_ingress_through_a_proxy_and_repeats() {
    if !can_run_python() {
        return;
    }
    let shop = shop("healthy", "proxy", THROUGH_EDGE, "");
    assert_eq!(warnings(&shop), "");
    let file = shop.folder.join("outcome.json").to_string_lossy().into_owned();
    let [first, second] =
        [(); 2].map(|()| shop.prints("run", &["--json", &file], &["all objectives met"]));
    assert_eq!(first.rsplit_once("--digest").unzip().1, second.rsplit_once("--digest").unzip().1);
    let outcome: serde_json::Value =
        serde_json::from_slice(&std::fs::read(file).expect("the outcome")).expect("JSON");
    let [edge, cart] = ["edge", "cart"].map(|name| {
        let mut rows = outcome["services"].as_array().into_iter().flatten();
        rows.find(|it| it["name"] == name)
            .and_then(|it| it["total"]["requests"].as_u64())
            .unwrap_or(0)
    });
    assert!(edge > 50 && edge.abs_diff(cart) <= 1, "{edge} {cart}");
}

#[test]
fn answer_of_a_proxy_is_the_reason_and_its_backend_the_cause() {
    let steps = step("+0s", "action = 'scale'\nservice = 'web'\nreplicas = 0");
    let expected = ["got an error at edge (502 Bad Gateway: no backend)", "web has no ready pod"];
    check(&shop("empty", "proxy", THROUGH_EDGE, &steps), &expected);
}

#[test]
#[ignore = "slow"]
fn failure_behind_a_proxy_stays_with_its_service() {
    let steps = step("+0s", "action = 'delete'\nobject = 'deployment/cart'");
    check(
        &shop("behind", "proxy", THROUGH_EDGE, &steps),
        &["found no route to cart", "cart has no ready pod"],
    );
    let slow = "service = [{ name = 'cart', delay = '2s' }]";
    let expected = "timed out at cart (edge answers 504 Gateway Timeout)";
    check(&shop("slow", "proxy", THROUGH_EDGE, slow), &[expected]);
}

#[test]
#[ignore = "slow"]
fn proxy_with_a_stale_address_is_named_in_the_story() {
    let journey = "path = ['edge', 'web'], url = 'http://shop.example/Cached'";
    let steps = step("+0s", "action = 'delete'\nobject = 'pods'\nselector = 'app=web'");
    let expected = ["504 Gateway Timeout", "requests still go to web pods that have stopped"];
    check(&shop("stale", "proxy", journey, &steps), &expected);
}

#[test]
fn network_policy_drops_the_connections_of_a_proxy() {
    let policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: none}, \
                  spec: {podSelector: {matchLabels: {app: web}}}}";
    let steps = step("+0s", &format!("action = 'apply'\nmanifest = '{policy}'"));
    check(
        &shop("policy", "proxy", THROUGH_EDGE, &steps),
        &["a NetworkPolicy drops the packets to web"],
    );
}

#[test]
fn policy_that_breaks_during_another_fault_has_its_own_time() {
    let policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: in}, \
                  spec: {podSelector: {matchLabels: {app: cart}}, ingress: [{}]}}";
    let steps = [
        step("+0s", &format!("action = 'apply'\nmanifest = '{policy}'")),
        step(
            "+10s",
            "action = 'partition'\nfrom = 'service web'\nto = 'service cart'\nduration = '30s'",
        ),
        step(
            "+30s",
            "action = 'patch'\nobject = 'networkpolicy/in'\npatch = 'spec: {ingress: []}'",
        ),
    ];
    let shop = Shop::with("proxy-late-policy", &steps.concat());
    let text = std::fs::read_to_string(&shop.file).expect("the scenario");
    shop.write("shop.toml", &text.replace("[\"web\"]", "['web', 'cart']"));
    let expected = "spec.ingress = []. observed Then a NetworkPolicy drops the packets to cart";
    shop.prints("run", &[], &[expected]);
}

#[test]
fn changes_that_only_a_real_proxy_reads_are_untested() {
    let patch = |object, patch| format!("action = 'patch'\nobject = '{object}'\npatch = '{patch}'");
    let steps = [
        step("+0s", &patch("ingress/shop", "metadata: {annotations: {owner: web}}")),
        step("+10s", &patch("service/web", "[{op: replace, path: /spec/ports/0/port, value: 81}]")),
    ];
    let shop = shop("service", "proxy", THROUGH_EDGE, &steps.concat());
    check(
        &shop,
        &[
            "to the failures: at 12:00:00 team patches ingress/shop",
            "; at 12:00:10 team patches service/web",
        ],
    );
}

#[test]
fn program_without_rights_is_named() {
    if !requires("kubectl") || !can_run() {
        return;
    }
    let shop = Shop::with("proxy-rights", "image = [{ name = 'sh', command = 'sh' }]");
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: reader}, spec: {restartPolicy: Never,
        containers: [{name: a, image: sh, args: [-c, 'kubectl get secrets; sleep 9999']}]}}\n";
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{pod}"));
    shop.prints("run", &[], &["the API denied requests from reader"]);
}

#[test]
fn proxy_is_called_at_the_target_port_of_its_service() {
    let patch = "spec: {ports: [{port: 80, targetPort: 8000}]}";
    let steps =
        step("+10s", &format!("action = 'patch'\nobject = 'service/edge'\npatch = '{patch}'"));
    let expected = [
        "were refused between the load balancer and edge",
        "at 12:00:10 team patches service/edge",
    ];
    check(&shop("port", "proxy", THROUGH_EDGE, &steps), &expected);
}

#[test]
#[ignore = "slow"]
fn request_at_the_wrong_service_fails() {
    let journey = "path = ['edge', 'web'], url = 'http://shop.example/cart'";
    check(
        &shop("wrong", "proxy", journey, ""),
        &["404 from cart, which gets the requests for web"],
    );
}

#[test]
fn simulated_pod_calls_a_program_that_sends_a_request_of_its_own() {
    let journey = "path = ['web', 'edge'], method = 'get', url = 'http://shop.example/cart'";
    let steps = step("+20s", "action = 'pause'\non = 'service edge'\nduration = '20s'");
    check(
        &shop("own", "proxy", journey, &steps),
        &["From 12:00:20", "timed out at edge", "are paused"],
    );
}

#[test]
fn real_name_server_answers_the_look_ups_of_simulated_pods() {
    let role = "service = [{ name = 'names', role = 'dns' }, { name = 'web', dns-lookups = 3 }]\n";
    let patch = "{spec: {template: {spec: {containers: [{name: names, args: [cart]}]}}}}";
    let steps =
        step("+10s", &format!("action = 'patch'\nobject = 'deployment/names'\npatch = '{patch}'"));
    let shop = shop("names", "names", "path = ['web', 'cart']", &format!("{role}{steps}"));
    check(
        &shop,
        &[
            "From 12:00:10",
            "(cannot resolve cart: NXDOMAIN)",
            "12:00:10 team patches deployment/names",
        ],
    );
}

#[test]
fn name_server_that_only_forwards_to_its_node_knows_no_service() {
    let role = "service = [{ name = 'names', role = 'dns' }, { name = 'web', dns-lookups = 1 }]\n";
    let patch = "{spec: {template: {spec: {containers: [{name: names, args: [--node]}]}}}}";
    let steps =
        step("+10s", &format!("action = 'patch'\nobject = 'deployment/names'\npatch = '{patch}'"));
    let shop = shop("forwarder", "names", "path = ['web', 'cart']", &format!("{role}{steps}"));
    check(&shop, &["From 12:00:10", "(cannot resolve cart: NXDOMAIN)"]);
}

#[test]
fn token_of_a_pod_outlasts_the_jump_to_the_first_act() {
    if !requires("kubectl") || !can_run() {
        return;
    }
    let shop = Shop::with("proxy-token", "image = [{ name = 'sh', command = 'sh' }]");
    let late = "{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: late},
        roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin},
        subjects: [{kind: ServiceAccount, name: default, namespace: shop}]}\n---
        {apiVersion: v1, kind: Pod, metadata: {name: late}, spec: {restartPolicy: Never,
        containers: [{name: a, image: sh, args: [-c, 'sleep 115; kubectl delete deployment cart']}]}}\n";
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{late}"));
    shop.prints("run", &[], &["late deletes deployment/cart"]);
}

#[test]
fn parts_without_an_effect_beside_a_program_are_named() {
    let journey = "path = ['web'], url = 'http://shop.example/'";
    let shop = shop("idle", "proxy", journey, "service = [{ name = 'edge', delay = '1s' }]");
    let objects = "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration,
        metadata: {name: a}, webhooks: [{name: a.b.example, sideEffects: None, admissionReviewVersions: [v1],
        clientConfig: {service: {namespace: other, name: a}}}]}\n---
        {apiVersion: v1, kind: ConfigMap, metadata: {name: b, annotations: {helm.sh/hook: test}}}\n---
        {apiVersion: a.example/v1, kind: Thing, metadata: {name: c}}\n---
        {apiVersion: a.example/v1, kind: Thing, metadata: {name: d}}\n---
        {apiVersion: v1, kind: Service, metadata: {name: kubernetes, namespace: default}, spec: {ports: [{port: 1}]}}\n---
        {apiVersion: v1, kind: Service, metadata: {name: e}, spec: {clusterIP: 172.20.0.9, ports: [{port: 1}]}}\n";
    let proxy =
        PROXY.replace("image: proxy:1", "image: proxy:1\n          resources: {limits: {cpu: 1}}");
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{proxy}---\n{objects}"));
    let found = warnings(&shop);
    let expected = [
        "ingress/shop routes no request",
        "`url` and `method` have no effect",
        "`delay` has no effect: edge runs a real program",
        "ignores the limits of edge",
        "validatingwebhookconfiguration/a is skipped",
        "configmap/b is skipped",
        "thing/c and thing/d are skipped",
        "service/kubernetes is skipped",
        "service/e: the run ignores spec.clusterIP",
    ];
    assert!(expected.iter().all(|it| found.contains(it)) && found.lines().count() == 9, "{found}");
}

#[test]
fn url_and_method_are_checked() {
    for (name, keys, expected) in
        [("tls", "url = 'https://a'", "plain HTTP"), ("method", "method = 'GOT'", "the method")]
    {
        let shop = shop(name, "proxy", &format!("{THROUGH_EDGE}, {keys}"), "");
        assert_rejected(&["check", &shop.file], &[expected]);
    }
    let shop = Shop::with("proxy-none", "");
    let text = std::fs::read_to_string(&shop.file).expect("the scenario");
    shop.write("shop.toml", &text.replace("rate = 2", "rate = 2, url = 'http://a'"));
    assert_rejected(&["check", &shop.file], &["need an [[image]]"]);
}
