//! Fails a test whose objects are broken without faults. Every comparison would otherwise be with a broken state.

use apimachinery::items;
use harness_containers::Selector;
use mini_apiserver::rest_client::accessors::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::check::Check;
use super::evidence::{BaselineRun, Evidence, Purpose};
use super::{requests, violations};
use crate::operator::setup::case::Operator;
use crate::operator::setup::workloads::simulated;
use crate::operator::state::conditions::{bad_condition, describe_condition};
use crate::operator::state::mirror::Change;
use crate::operator::state::objects::{Objects, without_group};
use crate::search::{RunResult, Violation};

pub(crate) const NAME: &str = "health";
pub(super) const RULE: &str = "In the baseline, no pod that runs a real binary and none of the operator's custom resources stays unhealthy.";

/// What programs log if they ask for a host outside of the cluster.
const UNREACHABLE: [&str; 6] = [
    "network is unreachable",
    "enetunreach",
    "no such host",
    "name or service not known",
    "name resolution",
    "unknownhostexception",
];

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Health;

impl Check for Health {
    fn in_baseline(&self, case: &Operator, run: &BaselineRun) -> Option<Violation> {
        if run.purpose != Purpose::First || !case.has(requests::NAME) || run.evidence.lacks_parts {
            return None;
        }
        find_broken(&run.result, &run.evidence)
    }
}

fn is_real(pod: &Value, programs: &[Selector]) -> bool {
    ["initContainers", "containers"].iter().all(|it| simulated(pod, it, programs).next().is_none())
}

/// Says why a pod that should run does not.
fn describe_pod(pod: &Value, objects: &Objects) -> Option<String> {
    let is_task = items(&pod["metadata"]["ownerReferences"]).any(|it| it["kind"] == "Job");
    (!is_task && pod["status"]["phase"] != "Succeeded").then_some(())?;
    let mut statuses = items(&pod["status"]["initContainerStatuses"])
        .filter(|it| it["state"]["terminated"]["exitCode"] != 0)
        .chain(items(&pod["status"]["containerStatuses"]));
    let status = statuses.find(|it| it["ready"] == false)?;
    let exit =
        ["state", "lastState"].iter().find_map(|it| status[it]["terminated"]["exitCode"].as_i64());
    let how = match (exit, status["state"]["waiting"]["reason"].as_str()) {
        (Some(code), _) => format!("is not ready, and exited with status {code}"),
        (None, Some(reason)) => format!("does not start: {reason}"),
        (None, None) => "is not ready".to_owned(),
    };
    let probes = objects.list("events").filter(|it| {
        it["reason"] == "Unhealthy" && it["involvedObject"]["uid"] == pod["metadata"]["uid"]
    });
    let probe = probes.max_by_key(|it| text(it, "/lastTimestamp"));
    let probe: String = probe
        .iter()
        .map(|it| format!("; {}", text(it, "/message").trim().replace('\n', " ")))
        .collect();
    Some(format!("the container `{}` {how}{probe}", text(status, "/name")))
}

fn describe_resource(object: &Value) -> Option<String> {
    let phase = text(object, "/status/phase");
    let has_failed = ["Fail", "Error"].iter().any(|it| phase.starts_with(it));
    let condition = bad_condition(object, false).map(describe_condition);
    condition.or_else(|| has_failed.then(|| format!("the phase is {phase}")))
}

/// Returns whether an object waits for a node, or for a controller that the cluster does not have.
fn waits_for_others(key: &str, object: &Value, is_created: bool) -> bool {
    let lacks_address = object["status"]["loadBalancer"]["ingress"].is_null();
    match key.split('/').next().unwrap_or_default() {
        "pods" => object["spec"]["nodeName"].is_null(),
        "services" => object["spec"]["type"] == "LoadBalancer" && lacks_address,
        "ingresses" => lacks_address,
        _ => key != without_group(key) && is_created && object["status"].is_null(),
    }
}

/// Finds the pods and the program's own resources that stay broken, unless something simulated or absent can be the
/// cause. [`doubts`](super::doubts) warns in either case.
fn find_broken(run: &RunResult, evidence: &Evidence) -> Option<Violation> {
    let (end, programs) = (&evidence.last, &evidence.programs);

    let has_written = |key: &str, fits: fn(&Change) -> bool| {
        let mut changes = evidence.changes.iter().filter(|it| it.key == key && fits(it));
        changes.any(|it| it.is_by_program(&run.history))
    };
    let is_whole = || end.objects.list("pods").all(|pod| is_real(pod, programs));
    let broken = end.written().filter_map(|(key, stored)| {
        let object = stored.value();
        let why = match key.starts_with("pods/") {
            true => describe_pod(object, &end.objects).filter(|_| is_real(object, programs)),
            false if key == without_group(key) => None,
            false => describe_resource(object).filter(|_| has_written(key, |_| true) && is_whole()),
        };
        Some((key.as_str(), format!("{key}: {}", why?)))
    });
    let title = "objects stay unhealthy in the baseline run".to_owned();
    let found = violations::unhealthy(NAME, title, broken.collect())?;
    let is_waiting = end.written().any(|(key, it)| {
        waits_for_others(key, it.value(), has_written(key, |change| change.before.is_none()))
    });
    // The names of pods do not resolve while they are broken.
    let is_cut_off = run
        .log
        .iter()
        .map(|line| line.text.to_lowercase())
        .any(|line| UNREACHABLE.iter().any(|it| line.contains(it)) && !line.contains(".svc"));
    (!is_waiting && !is_cut_off).then_some(found)
}

#[test]
fn failed_probe_is_named_beside_the_exit_that_it_causes() {
    use serde_json::json;
    let exit = json!({ "terminated": { "exitCode": 0 } });
    let statuses = json!([{ "name": "db", "ready": false, "lastState": exit }]);
    let pod = json!({ "metadata": { "uid": "1" }, "status": { "containerStatuses": statuses } });
    let events = ["1", "2"].map(|uid| {
        let message = format!("Liveness probe failed: no script {uid}");
        let event =
            json!({ "reason": "Unhealthy", "involvedObject": { "uid": uid }, "message": message });
        (format!("events/d/{uid}"), event)
    });
    let objects = crate::operator::compare::end_state::tests::state(events).objects;
    let line = describe_pod(&pod, &objects).expect("it is not ready");
    assert!(line.ends_with("status 0; Liveness probe failed: no script 1"), "{line}");
}
