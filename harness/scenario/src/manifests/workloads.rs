//! The workloads of manifests as services.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{items, ports, text};

/// A Deployment, a StatefulSet or a DaemonSet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InstalledWorkload {
    /// Its name in the scenario: its own, after its namespace if another workload has the same.
    pub service: String,
    /// `Deployment`.
    pub kind: String,
    /// Its namespace.
    pub namespace: String,
    /// The name of the object.
    pub name: String,
    /// The number of its pods in its manifest; none for a DaemonSet.
    pub replicas: Option<u32>,
    /// The names of the containers that run beside the one that serves.
    pub sidecars: Vec<String>,
    /// The Service through which it is called: `NAMESPACE/NAME`.
    pub route: Option<String>,
    /// Whether it exists before the first act.
    pub is_installed: bool,
    /// The ports that its first manifest uses without declaring them. Its pods are taken to listen on them.
    pub assumed_ports: BTreeSet<u64>,
}

/// Returns the containers of a pod or a pod template that run for as long as it does.
pub fn server_containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let init = items(pod, "/spec/initContainers").iter();
    items(pod, "/spec/containers").iter().chain(init.filter(|it| it["restartPolicy"] == "Always"))
}

/// Returns the container of a pod or a pod template that serves the requests of `workload`.
pub fn main_container<'v>(pod: &'v Value, workload: &str) -> &'v Value {
    let all = items(pod, "/spec/containers");
    let named = |name: &str| all.iter().find(|container| container["name"] == name);
    let marked = pod["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    let with_ports = || all.iter().find(|container| !items(container, "/ports").is_empty());
    let main = marked.and_then(named).or_else(|| named(workload)).or_else(with_ports);
    main.or(all.first()).unwrap_or(&Value::Null)
}

impl InstalledWorkload {
    /// Returns the workloads among objects that have their namespaces. The first `installed` of them exist before
    /// the first act.
    pub(crate) fn among(objects: &[Value], installed: usize) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for (n, object) in objects.iter().enumerate() {
            let kind = text(object, "/kind");
            let [namespace, name] =
                ["/metadata/namespace", "/metadata/name"].map(|field| text(object, field));
            let is_same =
                |it: &Self| (&*it.kind, &*it.namespace, &*it.name) == (kind, namespace, name);
            if object["apiVersion"] != "apps/v1"
                || !["Deployment", "StatefulSet", "DaemonSet"].contains(&kind)
                || all.iter().any(is_same)
            {
                continue;
            }
            let template = &object["spec"]["template"];
            let main = main_container(template, name);
            let sidecars = server_containers(template).filter(|it| it["name"] != main["name"]);
            let names = [name.to_owned(), format!("{namespace}-{name}"), format!("{name}-{n}")];
            let mut names = names.into_iter().map(|it| it.replace('.', "-"));
            let service = names.find(|it| all.iter().all(|known| known.service != *it));
            let replicas = object["spec"]["replicas"].as_u64().unwrap_or(1) as u32;
            let route = route(object, objects);
            all.push(InstalledWorkload {
                assumed_ports: ports::undeclared(object, route)
                    .into_iter()
                    .map(|it| it.0)
                    .collect(),
                service: service.unwrap_or_default(),
                kind: kind.to_owned(),
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                replicas: (kind != "DaemonSet").then_some(replicas),
                sidecars: sidecars.map(|it| text(it, "/name").to_owned()).collect(),
                route: route.map(|it| format!("{namespace}/{}", text(it, "/metadata/name"))),
                is_installed: n < installed,
            });
        }
        all
    }

    /// Whether an object is a version of this workload.
    pub(crate) fn is_defined_by(&self, object: &Value) -> bool {
        let fields = ["/kind", "/metadata/namespace", "/metadata/name"].map(|it| text(object, it));
        fields == [&self.kind, &self.namespace, &self.name]
    }

    /// Returns the path of the object in the API.
    pub fn path(&self) -> String {
        let (namespace, kind) = (&self.namespace, self.kind.to_lowercase());
        format!("/apis/apps/v1/namespaces/{namespace}/{kind}s/{}", self.name)
    }
}

/// Whether a Service selects pods with these labels.
pub(crate) fn selects(service: &Value, labels: &Value) -> bool {
    let selector = service["spec"]["selector"].as_object();
    selector.is_some_and(|all| !all.is_empty() && all.iter().all(|(key, to)| labels[key] == *to))
}

/// Returns the Service with the name of a workload, or else one that selects its pods, a headless one last.
pub(super) fn route<'v>(workload: &Value, objects: &'v [Value]) -> Option<&'v Value> {
    let (metadata, labels) =
        (&workload["metadata"], &workload["spec"]["template"]["metadata"]["labels"]);
    let has_name = |service: &Value| service["metadata"]["name"] == metadata["name"];
    let services = objects.iter().filter(|it| {
        (it["apiVersion"] == "v1" && it["kind"] == "Service")
            && it["metadata"]["namespace"] == metadata["namespace"]
            && (has_name(it) || selects(it, labels))
    });
    services.min_by_key(|it| (!has_name(it), it["spec"]["clusterIP"] == "None"))
}
