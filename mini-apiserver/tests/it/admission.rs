//! Tests of webhooks, admission policies and answers in protobuf.
//!
//! The scenarios of `webhooks`, `policies`, `conversion`, `owners` and `texts` run against the program, and with the same
//! assertions against kube-apiserver if it is installed.

mod conversion;
mod hook;
mod owners;
mod policies;
mod simulated;
mod texts;
mod webhooks;

use std::time::Duration;

use serde_json::{Value, json};

use crate::program::Program;
use crate::upstream::{Answer, Client, Options, Upstream};
use hook::Hook;

const CONFIGURATIONS: &str = "/apis/admissionregistration.k8s.io/v1";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// Repeats a request until its answer is as wanted: kube-apiserver applies a configuration with a delay.
#[expect(clippy::disallowed_methods, reason = "the server is another process")]
fn until(mut request: impl FnMut() -> Answer, is_done: impl Fn(&Answer) -> bool) -> Answer {
    for _ in 0..1200 {
        let answer = request();
        if is_done(&answer) {
            return answer;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    panic!("the answer is still {}", request().body);
}

fn create(client: &mut Client, path: &str, object: &Value) -> Value {
    let answer = client.send("POST", path, object);
    assert_eq!(answer.status, 201, "{path}: {}", answer.body);
    answer.body
}

/// Returns a ConfigMap with the label by which the webhooks and policies of a case select it.
fn map(case: &str) -> Value {
    json!({ "metadata": { "name": case, "labels": { "case": case } } })
}

fn message(answer: &Answer) -> &str {
    answer.body["message"].as_str().unwrap_or_default()
}

#[track_caller]
fn assert_refused(answer: &Answer, code: u16, part: &str) {
    let is_expected = answer.status == code && message(answer).contains(part);
    assert!(is_expected, "expected {code} with {part:?}, got {} {}", answer.status, answer.body);
}

fn warnings(answer: &Answer) -> String {
    answer.header("warning").collect::<Vec<_>>().join("\n")
}

type Scenario = fn(&mut Client, &Hook);

const SCENARIOS: [Scenario; 18] = [
    webhooks::bad_answers,
    webhooks::closed_connections,
    webhooks::mutation,
    webhooks::operations,
    policies::decisions,
    policies::invalid_expressions,
    conversion::versions,
    conversion::default_status,
    owners::renamed_fields,
    owners::retired_versions,
    owners::autoscalers,
    owners::unowned_metadata,
    texts::patterns,
    texts::formats,
    texts::yaml,
    texts::values,
    texts::warnings_about_pods,
    texts::pod_security,
];

/// Runs all scenarios, also after one has failed.
fn run(client: impl Fn() -> Client) {
    let hook = Hook::start();
    until(|| client().get("/api/v1/namespaces/default"), |answer| answer.status == 200);
    let failed = SCENARIOS.iter().filter(|scenario| {
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| scenario(&mut client(), &hook)))
            .is_err()
    });
    assert_eq!(failed.count(), 0);
}

#[test]
#[ignore = "slow"]
fn webhooks_policies_and_conversions_work() {
    let program = Program::plain("admission", &["--no-nodes"]);
    run(|| Client::plain(program.address()));
}

#[test]
#[ignore = "slow"]
fn kube_apiserver_passes_the_same_scenarios() {
    let Some(upstream) = Upstream::start(Options::default()) else { return };
    run(|| upstream.client());
}
