//! The names of types in OpenAPI documents.

use crate::Resource;

/// Returns the name of the type of a resource's objects.
pub fn resource_type(resource: &Resource) -> String {
    if resource.is_custom() {
        let group: Vec<&str> = resource.group.rsplit('.').collect();
        return format!("{}.{}.{}", group.join("."), resource.version, resource.kind);
    }
    full_name(&format!("{}.{}.{}", package(&resource.group), resource.version, resource.kind))
}

/// Returns the name of a type in OpenAPI documents: `io.k8s.api.core.v1.Pod` for `core.v1.Pod`.
pub fn full_name(name: &str) -> String {
    let path = match name.split_once('.') {
        Some(("meta", _)) => "io.k8s.apimachinery.pkg.apis",
        Some(("apiextensions", _)) => "io.k8s.apiextensions-apiserver.pkg.apis",
        Some(("apiregistration", _)) => "io.k8s.kube-aggregator.pkg.apis",
        _ => "io.k8s.api",
    };
    format!("{path}.{name}")
}

/// Returns the Go package of a group.
pub fn package(group: &str) -> &str {
    if group.is_empty() { "core" } else { group.split('.').next().unwrap_or_default() }
}
