//! Measures the schedules for each CPU minute of four example operators.
//!
//! It uses only faults, operators and methods that earlier releases of the library have too, so that the figures of
//! releases can be compared. Only `ignored-error` does more than in c2033d1: it also watches its children.
//! `ANATOMY_SCHEDULES` sets the number of schedules for each operator.

use anatomy::OperatorTest;
use example_operators::public_bugs::{former_leader, ignored_error};
use example_operators::{deployments, shards};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::{from_value, json};

const FAULTS: &str = "kill lost-answer conflict server-error apiserver-restart partition pause slow-clock \
                      expired-lease closed-watch delayed-watch expired-watch stale-cache";
/// The ticks of a second in `/proc` (`USER_HZ`).
const TICKS: f64 = 100.0;

/// Returns the CPU seconds of this process so far.
fn cpu_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().expect("utime and stime")).sum::<f64>()
        / TICKS
}

fn measure(name: &'static str, test: OperatorTest) {
    let test = test.faults(FAULTS.split_whitespace()).workload(move |client| async move {
        let meta = json!({ "name": "users", "labels": { "operator": name } });
        let parent = json!({ "metadata": meta, "data": { "shards": "3", "replicas": "3" } });
        let maps = Api::<ConfigMap>::default_namespaced(client);
        maps.create(&Default::default(), &from_value(parent).expect("a ConfigMap")).await.map(drop)
    });
    let start = cpu_seconds();
    let summary = test.try_test().expect("the operator is correct");
    let schedules = summary.single + summary.pairs;
    let rate = schedules as f64 * 60.0 / (cpu_seconds() - start);
    println!("{name:<14} {schedules:>4} schedules  {rate:>6.0} for each CPU minute");
}

fn main() {
    measure("shards", anatomy::operator(shards::run));
    measure("ignored-error", anatomy::operator(ignored_error::fixed));
    measure("deployments", anatomy::operator(deployments::run).nodes(2));
    measure("former-leader", anatomy::operator(former_leader::fixed).replicas(2));
}
