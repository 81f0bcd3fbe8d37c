//! Pods: tolerations, selectors, profiles, service quality, scheduling gates and resizing.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::{copy, replace};
use crate::{items, quantity, text_of};

/// The annotations by which containers got their AppArmor profiles before there was a field.
pub const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";
/// The taints that a pod tolerates for a while, so that a short failure does not evict it.
const TOLERATED: [&str; 2] = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Returns all containers of a pod, each with its list and its index there.
pub fn containers(spec: &Value) -> impl Iterator<Item = (&'static str, usize, &Value)> {
    let of = move |list| items(&spec[list]).enumerate().map(move |(index, it)| (list, index, it));
    ["initContainers", "containers", "ephemeralContainers"].into_iter().flat_map(of)
}

/// Returns the terms of the affinity of a pod to others, and of its anti-affinity.
pub fn affinity_terms(spec: &Value) -> impl Iterator<Item = &Value> {
    ["podAffinity", "podAntiAffinity"].into_iter().flat_map(move |kind| {
        let affinity = &spec["affinity"][kind];
        items(&affinity[REQUIRED])
            .chain(items(&affinity[PREFERRED]).map(|it| &it["podAffinityTerm"]))
    })
}

fn items_mut<'a>(
    of: Option<&'a mut Value>,
    list: &str,
) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    of.and_then(|of| of.get_mut(list)).and_then(Value::as_array_mut).into_iter().flatten()
}

fn push(object: &mut Value, list: &str, item: Value) {
    match object[list].as_array_mut() {
        Some(items) => items.push(item),
        None => object[list] = json!([item]),
    }
}

fn tolerates(spec: &Value, taint: &str) -> bool {
    items(&spec["tolerations"]).any(|toleration| {
        (toleration["key"].is_null() || toleration["key"] == taint)
            && (toleration["effect"].is_null() || toleration["effect"] == "NoExecute")
    })
}

/// Lets a pod stay for five minutes on a node that is not ready or not reachable, unless its `spec`
/// says otherwise (the admission plugin `DefaultTolerationSeconds`).
pub fn add_tolerations(spec: &mut Value) {
    for taint in TOLERATED {
        if !tolerates(spec, taint) {
            let toleration = json!({
                "key": taint,
                "operator": "Exists",
                "effect": "NoExecute",
                "tolerationSeconds": 300,
            });
            push(spec, "tolerations", toleration);
        }
    }
}

/// A client that writes its original pod again does not remove what admission has added.
pub fn update(old: &Value, new: &mut Value) {
    let (old, new) = (&old["spec"], &mut new["spec"]);
    for field in ["priority", "preemptionPolicy"] {
        if new.get(field).is_none() {
            copy(old, new, field);
        }
    }
    if TOLERATED.iter().all(|taint| tolerates(old, taint)) {
        add_tolerations(new);
    }
}

/// Keeps the fields of a status that older clients do not know.
pub fn keep_status(old: &Value, new: &mut Value) {
    for field in ["qosClass", "observedGeneration"] {
        if new.get(field).is_none() {
            copy(old, new, field);
        }
    }
    let old: BTreeMap<_, _> =
        items(&old["conditions"]).map(|it| (text_of(it, "type"), it)).collect();
    for condition in items_mut(Some(new), "conditions") {
        if let (Some(old), None) =
            (old.get(text_of(condition, "type")), condition.get("observedGeneration"))
        {
            copy(old, condition, "observedGeneration");
        }
    }
}

/// Adds the pod's own values of `matchLabelKeys` and `mismatchLabelKeys` to the selectors beside them.
fn add_label_keys(spec: &mut Value, labels: &Value) {
    let extend = |term: &mut Value| {
        for (list, operator) in [("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")] {
            let keys = term.get(list).cloned().unwrap_or_default();
            let Some(selector) = term.get_mut("labelSelector") else { return };
            for key in items(&keys).filter_map(Value::as_str) {
                // A longer value is refused anyway, and would be copied for each key.
                if let Some(value) = labels[key].as_str().filter(|value| value.len() <= 63) {
                    let expression = json!({ "key": key, "operator": operator, "values": [value] });
                    push(selector, "matchExpressions", expression);
                }
            }
        }
    };
    items_mut(Some(spec), "topologySpreadConstraints").for_each(extend);
    for kind in ["podAffinity", "podAntiAffinity"] {
        let Some(affinity) = spec.get_mut("affinity").and_then(|it| it.get_mut(kind)) else {
            continue;
        };
        items_mut(Some(affinity), REQUIRED).for_each(extend);
        items_mut(Some(affinity), PREFERRED)
            .filter_map(|it| it.get_mut("podAffinityTerm"))
            .for_each(extend);
    }
}

fn add_app_armor_profiles(spec: &mut Value, annotations: &Value) {
    let of_pod = spec.get("securityContext").and_then(|it| it.get("appArmorProfile")).cloned();
    for list in ["initContainers", "containers"] {
        for container in items_mut(Some(spec), list) {
            let text = text_of(annotations, &format!("{APP_ARMOR}{}", text_of(container, "name")));
            let profile = match (text, text.strip_prefix("localhost/")) {
                ("unconfined", _) => json!({ "type": "Unconfined" }),
                ("runtime/default", _) => json!({ "type": "RuntimeDefault" }),
                (_, Some(name)) if !name.is_empty() => {
                    json!({ "type": "Localhost", "localhostProfile": name })
                }
                _ => continue,
            };
            let own = container.get("securityContext").and_then(|it| it.get("appArmorProfile"));
            if own.is_none() && of_pod.as_ref() != Some(&profile) {
                container["securityContext"]["appArmorProfile"] = profile;
            }
        }
    }
}

pub fn create(pod: &mut Value, now: &str) {
    let mut spec = pod["spec"].take();
    let meta = pod.get("metadata").unwrap_or(&Value::Null);
    add_label_keys(&mut spec, &meta["labels"]);
    if meta["annotations"].is_object() && spec.get("os").is_none_or(|os| os["name"] != "windows") {
        add_app_armor_profiles(&mut spec, &meta["annotations"]);
    }
    pod["spec"] = spec;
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
pub fn qos_class(spec: &Value) -> &'static str {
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
