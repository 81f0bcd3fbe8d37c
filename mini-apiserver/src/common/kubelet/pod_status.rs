//! Extends the status of a pod to that of Kubernetes 1.35: all containers, further conditions, and lists
//! of addresses. The kubelet of 1.7 reports one container here, because a pod runs one program.

use serde_json::{Value, json};

use crate::common::rest_client::accessors;

/// Extends `status`. A condition that has the same value as in `previous` keeps its time.
pub(super) fn extend(pod: &Value, previous: &Value, status: &mut Value) {
    let program = status["containerStatuses"][0].take();
    let is_started = !program["state"]["waiting"].is_object();
    let containers = accessors::items(pod, "/spec/containers");
    let reports = containers.iter().map(|container| report(pod, container, program.clone()));
    status["containerStatuses"] = reports.collect();
    let reports = accessors::items(pod, "/spec/initContainers").iter().map(|container| {
        let mut program = program.clone();
        if container["restartPolicy"] != "Always" {
            program["ready"] = is_started.into();
            program["restartCount"] = 0.into();
            program["state"] = match (is_started, &status["startTime"]) {
                (true, time) => json!({ "terminated": {
                    "exitCode": 0, "reason": "Completed", "finishedAt": time, "startedAt": time,
                } }),
                (false, _) => json!({ "waiting": { "reason": "PodInitializing" } }),
            };
        }
        report(pod, container, program)
    });
    let reports: Vec<Value> = reports.collect();
    if !reports.is_empty() {
        status["initContainerStatuses"] = reports.into();
    }
    for (name, list) in [("hostIP", "hostIPs"), ("podIP", "podIPs")] {
        if let Some(ip) = status.get(name).cloned() {
            status[list] = json!([{ "ip": ip }]);
        }
    }
    let generation = &pod["metadata"]["generation"];
    status["observedGeneration"] = generation.clone();
    status["conditions"] = conditions(pod, previous, status);
}

/// Returns the status of a container with the state of the pod's program.
fn report(pod: &Value, container: &Value, mut program: Value) -> Value {
    let name = accessors::text(container, "/name");
    program["name"] = name.into();
    program["image"] = container["image"].clone();
    program["started"] = program["state"]["running"].is_object().into();
    if !program["state"]["waiting"].is_object() {
        program["containerID"] = format!("simulated://{}/{name}", accessors::uid(pod)).into();
    }
    program
}

fn conditions(pod: &Value, previous: &Value, status: &Value) -> Value {
    let is_finished = status["phase"] == "Succeeded";
    let is_ready = accessors::is_ready(&json!({ "status": status }));
    let reason = if is_finished { "PodCompleted" } else { "ContainersNotReady" };
    let condition = |name: &str, holds: bool| {
        let value = if holds { "True" } else { "False" };
        let mut known = accessors::items(previous, "/conditions").iter();
        let known = known.find(|known| known["type"] == name && known["status"] == value);
        let time = &known.unwrap_or(&status["conditions"][0])["lastTransitionTime"];
        let mut condition = json!({
            "type": name,
            "status": value,
            "lastTransitionTime": time,
            "observedGeneration": pod["metadata"]["generation"],
        });
        if !holds && name.ends_with("Ready") {
            condition["reason"] = reason.into();
        }
        condition
    };
    json!([
        condition("PodReadyToStartContainers", status["podIP"].is_string() && !is_finished),
        condition("Initialized", true),
        condition("Ready", is_ready),
        condition("ContainersReady", is_ready),
        condition("PodScheduled", true),
    ])
}
