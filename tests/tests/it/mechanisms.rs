//! Single mechanisms of `docs/outages/capacity-and-load.md`, each beside the run without it.

use harness_scenario::outcome::StepResult::{Effect, NoEffect};

use crate::small_scenarios::{self, Run, Step};

/// A shop with further keys of its two services, one more service and one more journey.
#[derive(Clone, Copy, Default)]
struct Shop<'a> {
    tables: &'a str,
    edge: &'a str,
    auth: &'a str,
    service: &'a str,
    journey: &'a str,
}

impl Shop<'_> {
    fn run(self, minutes: u32, steps: &[Step]) -> Run {
        let Shop { tables, edge, auth, service, journey } = self;
        let system = format!(
            "cluster = {{ zones = ['a'], namespace = 'default', etcd-members = 1, apiservers = 2 }}
            {tables}
            number = [
                {{ name = 'services', default = 3, min = 3, max = 3 }},
                {{ name = 'workers', default = 2, min = 2, max = 2 }},
            ]
            service = [{{ name = 'edge', {edge} }}, {{ name = 'auth', replicas = 2, {auth} }}, {service}]
            workload.patience = '10s'
            workload.journey = [
                {{ name = 'login', entry = 'app', path = ['edge', 'auth'], rate = 1, objective = 0.9, latency = '1s' }},
                {journey}
            ]"
        );
        small_scenarios::run(&system, minutes, steps)
    }
}

/// Asserts that requests fail, but none that begins at `end` or later.
#[track_caller]
fn assert_fails_until(run: &Run, end: i64) {
    assert!(run.failures_since(0) > 2 && run.failures_since(end) == 0, "{}", run.page());
}

#[track_caller]
fn assert_unharmed(run: &Run) {
    assert_eq!(run.failures_since(0), 0, "{}", run.page());
}

#[test]
fn partition_of_kubelets_spares_requests_and_one_of_pods_spares_heartbeats() {
    let cut = |ends| Shop::default().run(2, &[(5, "partition", ends)]);
    let kubelets = cut("from = 'kubelets on node-1', to = 'all nodes, load-balancer'");
    assert_eq!(kubelets.times("node.lost").len(), 1);
    assert_unharmed(&kubelets);
    let pods = cut("from = 'pods', to = 'all nodes, load-balancer'");
    assert!(pods.times("node.lost").is_empty() && pods.failures_since(0) > 0, "{}", pods.page());
}

#[test]
fn slow_setting_misses_the_latency_until_it_is_rolled_back() {
    let slow = "service = 'auth', set.delay = '2s'";
    let steps =
        [(0, "configure", slow), (20, "configure", slow), (40, "rollback", "service = 'auth'")];
    let run = Shop::default().run(2, &steps);
    assert_eq!(run.results(), [Effect, NoEffect, Effect]);
    assert_fails_until(&run, 60);
}

#[test]
fn surge_is_slow_only_under_a_cpu_limit() {
    let surge = [(0, "surge", "journey = 'login', rate = 8, duration = '15s'")];
    let with = |auth| Shop { auth, ..Shop::default() }.run(1, &surge);
    assert_fails_until(&with("cpu-per-request = '50ms', cpu-limit = '150m'"), 40);
    assert_unharmed(&with("cpu-per-request = '50ms'"));
}

#[test]
fn drained_pod_is_pending_until_the_autoscaler_has_added_a_node() {
    let shop = Shop {
        tables: "nodes = { cpu = 2, spare = 2, boot-time = '30s' }",
        auth: "cpu-request = 2",
        ..Shop::default()
    };
    let run = shop.run(2, &[(0, "drain", "on = 'node-1'")]);
    std::assert_matches!(run.times("pod.pending")[..], [0..5], "{}", run.page());
    std::assert_matches!(run.times("node.added")[..], [30..45], "{}", run.page());
}

#[test]
#[ignore = "slow"]
fn cache_delays_the_loss_of_dns_and_stale_answers_hide_it() {
    let service = "{ name = 'dns', role = 'dns', replicas = 1 }";
    let with = |edge| {
        Shop { edge, service, ..Shop::default() }.run(2, &[(0, "remove", "service = 'dns'")])
    };
    std::assert_matches!(with("").times("dns.failed")[..], [0..15]);
    std::assert_matches!(with("dns-cache = '90s'").times("dns.failed")[..], [60..80]);
    assert_unharmed(&with("dns-stale = true"));
}

#[test]
#[ignore = "slow"]
fn fairness_keeps_a_flood_of_lists_from_other_users() {
    let with = |fairness: bool| {
        let shop = Shop {
            tables: &format!(
                "control-plane = {{ max-reads = 4, max-writes = 4, cpu-per-object = '100ms', fairness = {fairness} }}"
            ),
            service: "{ name = 'agent', role = 'agent', deployed = false, api-request = 'list', api-count = 20, api-interval = '1s' }",
            journey: "{ name = 'get', entry = 'api-list', rate = 0.3, objective = 0.9, latency = '5s' }",
            ..Shop::default()
        };
        shop.run(2, &[(0, "deploy", "service = 'agent', version = 'v1'")])
    };
    assert!(with(false).failures_since(0) > 2);
    assert_unharmed(&with(true));
}

#[test]
#[ignore = "slow"]
fn full_etcd_refuses_writes_until_it_is_defragmented() {
    let shop = Shop {
        tables: "control-plane.etcd-quota = '4Mi'",
        service: "{ name = 'agent', replicas = 1, deployed = false, api-request = 'update', api-size = '200Ki', api-interval = '1s' }",
        journey: "{ name = 'scale', entry = 'api-scale', rate = 0.3, objective = 0.9 }",
        ..Shop::default()
    };
    let steps = [
        (0, "deploy", "service = 'agent', version = 'v1'"),
        (60, "pause", "on = 'service agent', duration = '1h'"),
        (70, "etcd-defrag", ""),
    ];
    let run = shop.run(3, &steps);
    assert!(run.page().contains("database space exceeded"), "{}", run.page());
    assert_fails_until(&run, 120);
}

#[test]
#[ignore = "slow"]
fn dead_webhook_stops_deploys_unless_its_failures_are_ignored() {
    let shop = Shop {
        service: "{ name = 'policy', role = 'webhook', replicas = 1 }",
        journey: "{ name = 'deploy', entry = 'api-deploy', rate = 0.2, objective = 0.9 }",
        ..Shop::default()
    };
    let with = |policy: &str| {
        let install = format!(
            "service = 'policy', set = {{ resources = 'pods', timeout = '1s', failure-policy = '{policy}' }}"
        );
        let policy = "service = 'policy'";
        shop.run(
            2,
            &[
                (0, "install-webhook", &install),
                (20, "remove", policy),
                (80, "remove-webhook", policy),
            ],
        )
    };
    assert_fails_until(&with("fail"), 90);
    assert_unharmed(&with("ignore"));
}

#[test]
fn upgrade_changes_the_release_of_one_machine_after_the_other() {
    let upgrade = "version = '1.7', duration = '10s'";
    let shop = Shop { tables: "versions.kubernetes = '1.5'", ..Shop::default() };
    let run = shop.run(5, &[(0, "upgrade-masters", upgrade), (70, "upgrade-nodes", upgrade)]);
    assert_eq!(
        (run.results(), run.times("machine.upgraded").len()),
        (vec![Effect; 2], 4),
        "{}",
        run.page()
    );
    assert!(
        run.page().contains("apiserver 1.7 serves") && run.failures_since(240) == 0,
        "{}",
        run.page()
    );
}

#[test]
fn verdict_says_that_a_leak_struck_before_the_first_act() {
    let run = Shop { auth: "leak-per-request = '1Mi', memory-limit = '4Mi'", ..Shop::default() }
        .run(1, &[]);
    assert!(run.page().contains("before the first act: a pod of auth is killed"), "{}", run.page());
}
