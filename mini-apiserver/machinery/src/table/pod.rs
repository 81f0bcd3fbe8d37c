//! The row of a pod, whose status is computed from its containers.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::age;
use super::cells::{count, text};
use crate::items;

/// Returns the conditions of the row of a finished pod.
pub fn conditions(pod: &Value) -> Option<Value> {
    let (reason, message) = match pod["status"]["phase"].as_str()? {
        "Succeeded" => ("Succeeded", "The pod has completed successfully."),
        "Failed" => ("Failed", "The pod failed."),
        _ => return None,
    };
    let condition =
        json!({ "type": "Completed", "status": "True", "reason": reason, "message": message });
    Some(json!([condition]))
}

fn has_condition(pod: &Value, name: &str) -> bool {
    items(&pod["status"]["conditions"])
        .any(|condition| condition["type"] == name && condition["status"] == "True")
}

/// Returns whether a status is that of a sidecar: an init container that runs beside the others.
fn sidecar_test(pod: &Value) -> impl Fn(&Value) -> bool {
    let containers = items(&pod["spec"]["initContainers"]);
    let sidecars = containers.filter(|container| container["restartPolicy"] == "Always");
    let names: BTreeSet<&str> =
        sidecars.map(|container| crate::text_of(container, "name")).collect();
    move |status| names.contains(crate::text_of(status, "name"))
}

/// Returns the number of ready containers and of all.
pub fn ready(pod: &Value, _: i64) -> Value {
    let is_sidecar = sidecar_test(pod);
    let sidecars = items(&pod["status"]["initContainerStatuses"])
        .filter(|status| is_sidecar(status) && status["started"] == true);
    let containers = items(&pod["status"]["containerStatuses"])
        .filter(|status| status["state"]["running"].is_object());
    let ready = sidecars.chain(containers).filter(|status| status["ready"] == true).count();
    let sidecars = items(&pod["spec"]["initContainers"])
        .filter(|container| container["restartPolicy"] == "Always");
    let total = count(&pod["spec"]["containers"]) + sidecars.count() as i64;
    format!("{ready}/{total}").into()
}

/// Returns the status.
pub fn status(pod: &Value, _: i64) -> Value {
    let status = &pod["status"];
    let mut reason = status["phase"].as_str().unwrap_or_default().to_string();
    if let Some(own) = status["reason"].as_str().filter(|own| !own.is_empty()) {
        reason = own.to_string();
    }
    let gated = |condition: &Value| {
        condition["type"] == "PodScheduled" && condition["reason"] == "SchedulingGated"
    };
    if items(&status["conditions"]).any(gated) {
        reason = "SchedulingGated".to_string();
    }
    let initializing = initializing(pod);
    let shows_containers = initializing.is_none() || has_condition(pod, "Initialized");
    reason = initializing.unwrap_or(reason);
    if shows_containers {
        let mut is_running = false;
        for container in items(&status["containerStatuses"]).rev() {
            let state = &container["state"];
            if let Some(waiting) = text_of(&state["waiting"]["reason"]) {
                reason = waiting;
            } else if state["terminated"].is_object() {
                reason = terminated(&state["terminated"]);
            } else if container["ready"] == true && state["running"].is_object() {
                is_running = true;
            }
        }
        if reason == "Completed" && is_running {
            let is_ready = has_condition(pod, "Ready");
            reason = if is_ready { "Running" } else { "NotReady" }.to_string();
        }
    }
    if pod["metadata"]["deletionTimestamp"].is_string() {
        let is_lost = status["reason"] == "NodeLost";
        let is_finished = matches!(status["phase"].as_str(), Some("Succeeded" | "Failed"));
        if is_lost {
            reason = "Unknown".to_string();
        } else if !is_finished {
            reason = "Terminating".to_string();
        }
    }
    reason.into()
}

fn text_of(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(str::to_string)
}

fn terminated(state: &Value) -> String {
    let number = |name: &str| state[name].as_i64().unwrap_or(0);
    match text_of(&state["reason"]) {
        Some(reason) => reason,
        None if number("signal") != 0 => format!("Signal:{}", number("signal")),
        None => format!("ExitCode:{}", number("exitCode")),
    }
}

/// Returns the status of a pod whose init containers have not finished.
fn initializing(pod: &Value) -> Option<String> {
    let total = count(&pod["spec"]["initContainers"]);
    let is_sidecar = sidecar_test(pod);
    for (index, container) in items(&pod["status"]["initContainerStatuses"]).enumerate() {
        let state = &container["state"];
        let end = &state["terminated"];
        if end.is_object() && end["exitCode"].as_i64().unwrap_or(0) == 0
            || is_sidecar(container) && container["started"] == true
        {
            continue;
        }
        if end.is_object() {
            return Some(format!("Init:{}", terminated(end)));
        }
        return Some(match text_of(&state["waiting"]["reason"]) {
            Some(reason) if reason != "PodInitializing" => format!("Init:{reason}"),
            _ => format!("Init:{index}/{total}"),
        });
    }
    None
}

/// Returns the number of restarts, with the age of the last one.
pub fn restarts(pod: &Value, now: i64) -> Value {
    let is_sidecar = sidecar_test(pod);
    // The restarts of other init containers count until they have finished.
    let is_initializing = initializing(pod).is_some() && !has_condition(pod, "Initialized");
    let init = items(&pod["status"]["initContainerStatuses"])
        .filter(|status| is_initializing || is_sidecar(status));
    let statuses = init.chain(items(&pod["status"]["containerStatuses"]));
    let (mut restarts, mut last) = (0, None);
    for status in statuses {
        restarts += status["restartCount"].as_i64().unwrap_or(0);
        last = last.max(age::seconds(&status["lastState"]["terminated"]["finishedAt"]));
    }
    match last {
        Some(last) if restarts != 0 => {
            format!("{restarts} ({} ago)", age::duration(now - last)).into()
        }
        _ => restarts.to_string().into(),
    }
}

/// Returns the first address.
pub fn address(pod: &Value, _: i64) -> Value {
    text(&pod["status"]["podIPs"][0]["ip"], pod["status"]["podIP"].as_str().unwrap_or("<none>"))
}

/// Returns the node.
pub fn node(pod: &Value, _: i64) -> Value {
    text(&pod["spec"]["nodeName"], "<none>")
}

/// Returns the node that preemption reserves for the pod.
pub fn nominated_node(pod: &Value, _: i64) -> Value {
    text(&pod["status"]["nominatedNodeName"], "<none>")
}

/// Returns the number of readiness gates that are open, and of all.
pub fn readiness_gates(pod: &Value, _: i64) -> Value {
    let gates = items(&pod["spec"]["readinessGates"]);
    let names: Vec<&str> = gates.filter_map(|gate| gate["conditionType"].as_str()).collect();
    if names.is_empty() {
        return "<none>".into();
    }
    let met = items(&pod["status"]["conditions"]).filter(|condition| condition["status"] == "True");
    let met: BTreeSet<&str> = met.map(|condition| crate::text_of(condition, "type")).collect();
    let open = names.iter().filter(|name| met.contains(*name)).count();
    format!("{open}/{}", names.len()).into()
}
