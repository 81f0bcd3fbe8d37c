//! Measures the schedules for each CPU minute of four example operators, and of one with megabytes of definitions.
//!
//! It uses only faults, operators and methods that earlier releases of the library have too, so that the figures of
//! releases can be compared. Only `ignored-error` does more than in c2033d1: it also watches its children.
//! `ANATOMY_SCHEDULES` sets the number of schedules for each operator.

use anatomy::OperatorTest;
use example_operators::public_bugs::{former_leader, ignored_error};
use example_operators::{deployments, shards};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::{Map, Value, from_value, json};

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

/// Returns a definition of 400 kB, which is usual for one that contains the template of a pod.
fn large_definition(number: usize) -> Value {
    let object = |count: usize, field: &Value| {
        let fields = Map::from_iter((0..count).map(|it| (format!("field{it}"), field.clone())));
        json!({ "type": "object", "properties": fields })
    };
    let text = json!({ "type": "string", "description": "A field of the example. ".repeat(6) });
    let schema = object(10, &object(15, &object(14, &text)));
    let version = json!({ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } });
    let names = json!({ "plural": format!("large{number}s"), "kind": format!("Large{number}") });
    let spec = json!({ "group": "example.com", "scope": "Namespaced", "names": names, "versions": [version] });
    json!({ "metadata": { "name": format!("large{number}s.example.com") }, "spec": spec })
}

fn measure(name: &'static str, test: OperatorTest) {
    measure_as(name, name, test);
}

fn measure_as(label: &str, name: &'static str, test: OperatorTest) {
    let test = test.faults(FAULTS.split_whitespace()).workload(move |client| async move {
        let meta = json!({ "name": "users", "labels": { "operator": name } });
        let parent = json!({ "metadata": meta, "data": { "shards": "3", "replicas": "3" } });
        let maps = Api::<ConfigMap>::default_namespaced(client);
        maps.create(&Default::default(), &from_value(parent).expect("a ConfigMap")).await.map(drop)
    });
    let start = cpu_seconds();
    let summary = test.run().expect("the operator is correct");
    let schedules = summary.single + summary.pairs;
    let rate = schedules as f64 * 60.0 / (cpu_seconds() - start);
    println!("{label:<18} {schedules:>4} schedules  {rate:>6.0} for each CPU minute");
}

fn main() {
    measure("shards", anatomy::operator(shards::run));
    measure("ignored-error", anatomy::operator(ignored_error::fixed));
    measure("deployments", anatomy::operator(deployments::run).nodes(2));
    measure("former-leader", anatomy::operator(former_leader::fixed).replicas(2));
    let large =
        (0..10).map(large_definition).fold(anatomy::operator(shards::run), OperatorTest::crd);
    measure_as("shards, 4 MB CRDs", "shards", large.schedules(60));
}
