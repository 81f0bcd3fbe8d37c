//! Route streams and the kubelet's rate limit, in whole runs.

use serde_json::Value;

use super::program::anatomy;
use super::shop::{MANIFEST, Shop, prints, step};

fn outcome(arguments: &[&str]) -> Value {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("outcome.json").to_string_lossy().into_owned();
    prints(&[&["run", "--quiet", "--json", &file], arguments].concat(), &[]);
    serde_json::from_slice(&std::fs::read(file).expect("the outcome")).expect("JSON")
}

/// Whether the timeline has an event of this kind after the warm-up.
fn has_event(outcome: &Value, kind: &str) -> bool {
    let mut timeline = outcome["timeline"].as_array().expect("a timeline").iter();
    timeline.any(|it| it["kind"] == kind && it["at"].as_f64() >= Some(0.0))
}

fn check_example(name: &str, kind: &str, fix: &str) {
    let file = format!("{}/../../docs/examples/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let broken = outcome(&[&file]);
    assert_ne!(broken["severity"], "ok");
    assert!(has_event(&broken, kind), "{}", broken["timeline"]);
    assert_eq!(outcome(&[&file, "--set", fix])["severity"], "ok");
}

#[test]
#[ignore = "slow"]
fn node_routes_expire_while_the_only_typha_restarts() {
    check_example("wikimedia-2021", "routes.dropped", "typhas=3");
}

#[test]
#[ignore = "slow"]
fn proxies_stay_connected_to_a_dead_node() {
    check_example("linkerd-4674", "routes.dropped", "client-side-balancing=on");
}

#[test]
#[ignore = "slow"]
fn proxies_of_a_hung_pilot_miss_a_rollout() {
    check_example("istio-10126", "routes.frozen", "keepalive=10s");
}

#[test]
#[ignore = "slow"]
fn dns_fails_while_the_node_agent_restarts() {
    check_example("cilium-21059", "routes.dropped", "dns-grace=none");
}

#[test]
#[ignore = "slow"]
fn throttled_kubelet_delays_builds() {
    check_example("zalando-kubelet-2019", "kubelet.throttled", "kubelet-qps=50");
}

#[test]
fn readiness_probe_stalls_a_rollout_whose_pods_get_no_routes() {
    let services =
        "service = [{ name = 'web', calls = ['cart'] }, { name = 'pilot', replicas = 1 }]\n";
    let steps = step("+0s", "action = 'scale'\nservice = 'pilot'\nreplicas = 0")
        + &step("+10s", "action = 'configure'\nservice = 'web'\nset = { routes-from = 'pilot' }");
    let shop = Shop::with("routes-readiness", &format!("{services}{steps}"));
    let probed = MANIFEST.replace("livenessProbe", "readinessProbe");
    shop.write("shop.yaml", &probed.replace("replicas: 2", "replicas: 1"));
    let outcome = outcome(&[&shop.file]);
    assert!(has_event(&outcome, "routes.missing"));
    assert_eq!(outcome["severity"], "ok");
}

#[test]
fn source_closes_its_streams_after_its_api_grace() {
    let services = "service = [{ name = 'pilot', replicas = 1, api-grace = '10s' }, \
                    { name = 'web', routes-from = 'pilot', routes-grace = '5s' }]\n";
    let cut =
        "action = 'partition'\nfrom = 'service pilot'\nto = 'api-load-balancer'\nduration = '30s'";
    let shop = Shop::with("routes-api-grace", &(services.to_owned() + &step("+0s", cut)));
    let outcome = outcome(&[&shop.file]);
    assert!(has_event(&outcome, "routes.dropped") && has_event(&outcome, "routes.restored"));
}

#[test]
fn real_program_is_rejected_as_a_source_or_simulated_webhook() {
    for keys in ["name = 'web', routes-from = 'cart'", "name = 'cart', role = 'webhook'"] {
        let more = format!(
            "service = [{{ {keys} }}]\nimage = [{{ name = 'cart', command = '/bin/true' }}]"
        );
        let output = anatomy(&["check", &Shop::with("routes-real", &more).file]);
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("runs a real program"),
            "{output:?}"
        );
    }
}
