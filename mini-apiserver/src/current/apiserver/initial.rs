//! The objects of a new cluster.

use apimachinery::apply::managed;
use serde_json::{Value, json};

use super::request::Target;
use super::server::Server;
use super::{write, writer};

const NAMESPACES: [&str; 4] = ["default", "kube-node-lease", "kube-public", "kube-system"];

/// Creates the objects that every cluster has, unless they exist. `port` is that of the apiserver.
pub async fn create_objects(server: &Server, port: u16) {
    for name in NAMESPACES {
        create(server, "", "namespaces", "", json!({ "metadata": { "name": name } })).await;
    }
    for (name, value, what) in [
        (
            "system-cluster-critical",
            2_000_000_000,
            "Used for system critical pods that must run in the cluster, but can be moved to another \
             node if necessary.",
        ),
        (
            "system-node-critical",
            2_000_001_000,
            "Used for system critical pods that must not be moved from their current node.",
        ),
    ] {
        let class = json!({ "metadata": { "name": name }, "value": value, "description": what });
        create(server, "scheduling.k8s.io", "priorityclasses", "", class).await;
    }
    let labels = json!({ "component": "apiserver", "provider": "kubernetes" });
    let ports = json!([{ "name": "https", "port": 443, "targetPort": port }]);
    let service = json!({
        "metadata": { "name": "kubernetes", "labels": labels },
        "spec": { "clusterIP": "10.96.0.1", "ports": ports },
    });
    create(server, "", "services", "default", service).await;
    let ip = server.env.ip().to_string();
    let ports = json!([{ "name": "https", "port": port, "protocol": "TCP" }]);
    let labels = json!({ "endpointslice.kubernetes.io/skip-mirror": "true" });
    let endpoints = json!({
        "metadata": { "name": "kubernetes", "labels": labels },
        "subsets": [{ "addresses": [{ "ip": ip }], "ports": ports }],
    });
    create(server, "", "endpoints", "default", endpoints).await;
    let labels = json!({ "kubernetes.io/service-name": "kubernetes" });
    let slice = json!({
        "metadata": { "name": "kubernetes", "labels": labels },
        "addressType": if server.env.ip().is_ipv4() { "IPv4" } else { "IPv6" },
        "endpoints": [{ "addresses": [ip], "conditions": { "ready": true } }],
        "ports": ports,
    });
    create(server, "discovery.k8s.io", "endpointslices", "default", slice).await;
}

async fn create(server: &Server, group: &str, plural: &str, namespace: &str, mut object: Value) {
    let catalog = server.catalog();
    let Some(resource) = catalog.find(group, "v1", plural) else { return };
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    if server.cache.get(&resource.key(namespace, name)).is_some() {
        return;
    }
    let target = Target {
        resource: resource.clone(),
        namespace: namespace.to_string(),
        name: name.to_string(),
        subresource: String::new(),
        is_watch: false,
    };
    if write::conform(resource, &mut object, &mut Vec::new()).is_ok() {
        let writer = writer::named(server, "kube-apiserver".to_string(), "");
        managed::update(resource, &writer, None, &mut object);
        // Another apiserver may have created it. If etcd fails, requests fail too.
        let _ = write::insert(server, &target, object, false).await;
    }
}
