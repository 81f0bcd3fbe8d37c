//! Decides which workloads an object applies to.

use apimachinery::selector::Selector;
use harness_scenario::manifests::{Manifests, texts_below};
use serde_json::{Value, json};

use crate::interactions::fixes::Workload;
use crate::interactions::objects::text;

/// The kinds that a workload refers to, each with the fields that name them.
const REFERENCES: [(&str, &[&str]); 6] = [
    ("ConfigMap", &["configMap", "configMapRef", "configMapKeyRef"]),
    ("PersistentVolumeClaim", &["claimName"]),
    ("PriorityClass", &["priorityClassName"]),
    ("Secret", &["secret", "secretRef", "secretKeyRef", "imagePullSecrets"]),
    ("ServiceAccount", &["serviceAccount", "serviceAccountName"]),
    ("StorageClass", &["storageClassName"]),
];

/// Returns whether an object other than a workload applies to one in the same manifests.
pub(super) fn applies(manifests: &Manifests, object: &Value, workload: &Workload<'_>) -> bool {
    let name = text(&object["metadata"]["name"]);
    let namespace = object["metadata"]["namespace"].as_str();
    if namespace.is_some_and(|own| own != workload.installed.namespace) {
        return false;
    }
    let selects =
        |selector: &Value| Selector::of_labels(selector).matches_labels(workload.labels());
    let spec = &object["spec"];
    if is_custom(manifests, object) {
        // One that names no workload, such as a mesh policy without a selector, may apply to all.
        let mut all =
            manifests.workloads.iter().filter_map(|own| Workload::of(manifests, &own.service));
        return names(spec, workload)
            || namespace.is_some() && !all.any(|other| names(spec, &other));
    }
    match text(&object["kind"]) {
        "Service" => {
            spec["selector"].is_object() && selects(&json!({ "matchLabels": spec["selector"] }))
        }
        "NetworkPolicy" => selects(&spec["podSelector"]),
        "PodDisruptionBudget" => workload.budgets().any(|budget| budget == object),
        "HorizontalPodAutoscaler" => workload.autoscaler() == Some(object),
        "ResourceQuota" | "LimitRange" => true,
        "Namespace" => name == workload.installed.namespace,
        "Ingress" => names(spec, workload),
        kind => REFERENCES.iter().any(|(own, fields)| {
            *own == kind && texts_below(&workload.object["spec"], fields).contains(&name)
        }),
    }
}

/// Returns whether an object's kind is not one of Kubernetes' own.
pub(super) fn is_custom(manifests: &Manifests, object: &Value) -> bool {
    manifests.resource_of(object).is_none_or(|resource| resource.is_custom)
}

/// Returns whether a text in `spec` is the name of a workload or the host of its Service.
fn names(spec: &Value, workload: &Workload<'_>) -> bool {
    let route = workload.route().map(|service| text(&service["metadata"]["name"]));
    let mut hosts = texts_below(spec, &[]).into_iter().filter_map(|text| text.split('.').next());
    hosts.any(|host| host == workload.installed.name || Some(host) == route)
}
