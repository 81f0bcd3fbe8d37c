//! Drops the fields of features that are off by default in Kubernetes 1.35 (`DropDisabledFields`).
//! An object that already has such a field keeps it.

use serde_json::Value;

use crate::{Resource, items};

const OF_PODS: [&str; 5] = [
    "workloadRef",
    "containers.lifecycle.stopSignal",
    "initContainers.lifecycle.stopSignal",
    "volumes.projected.sources.clusterTrustBundle",
    "volumes.projected.sources.podCertificate",
];
const OF_DEVICE_CLAIMS: [&str; 5] = [
    "requests.exactly.tolerations",
    "requests.exactly.capacity",
    "requests.firstAvailable.tolerations",
    "requests.firstAvailable.capacity",
    "constraints.distinctAttribute",
];

/// Returns paths in an object, each group with the path at which it begins. A path passes through lists.
fn paths(resource: &Resource) -> &'static [(&'static str, &'static [&'static str])] {
    match resource.id() {
        ("", "pods") => &[
            ("spec", &OF_PODS),
            ("status", &["allocatedResources", "resources", "extendedResourceClaimStatus"]),
            ("status.containerStatuses", &["allocatedResourcesStatus"]),
            ("status.initContainerStatuses", &["allocatedResourcesStatus"]),
            ("status.ephemeralContainerStatuses", &["allocatedResourcesStatus"]),
        ],
        ("", "podtemplates") => &[("template.spec", &OF_PODS)],
        ("", "nodes") => {
            &[("spec", &["configSource"]), ("status", &["config", "declaredFeatures"])]
        }
        ("apps", "statefulsets") => &[
            ("spec.template.spec", &OF_PODS),
            ("spec.updateStrategy.rollingUpdate", &["maxUnavailable"]),
        ],
        ("batch", "cronjobs") => &[("spec.jobTemplate.spec.template.spec", &OF_PODS)],
        ("apps" | "batch", _) | ("", "replicationcontrollers") => {
            &[("spec.template.spec", &OF_PODS)]
        }
        ("coordination.k8s.io", _) => &[("spec", &["strategy", "preferredHolder"])],
        ("discovery.k8s.io", _) => &[("endpoints", &["deprecatedTopology"])],
        ("resource.k8s.io", "deviceclasses") => &[("spec", &["extendedResourceName"])],
        ("resource.k8s.io", "resourceclaimtemplates") => {
            &[("spec.spec.devices", &OF_DEVICE_CLAIMS)]
        }
        ("resource.k8s.io", "resourceclaims") => &[
            ("spec.devices", &OF_DEVICE_CLAIMS),
            ("status", &["allocation.allocationTimestamp", "devices.shareID"]),
            (
                "status.allocation.devices.results",
                &["bindingConditions", "bindingFailureConditions", "shareID", "consumedCapacity"],
            ),
        ],
        ("resource.k8s.io", "resourceslices") => &[
            ("spec", &["perDeviceNodeSelection", "sharedCounters"]),
            (
                "spec.devices",
                &["consumesCounters", "nodeName", "nodeSelector", "allNodes", "taints"],
            ),
            ("spec.devices", &["bindsToNode", "bindingConditions", "bindingFailureConditions"]),
            ("spec.devices", &["allowMultipleAllocations"]),
        ],
        _ => &[],
    }
}

/// Drops the fields from `new` that `old` does not use.
pub fn drop(resource: &Resource, old: &Value, new: &mut Value) {
    for (start, paths) in paths(resource).iter().filter(|_| !resource.is_custom()) {
        for path in *paths {
            let path = start.split('.').chain(path.split('.'));
            if has(new, path.clone()) && !has(old, path.clone()) {
                remove(new, &path.collect::<Vec<_>>());
            }
        }
    }
}

fn has<'a>(value: &Value, mut path: impl Iterator<Item = &'a str> + Clone) -> bool {
    match value {
        Value::Null => false,
        Value::Array(_) if path.clone().next().is_some() => {
            items(value).any(|item| has(item, path.clone()))
        }
        _ => path.next().is_none_or(|name| has(&value[name], path)),
    }
}

fn remove(value: &mut Value, path: &[&str]) {
    match (value, path) {
        (Value::Array(items), _) => items.iter_mut().for_each(|item| remove(item, path)),
        (Value::Object(fields), [name]) => _ = fields.remove(*name),
        (Value::Object(fields), [name, rest @ ..]) => {
            fields.get_mut(*name).into_iter().for_each(|field| remove(field, rest));
        }
        _ => {}
    }
}
