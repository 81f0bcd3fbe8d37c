//! Pods: service quality, scheduling gates and resizing.

use serde_json::{Map, Value, json};

use super::{copy, replace};
use crate::quantity;

pub fn create(pod: &mut Value, now: &str) {
    pod["status"] = json!({ "phase": "Pending", "qosClass": qos_class(&pod["spec"]) });
    if pod["spec"]["schedulingGates"].as_array().is_some_and(|gates| !gates.is_empty()) {
        pod["status"]["conditions"] = json!([{
            "type": "PodScheduled",
            "status": "False",
            "reason": "SchedulingGated",
            "message": "Scheduling is blocked due to non-empty scheduling gates",
            "lastProbeTime": null,
            "lastTransitionTime": now,
        }]);
    }
}

/// Returns the class by which a node reclaims resources (pkg/apis/core/v1/helper/qos).
fn qos_class(spec: &Value) -> &'static str {
    let lists = [&spec["containers"], &spec["initContainers"]];
    let listed = lists.into_iter().flat_map(|list| list.as_array().into_iter().flatten());
    // The resources of the whole pod replace those of its containers.
    let containers: Vec<&Value> =
        if spec["resources"].is_object() { vec![spec] } else { listed.collect() };
    let (mut has_any, mut is_guaranteed) = (false, true);
    for container in containers {
        for resource in ["cpu", "memory"] {
            let amount = |kind: &str| {
                let text = container["resources"][kind][resource].as_str()?;
                quantity::nanos(text).ok().filter(|nanos| *nanos != 0)
            };
            let (request, limit) = (amount("requests"), amount("limits"));
            has_any |= request.is_some() || limit.is_some();
            is_guaranteed &= limit.is_some() && request == limit;
        }
    }
    match (has_any, is_guaranteed) {
        (false, _) => "BestEffort",
        (true, true) => "Guaranteed",
        (true, false) => "Burstable",
    }
}

/// Keeps the old pod except the resources of its containers. If containers are added, removed or
/// renamed, the new pod stays unchanged, and validation rejects it.
pub fn keep_all_but_resources(old: &Value, new: &mut Value) {
    let lists = ["containers", "initContainers"];
    let names = |pod: &Value| -> Vec<Value> {
        let containers =
            lists.iter().flat_map(|list| pod["spec"][*list].as_array().into_iter().flatten());
        containers.map(|container| container["name"].clone()).collect()
    };
    if names(old) != names(new) {
        return;
    }
    let resized = lists.map(|list| new["spec"][list].take());
    replace(old, new);
    for (list, resized) in lists.iter().zip(resized) {
        let Some(containers) = new["spec"][*list].as_array_mut() else {
            if let Some(spec) = new["spec"].as_object_mut() {
                Map::remove(spec, *list);
            }
            continue;
        };
        for (container, resized) in
            containers.iter_mut().zip(resized.as_array().into_iter().flatten())
        {
            copy(resized, container, "resources");
            copy(resized, container, "resizePolicy");
        }
    }
}
