//! The network of manifests, the users' load balancer and paused pods, in whole runs.

use super::program::anatomy;
use super::shop::{MANIFEST, Shop, step};
use super::stories::CALLS;

const HEALTHY: &str = "all objectives met";
const EXCLUDE: &str =
    "metadata: {labels: {node.kubernetes.io/exclude-from-external-load-balancers: \"\"}}";

fn patch(at: &str, object: &str, patch: &str) -> String {
    step(at, &format!("action = 'patch'\nobject = '{object}'\npatch = '{patch}'"))
}

/// Returns the manifest with a `preStop` hook in each pod.
fn lingering() -> String {
    let hook = "lifecycle: {preStop: {sleep: {seconds: 15}}}";
    let web = MANIFEST.replace("image: web:1", &format!("image: web:1\n          {hook}"));
    web.replace("name: cart, image", &format!("name: cart, {hook}, image"))
}

fn local(manifest: &str) -> String {
    manifest.replace("type: LoadBalancer", "type: LoadBalancer, externalTrafficPolicy: Local")
}

fn warnings(shop: &Shop) -> String {
    let output = anatomy(&["check", &shop.file]);
    assert!(output.status.success(), "{output:?}");
    Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ")
}

/// Returns the start of the last ten seconds in which a request failed.
fn last_failure(shop: &Shop) -> Option<i64> {
    let file = shop.folder.join("outcome.json").to_string_lossy().into_owned();
    shop.prints("run", &["--json", &file], &[]);
    let outcome: serde_json::Value =
        serde_json::from_slice(&std::fs::read(file).expect("the outcome")).expect("JSON");
    let series = outcome["failures"].as_array().into_iter().flatten();
    series
        .flat_map(|it| it["buckets"].as_array().expect("buckets"))
        .map(|it| it[0].as_i64().expect("a time"))
        .max()
}

#[test]
fn terminating_pod_serves_until_its_replacement_is_ready() {
    let delete = step("+5s", "action = 'delete'\nobject = 'pods'\nselector = 'app=cart'");
    let shop = Shop::with("net-terminating", &format!("{CALLS}{delete}"));
    shop.write("shop.yaml", &lingering());
    assert_eq!(last_failure(&shop), None);
}

#[test]
#[ignore = "slow"]
fn node_upgrade_loses_no_request() {
    let upgrade = step("+1s", "action = 'upgrade-nodes'\nduration = '5s'");
    for manifest in [lingering(), local(&lingering())] {
        let shop = Shop::with(
            "net-upgrade",
            &format!("service = [{{ name = 'web', delay = '900ms' }}]\n{upgrade}"),
        );
        shop.write("shop.yaml", &manifest);
        assert_eq!(last_failure(&shop), None, "{manifest}");
    }
}

#[test]
fn excluded_nodes_get_no_traffic_but_cordoned_ones_can() {
    let steps =
        patch("+1s", "nodes", "spec: {unschedulable: true}") + &patch("+60s", "nodes", EXCLUDE);
    Shop::with("net-excluded", &steps).prints(
        "run",
        &[],
        &["From 12:01", "no route from the load balancer"],
    );
}

#[test]
fn load_balancer_leaves_an_isolated_node_once_it_is_not_ready() {
    let cut = step("+0s", "action = 'partition'\nfrom = 'node-2'\nto = 'all, load-balancer'");
    let last = last_failure(&Shop::with("net-isolated", &cut));
    std::assert_matches!(last, Some(30..=60));
}

#[test]
fn users_load_balancer_leaves_a_node_that_it_cannot_reach() {
    let cut = step("+0s", "action = 'partition'\nfrom = 'node-2'\nto = 'users-load-balancer'");
    let last = last_failure(&Shop::with("net-users", &cut));
    std::assert_matches!(last, Some(0..=10));
}

#[test]
#[ignore = "slow"]
fn webhook_from_a_manifest_blocks_pods_until_it_responds() {
    let configuration = "---\n{apiVersion: admissionregistration.k8s.io/v1, \
        kind: MutatingWebhookConfiguration, metadata: {name: cart}, webhooks: [{name: a.shop.example, \
        admissionReviewVersions: [v1], sideEffects: None, \
        clientConfig: {service: {namespace: shop, name: cart, port: 80}}, \
        rules: [{operations: [CREATE], apiGroups: [''], apiVersions: [v1], resources: [pods]}]}]}";
    let install =
        step("+0s", "action = 'install-webhook'\nservice = 'cart'\nset = { resources = 'pods' }");
    let steps = step("+5s", "action = 'pause'\non = 'service cart'\nduration = '40s'")
        + &step("+6s", "action = 'delete'\nobject = 'pods'\nselector = 'app=web'");
    let manifest = MANIFEST
        .replace(
            "name: cart, image",
            "name: cart, ports: [{name: tls, containerPort: 9443}], image",
        )
        .replace("cart}, ports: [{port: 80", "cart}, ports: [{targetPort: tls, port: 80");
    for (install, configuration) in [(&*install, ""), ("", configuration)] {
        let role = "service = [{ name = 'cart', role = 'webhook' }]\n";
        let shop = Shop::with("net-webhook", &[role, install, &steps].concat());
        shop.write("shop.yaml", &format!("{manifest}{configuration}"));
        assert_eq!(warnings(&shop), "");
        let last = last_failure(&shop);
        std::assert_matches!(last, Some(40..=60), "{install}: {last:?}");
    }
}

#[test]
fn egress_policy_without_dns_fails_calls_and_warns() {
    let policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: out}, \
                  spec: {podSelector: {}, policyTypes: [Egress], egress: [{ports: [{port: 80}]}]}}";
    let apply = step("+10s", &format!("action = 'apply'\nmanifest = '{policy}'"));
    let shop = Shop::with("net-dns", &format!("{CALLS}{apply}"));
    assert!(warnings(&shop).contains("blocks DNS queries from web"));
    let expected = [
        "failed at a DNS look-up",
        "drops the packets to the cluster's DNS server",
        "assumes that a policy blocks DNS queries",
    ];
    shop.prints("run", &[], &expected);

    let services =
        "service = [{ name = 'web', calls = ['cart'] }, { name = 'dns', role = 'dns' }]\n";
    let expected = ["input At 12:00:10 team applies", "drops the packets to dns"];
    Shop::with("net-dns-role", &format!("{services}{apply}")).prints("run", &[], &expected);
}

#[test]
fn zero_values_in_a_service_mean_the_default() {
    let shop = Shop::with("net-zero", "");
    let declared =
        MANIFEST.replace("image: web:1", "image: web:1\n          ports: [{containerPort: 80}]");
    for fields in [
        "[{port: 80, protocol: ''}], sessionAffinity: '', externalName: '', loadBalancerSourceRanges: []",
        "[{port: 80, targetPort: ''}]",
        "[{port: 80, targetPort: null}]",
        "[{port: 80, targetPort: 0}]",
    ] {
        shop.write("shop.yaml", &declared.replace("[{port: 80}]", fields));
        assert_eq!(warnings(&shop), "", "{fields}");
    }
    shop.write("shop.yaml", &declared.replace("{port: 80}", "{port: 81, targetPort: 0}"));
    assert!(warnings(&shop).contains("does not declare the port 81"));
    shop.prints("run", &[], &[HEALTHY]);
}

/// Returns a shop in which `service` is paused for the first 30 s. web has a sidecar and looks up cart.
fn paused(name: &str, service: &str, keys: &str, more: &str) -> Shop {
    let table = |(name, own): (&str, &str)| {
        format!(
            "[[service]]\nname = '{name}'\n{own}\n{}\n",
            if name == service { keys } else { "" }
        )
    };
    let tables = [
        ("web", "calls = ['cart']"),
        ("cart", ""),
        ("side", "memory = '1Mi'"),
        ("dns", "role = 'dns'\nreplicas = 1"),
    ];
    let pause =
        step("+0s", &format!("action = 'pause'\non = 'service {service}'\nduration = '30s'"));
    let shop = Shop::with(name, &(tables.map(table).concat() + &pause + more));
    shop.write(
        "shop.yaml",
        &MANIFEST.replace("[{name: cart,", "[{name: side, image: side}, {name: cart,"),
    );
    shop
}

#[test]
#[ignore = "slow"]
fn requests_that_time_out_at_a_paused_pod_count_against_its_service() {
    for service in ["web", "cart", "side", "dns"] {
        let rule = format!(
            "[[rule]]\nwhen = 'services.{service}.success < 0.5'\nfor = '2s'\ntimes = 1\n\
             action = 'scale'\nservice = 'cart'\nreplicas = 2"
        );
        let place = if service == "dns" { "a DNS look-up" } else { service };
        paused("net-paused", service, "", &rule).prints(
            "run",
            &[],
            &["scales cart to 2", &format!(" at {place}")],
        );
    }
}

#[test]
#[ignore = "slow"]
fn pause_leaves_a_backlog_unless_the_pod_cancels() {
    // 60 abandoned requests cost 15 s of CPU time, and half of the core is free for them.
    for (service, cancels, expected) in [
        ("cart", false, 40..=70),
        ("side", false, 40..=70),
        ("dns", false, 40..=70),
        ("cart", true, 20..=30),
    ] {
        let keys = format!("cpu-per-request = '250ms'\ncancels = {cancels}");
        let last = last_failure(&paused("net-backlog", service, &keys, ""));
        assert!(last.is_some_and(|it| expected.contains(&it)), "{service}, {keys}: {last:?}");
    }
}
