//! The reason and the place of failed requests, and the figures of services, against a calculation.

use harness_scenario::outcome::FailurePlace::{Proxy, Service};
use harness_scenario::outcome::FailureReason::{Error, Late, NoName, NoRoute, Refused, TimedOut};
use harness_scenario::outcome::{ServiceFigures, StepResult, failure_totals};

use crate::small_scenarios::{self, Run, Step};

/// Runs services with these keys behind `edge`, each with a journey of its name and this rate.
fn run(
    (tables, edge): (&str, &str),
    services: &[(&str, f64, &str)],
    minutes: u32,
    steps: &[Step],
) -> Run {
    let service = |(name, _, keys): &(&str, f64, &str)| format!("{{ name = '{name}', {keys} }},");
    let journey = |(name, rate, _): &(&str, f64, &str)| {
        format!(
            "{{ name = '{name}', entry = 'app', path = ['edge', '{name}'], rate = {rate}, \
             objective = 0.9, latency = '2.5s' }},"
        )
    };
    let journeys: String = services.iter().filter(|one| one.1 > 0.0).map(journey).collect();
    let (count, services) = (services.len() + 1, services.iter().map(service).collect::<String>());
    let system = format!(
        "cluster = {{ zones = ['a'], namespace = 'default', etcd-members = 1, apiservers = 1 }}
        {tables}
        number = [
            {{ name = 'services', default = {count}, min = {count}, max = {count} }},
            {{ name = 'workers', default = 2, min = 2, max = 2 }},
        ]
        service = [{{ name = 'edge', {edge} }}, {services}]
        workload = {{ patience = '5s', journey = [{journeys}] }}"
    );
    small_scenarios::run(&system, minutes, steps)
}

fn figures(run: &Run, name: &str) -> ServiceFigures {
    run.outcome.services.iter().find(|one| one.name == name).expect(name).total
}

#[track_caller]
fn assert_near(found: f64, expected: f64, tolerance: f64) {
    assert!((found - expected).abs() <= tolerance, "{found} is not {expected} ± {tolerance}");
}

#[test]
fn each_failed_request_has_the_reason_and_the_place_of_its_cause() {
    let services = [
        ("late", 1.0, "replicas = 1, delay = '3s'"),
        ("slow", 1.0, "replicas = 1, delay = '9s'"),
        ("full", 2.0, "replicas = 1, delay = '2s', max-requests = 1"),
        ("wrong", 1.0, "replicas = 1, errors = '100%'"),
        ("empty", 1.0, "replicas = 1"),
        ("unnamed", 1.0, "replicas = 1, deployed = false"),
        ("frozen", 1.0, "replicas = 1"),
        ("dns", 0.0, "role = 'dns', replicas = 1"),
    ];
    let steps = [
        (0, "scale", "service = 'empty', replicas = 0"),
        (0, "pause", "on = 'service frozen', duration = '2m'"),
        (50, "pause", "on = 'service edge', duration = '2m'"),
    ];
    let run = run(("", ""), &services, 1, &steps);
    let main = |journey: &str, period| {
        let own = run.outcome.failures.iter().filter(|one| one.journey == journey);
        let failure = failure_totals(own, &period).first().expect(journey).failure.clone();
        (failure.reason, failure.place, failure.service)
    };
    for (journey, reason, place, service) in [
        ("late", Late, Service, "late"),
        ("slow", TimedOut, Service, "slow"),
        ("full", Refused, Service, "full"),
        ("wrong", Error, Service, "wrong"),
        ("empty", NoRoute, Proxy, "empty"),
        ("unnamed", NoName, Service, "edge"),
        ("frozen", TimedOut, Service, "frozen"),
    ] {
        assert_eq!(main(journey, 10..40), (reason, place, service.to_owned()));
    }
    assert_eq!(main("wrong", 50..60), (TimedOut, Service, "edge".to_owned()));
    let explained = failure_totals(&run.outcome.failures, &(0..60));
    assert_eq!(explained.iter().map(|one| one.requests).sum::<u64>(), run.failures_since(0));
}

#[test]
#[ignore = "slow"]
fn keys_of_services_agree_with_their_calculation() {
    let services = [
        (
            "delay",
            2.0,
            "replicas = 1, delay = '300ms', memory = '10Mi', memory-per-request = '1Mi'",
        ),
        ("errors", 5.0, "replicas = 1, errors = '30%'"),
        ("places", 5.0, "replicas = 1, delay = '400ms', max-requests = 2"),
        ("limit", 0.2, "replicas = 1, cpu-per-request = '200ms', cpu-limit = '500m'"),
        ("cancels", 5.5, "replicas = 1, cpu-per-request = '200ms', cpu-limit = 1, cancels = true"),
        ("keeps", 5.5, "replicas = 1, cpu-per-request = '200ms', cpu-limit = 1"),
    ];
    let run = run(("", "timeout = '2s'"), &services, 3, &[]);
    let success = |name: &str| {
        run.outcome.journeys.iter().find(|one| one.name == name).expect(name).success_ratio
    };
    let delay = figures(&run, "delay");
    assert_near(delay.latency_p50, 0.301, 0.002);
    assert!((12 << 20..=16 << 20).contains(&delay.memory) && delay.queue == 0, "{delay:?}");
    assert_near(success("errors"), 0.7, 0.05);
    // Erlang's loss formula, for two places and a load of two.
    assert_near(success("places"), 0.6, 0.05);
    // Half a core needs 400 ms, less the one period of quota that is ready at once.
    assert_near(figures(&run, "limit").latency_p50, 0.3, 0.005);
    // A queue in order of arrival, at 110 % of its capacity.
    assert_near(success("cancels"), 0.75, 0.1);
    assert!(success("keeps") < 0.2 && figures(&run, "keeps").queue > 50, "{}", run.page());
}

#[test]
#[ignore = "slow"]
fn keys_of_calls_agree_with_their_calculation() {
    let services = [
        ("timeout", 1.0, "replicas = 1, calls = ['slow'], timeout = '300ms', retries = 2"),
        ("retries", 5.0, "replicas = 1, calls = ['flaky'], retries = 2"),
        ("backoff", 2.0, "replicas = 1, calls = ['broken'], retries = 2, retry-backoff = '400ms'"),
        ("budget", 5.0, "replicas = 1, calls = ['counted'], retries = 3, retry-budget = '10%'"),
        ("optional", 1.0, "replicas = 1, optional-calls = ['broken', 'steady']"),
        ("slow", 0.0, "replicas = 1, delay = '9s'"),
        ("flaky", 0.0, "replicas = 1, errors = '50%'"),
        ("broken", 0.0, "replicas = 1, errors = '100%'"),
        ("counted", 0.0, "replicas = 1, errors = '100%'"),
        ("steady", 0.0, "replicas = 1, delay = '200ms'"),
    ];
    let run = run(("", ""), &services, 1, &[]);
    let of = |name| figures(&run, name);
    let failed = |name| of(name).failed as f64 / of(name).requests as f64;
    let calls = |from, to| of(to).requests as f64 / of(from).requests as f64;
    assert_near(of("timeout").latency_p50, 3.0 * 0.3, 0.02);
    assert_near(calls("timeout", "slow"), 3.0, 0.1);
    assert_near(failed("retries"), 0.5_f64.powi(3), 0.05);
    assert_near(calls("retries", "flaky"), 1.0 + 0.5 + 0.25, 0.15);
    // Two uniform waits, of up to 400 and 800 ms.
    assert_near(of("backoff").latency_p50, 0.2 + 0.4, 0.08);
    // The warm-up has spent the saved retries.
    assert_near(calls("budget", "counted"), 1.1, 0.02);
    assert_near(failed("optional"), 0.0, 0.0);
    assert_near(of("optional").latency_p50, 0.2, 0.02);
}

#[test]
fn keys_of_dns_agree_with_their_calculation() {
    let services = [
        ("lookups", 1.0, "replicas = 1, calls = ['leaf'], dns-lookups = 5"),
        ("cache", 1.0, "replicas = 1, calls = ['leaf'], dns-lookups = 5, dns-cache = '1h'"),
        ("reuse", 1.0, "replicas = 1, calls = ['leaf'], dns-lookups = 5, keepalive = true"),
        ("waits", 1.0, "replicas = 1, calls = ['leaf'], dns-timeout = '700ms'"),
        ("leaf", 0.0, "replicas = 1"),
        ("dns", 0.0, "role = 'dns', replicas = 1, cpu-per-request = '10ms'"),
    ];
    let run = run(
        ("", "dns-lookups = 0"),
        &services,
        1,
        &[(45, "pause", "on = 'service dns', duration = '1m'")],
    );
    assert_near(figures(&run, "lookups").latency_p50, 5.0 * 0.01, 0.01);
    for name in ["cache", "reuse"] {
        assert_near(figures(&run, name).latency_p50, 0.0, 0.01);
    }
    let unresolved =
        run.outcome.failures.iter().find(|it| it.journey == "waits").expect("failures");
    assert_near(unresolved.latency, 2.0 * 0.7, 0.03);
}

#[test]
fn times_of_leaks_surges_repairs_and_the_grace_agree_with_their_keys() {
    let services = [
        (
            "leaks",
            0.001,
            "replicas = 1, memory = '20Mi', leak-per-request = '1Mi', memory-limit = '120Mi'",
        ),
        ("grace", 5.0, "replicas = 1, api-grace = '20s'"),
    ];
    let steps = [
        (0, "surge", "journey = 'leaks', rate = 10, duration = '15s'"),
        (20, "pause", "on = 'apiservers', duration = '30s'"),
    ];
    let first = |run: &Run, kind| f64::from(*run.times(kind).first().expect(kind));
    let pods = run(("", ""), &services, 1, &steps);
    // 100 requests at ten a second.
    assert_near(first(&pods, "pod.out-of-memory"), 10.0, 3.0);
    // A pod asks every 4 s, so its last answer is up to that much older than the pause.
    assert_near(first(&pods, "service.api-lost"), 20.0 + 20.0 - 2.0, 2.0);

    let nodes = "nodes = { repair-after = '60s', boot-time = '30s' }";
    let nodes =
        run((nodes, ""), &[("back", 0.2, "replicas = 1")], 3, &[(0, "power-off", "on = 'node-1'")]);
    // Heartbeats and the scans of the repair are each 10 s apart.
    let recreated = first(&nodes, "node.recreated");
    assert_near(recreated, 60.0, 20.0);
    let mut changes = nodes.outcome.state_changes.iter();
    let boot = changes.rfind(|it| (&*it.machine, &*it.process) == ("node-1", "kubelet"));
    assert_near(boot.expect("a kubelet").at - recreated, 30.0, 1.0);
}

#[test]
fn list_takes_the_cpu_time_of_its_objects() {
    let system = "cluster = { zones = ['a'], namespace = 'default', etcd-members = 1, apiservers = 1 }
        control-plane = { cpu-per-request = '5ms', cpu-per-object = '20ms' }
        number = [{ name = 'services', default = 1, min = 1, max = 1 }, { name = 'workers', default = 2, min = 2, max = 2 }]
        service = [{ name = 'back', replicas = 3 }]
        workload.patience = '5s'
        workload.journey = [{ name = 'list', entry = 'api-list', rate = 0.5, objective = 0.9, latency = '1ms' }]";
    let run = small_scenarios::run(system, 1, &[]);
    // Three pods and two proxies. Every answer is late, so the failures have its latency.
    let network = run.outcome.failures[0].latency - (0.005 + 5.0 * 0.02);
    assert!((0.0..0.01).contains(&network), "{network}");
}

#[test]
fn rollout_ends_when_its_pods_serve_or_is_unfinished() {
    let services = [
        ("slow", 1.0, "replicas = 1"),
        ("large", 1.0, "replicas = 2"),
        ("many", 1.0, "replicas = 1, cpu-request = 2"),
    ];
    let steps = [
        (0, "configure", "service = 'slow', set.start-time = '20s'"),
        (1, "configure", "service = 'large', set.cpu-request = 16"),
        (2, "scale", "service = 'many', replicas = 3"),
    ];
    let run = run(("nodes.cpu = 2", ""), &services, 1, &steps);
    assert_eq!(run.results(), [StepResult::Effect, StepResult::Unfinished, StepResult::Unfinished]);
    assert_near(run.outcome.steps[0].ended.expect("an end"), 25.0, 5.0);
    let page = run.page();
    assert!(
        page.contains("0 of 2 pods of large") && page.contains("2 of 3 pods of many"),
        "{page}"
    );
}

#[test]
fn no_apiserver_runs_only_until_one_starts() {
    let run = run(
        ("", ""),
        &[("back", 1.0, "replicas = 1")],
        1,
        &[(10, "upgrade-masters", "duration = '30s'")],
    );
    let [stopped, unreached] = &run.outcome.downtimes[..] else { panic!("{}", run.page()) };
    assert!(run.page().contains("no apiserver runs for 30 s from 14:00:10"), "{}", run.page());
    assert_eq!(unreached.why, "the load balancer reaches no apiserver");
    assert_eq!(stopped.end, Some(unreached.start));
}
