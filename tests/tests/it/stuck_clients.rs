//! The ways in which an etcd client gets stuck without losing its stream quota, each with the release
//! that has it and the one that does not.

use harness_scenario::Scenario;
use harness_scenario::outcome::event_kind::{CLIENT_ABANDONS_ENDPOINT, CLIENT_WITHOUT_ENDPOINTS};
use harness_scenario::outcome::{Severity, StepResult};

use crate::etcd_scenarios::{render, run};
use crate::small_scenarios::{self, Run, Step};

/// Returns a shop with one apiserver. Its clients pin `etcd-1`, which is in the same zone.
fn shop(kubernetes: &str, client: &str, switches: &[(&str, &str)]) -> String {
    let factor = |(name, level): &(&str, &str)| {
        format!("{{ name = '{name}', kind = 'environment', levels = ['{level}'] }},")
    };
    let factors: String = switches.iter().map(factor).collect();
    format!(
        "cluster = {{ zones = ['a', 'b', 'c'], namespace = 'default', etcd-members = 3, apiservers = 1 }}
         versions = {{ kubernetes = '{kubernetes}', etcd-client = '{client}' }}
         factor = [{factors}]
         number = [
             {{ name = 'services', default = 2, min = 2, max = 2 }},
             {{ name = 'workers', default = 2, min = 2, max = 2 }},
         ]
         service = [{{ name = 'edge' }}, {{ name = 'auth', replicas = 2 }}]
         workload.patience = '10s'
         workload.journey = [
             {{ name = 'login', entry = 'app', path = ['edge', 'auth'], rate = 1.0, objective = 0.9 }},
         ]"
    )
}

const DEPLOY: Step = (180, "deploy", "service = 'auth', version = 'v2'");

/// Runs five minutes, and deploys a service after three.
fn deploy_after(system: &str, faults: &[Step]) -> Run {
    small_scenarios::run(system, 5, &[faults, &[DEPLOY]].concat())
}

/// Whether the control plane serves at the end, and has executed the deploy.
fn is_healthy(run: &Run) -> bool {
    let is_up = run.outcome.downtimes.iter().all(|downtime| downtime.end.is_some());
    is_up && run.results().last() == Some(&StepResult::Effect) && run.failures_since(200) == 0
}

#[test]
#[ignore = "slow"]
fn apiserver_before_1_10_stays_on_a_half_open_connection() {
    let after_loss = |system: String| deploy_after(&system, &[(10, "power-off", "on = 'etcd-1'")]);
    assert!(!is_healthy(&after_loss(shop("1.8", "grpc-1.0.5", &[]))));
    assert!(is_healthy(&after_loss(shop("1.10", "grpc-1.7.5", &[]))));
    assert!(is_healthy(&after_loss(shop("1.8", "grpc-1.0.5", &[("etcd-keepalive", "on")]))));
    assert!(!is_healthy(&after_loss(shop("1.10", "grpc-1.7.5", &[("etcd-keepalive", "off")]))));
}

#[test]
#[ignore = "slow"]
fn apiserver_before_1_19_stays_on_a_partitioned_member() {
    // Even the later client sends a third of its writes to that member, so the rollout takes minutes.
    let steps = [(10, "partition", "from = 'etcd-1', to = 'all members'"), DEPLOY];
    let after_cut = |system: String| small_scenarios::run(&system, 10, &steps);
    assert!(!is_healthy(&after_cut(shop("1.8", "grpc-1.0.5", &[]))));
    assert!(is_healthy(&after_cut(shop("1.35", "grpc-1.27", &[]))));
}

/// Each member restarts, and is not ready for 30 s.
const SLOW_RESTARTS: [Step; 6] = [
    (10, "partition", "from = 'etcd-1', to = 'all members', duration = '30s'"),
    (11, "kill", "on = 'etcd-1'"),
    (55, "partition", "from = 'etcd-2', to = 'all members', duration = '30s'"),
    (56, "kill", "on = 'etcd-2'"),
    (100, "partition", "from = 'etcd-3', to = 'all members', duration = '30s'"),
    (101, "kill", "on = 'etcd-3'"),
];
const TLS: [(&str, &str); 1] = [("etcd-tls", "on")];

#[test]
#[ignore = "slow"]
fn grpc_1_0_0_abandons_each_endpoint_whose_tls_handshake_times_out() {
    let stuck = deploy_after(&shop("1.7", "grpc-1.0.0", &TLS), &SLOW_RESTARTS);
    let (first, last) = (CLIENT_ABANDONS_ENDPOINT, CLIENT_WITHOUT_ENDPOINTS);
    std::assert_matches!(stuck.times(first)[..], [31..=35], "{}", stuck.page());
    std::assert_matches!(stuck.times(last)[..], [121..=125, ..], "{}", stuck.page());
    assert!(!is_healthy(&stuck));
    for system in [shop("1.7", "grpc-1.0.5", &TLS), shop("1.7", "grpc-1.0.0", &[])] {
        let run = deploy_after(&system, &SLOW_RESTARTS);
        assert!(run.times(first).is_empty() && is_healthy(&run), "{}", run.page());
    }
}

#[test]
#[ignore = "slow"]
fn abandoned_endpoints_have_no_symptom_until_the_apiserver_has_none() {
    let system = shop("1.7", "grpc-1.0.0", &TLS);
    let run = deploy_after(&system, &SLOW_RESTARTS[..4]);
    assert!(!run.times(CLIENT_ABANDONS_ENDPOINT).is_empty() && is_healthy(&run), "{}", run.page());
    let cured = [&SLOW_RESTARTS[..], &[(140, "restart-apiservers", "")]].concat();
    assert!(is_healthy(&deploy_after(&system, &cured)));
}

#[test]
fn run_with_tls_depends_only_on_its_seed() {
    let system = shop("1.35", "grpc-1.27", &TLS);
    let [one, other] = [(); 2].map(|()| small_scenarios::run(&system, 1, &SLOW_RESTARTS[..2]));
    assert_eq!(one.outcome.digest, other.outcome.digest);
}

#[test]
#[ignore = "slow"]
fn clients_without_keepalive_fail_until_tcp_gives_up() {
    let outcome = run("grafana-2020", &[], None);
    insta::assert_snapshot!(render(&outcome));
    assert_eq!(outcome.severity, Severity::Partial);
    let fixed = run("grafana-2020", &["etcd-keepalive=on"], None);
    assert_eq!(fixed.severity, Severity::Degraded);
    let buckets = fixed.journeys.iter().flat_map(|journey| &journey.buckets);
    assert!(buckets.filter(|bucket| bucket.failed() > 0).all(|bucket| bucket.start < 40));
}

#[test]
fn keepalive_time_out_of_range_is_refused_with_its_line() {
    let text = harness_scenario::source("grafana-2020").expect("a built-in scenario").text;
    for (from, to) in [("default = 10\n", "default = 9\n"), ("default = 20\n", "default = 0\n")] {
        let line = text.split(from).next().expect("the text before").lines().count() + 1;
        let error = Scenario::parse("test", "test.toml", &text.replace(from, to));
        let error = error.expect_err("the time is too short").to_string();
        assert!(error.contains(&format!("line {line}")) && error.contains("to 3600"), "{error}");
    }
}
