//! Applies LimitRanges to new pods and claims (kubernetes 1.35 `plugin/pkg/admission/limitranger`).

use std::cmp::Ordering;

use serde_json::{Value, json};

use crate::{items, quantity};

/// The annotation that lists what has been added to a pod.
const ANNOTATION: &str = "kubernetes.io/limit-ranger";

/// Adds the default requests and limits to the containers of a pod. `limits` are the items of all
/// LimitRanges in its namespace.
pub fn add_defaults(limits: &[&Value], pod: &mut Value) {
    let mut added = Vec::new();
    for (list, name) in [("containers", "container"), ("initContainers", "init container")] {
        let containers = pod["spec"].get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            for (kind, default) in [("requests", "defaultRequest"), ("limits", "default")] {
                let mut names = Vec::new();
                let items = limits.iter().filter(|limit| limit["type"] == "Container");
                for (resource, amount) in
                    items.filter_map(|item| item[default].as_object()).flatten()
                {
                    // Without a request, a limit is also the request.
                    let is_limited = !container["resources"]["limits"][resource].is_null();
                    if !is_limited && container["resources"][kind][resource].is_null() {
                        container["resources"][kind][resource] = amount.clone();
                        names.push(resource.as_str());
                    }
                }
                if !names.is_empty() {
                    let (names, kind) = (names.join(", "), kind.trim_end_matches('s'));
                    let container = container["name"].as_str().unwrap_or_default();
                    added.push(format!("{names} {kind} for {name} {container}"));
                }
            }
        }
    }
    if !added.is_empty() {
        let text = format!("LimitRanger plugin set: {}", added.join("; "));
        pod["metadata"]["annotations"][ANNOTATION] = text.into();
    }
}

/// Returns why LimitRanges forbid a pod or a claim.
pub fn refusal(limits: &[&Value], plural: &str, object: &Value) -> Option<String> {
    let mut faults = Vec::new();
    for limit in limits {
        let kind = limit["type"].as_str().unwrap_or_default();
        match (plural, kind) {
            ("pods", "Container") => {
                let lists = ["containers", "initContainers"].map(|list| &object["spec"][list]);
                for container in lists.into_iter().flat_map(items) {
                    check(limit, kind, &container["resources"], &mut faults);
                }
            }
            ("persistentvolumeclaims", "PersistentVolumeClaim") => {
                let requests = &object["spec"]["resources"]["requests"];
                let resources = json!({ "requests": requests, "limits": requests });
                check(limit, kind, &resources, &mut faults);
            }
            _ => {}
        }
    }
    match &faults[..] {
        [] => None,
        [fault] => Some(fault.clone()),
        faults => Some(format!("[{}]", faults.join(", "))),
    }
}

fn check(limit: &Value, kind: &str, resources: &Value, faults: &mut Vec<String>) {
    let amount = |value: &Value| quantity::nanos(value.as_str().unwrap_or_default()).unwrap_or(0);
    // A minimum needs a request, and a maximum needs a limit.
    let rules = [
        ("min", "minimum", Ordering::Less, ["request", "limit"]),
        ("max", "maximum", Ordering::Greater, ["limit", "request"]),
    ];
    for (field, word, wrong, order) in rules {
        for (name, bound) in limit[field].as_object().into_iter().flatten() {
            let text = bound.as_str().unwrap_or_default();
            let rule = format!("{word} {name} usage per {kind} is {text}");
            let [first, second] = order.map(|of| (of, &resources[format!("{of}s")][name]));
            if first.1.is_null() {
                faults.push(format!("{rule}.  No {} is specified", first.0));
                continue;
            }
            let mut values = [first, second].into_iter().filter(|(_, value)| !value.is_null());
            if let Some((of, value)) =
                values.find(|(_, value)| amount(value).cmp(&amount(bound)) == wrong)
            {
                let value = value.as_str().unwrap_or_default();
                faults.push(format!("{rule}, but {of} is {value}"));
            }
        }
    }
}

#[test]
fn container_gets_defaults_and_has_to_respect_the_bounds() {
    let limit = json!({
        "type": "Container",
        "default": { "cpu": "1" },
        "defaultRequest": { "cpu": "100m" },
        "min": { "cpu": "50m" },
        "max": { "cpu": "2", "memory": "1Gi" },
    });
    let mut pod = json!({ "metadata": {}, "spec": { "containers": [{ "name": "a" }] } });
    add_defaults(&[&limit], &mut pod);
    let resources = json!({ "requests": { "cpu": "100m" }, "limits": { "cpu": "1" } });
    assert_eq!(pod["spec"]["containers"][0]["resources"], resources);
    assert_eq!(
        pod["metadata"]["annotations"][ANNOTATION],
        "LimitRanger plugin set: cpu request for container a; cpu limit for container a"
    );
    let refused = refusal(&[&limit], "pods", &pod).expect("there is no limit on memory");
    assert_eq!(refused, "maximum memory usage per Container is 1Gi.  No limit is specified");
    pod["spec"]["containers"][0]["resources"] =
        json!({ "requests": { "cpu": "10m" }, "limits": { "cpu": "3", "memory": "1Gi" } });
    assert_eq!(
        refusal(&[&limit], "pods", &pod).as_deref(),
        Some(
            "[minimum cpu usage per Container is 50m, but request is 10m, maximum cpu usage per \
             Container is 2, but limit is 3]"
        )
    );
}
