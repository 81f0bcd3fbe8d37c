//! Kubernetes objects of the simulated services and of the mesh.

use mini_apiserver::Version;
use serde_json::{Value, json};

use crate::base::topology::port;
use harness_scenario::lists::distinct;
use harness_scenario::{Scenario, Service, Settings};

/// The name of the mesh's DaemonSet and image.
pub const MESH: &str = "linkerd";
/// The prefix of the images of the simulated services.
pub const BANK: &str = "bank/";

/// The group and version of Deployments and DaemonSets in a release.
pub fn workload_api(version: Version) -> &'static str {
    if version >= Version::V1_35 { "apps/v1" } else { "extensions/v1beta1" }
}

/// The API path of a collection in a namespace.
pub fn path(workload_api: &str, namespace: &str, kind: &str) -> String {
    match kind {
        "deployments" | "daemonsets" => {
            format!("/apis/{workload_api}/namespaces/{namespace}/{kind}")
        }
        _ => format!("/api/v1/namespaces/{namespace}/{kind}"),
    }
}

/// A simulated service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Application {
    /// The name in the mesh.
    pub name: String,
    /// The number of pods; `None` for one on every worker.
    pub replicas: Option<u32>,
    /// The host port of a service that begins a journey. Clients outside the cluster use it.
    pub entry: Option<u16>,
}

/// The services of a scenario: the named ones, and services with one pod each up to `services`.
pub fn applications(scenario: &Scenario, services: usize) -> Vec<Application> {
    let entries = distinct(scenario.workload.journeys.iter().filter_map(|it| it.path.first()));
    let named = scenario.services.iter().map(|Service { name, replicas }| {
        let nth = entries.iter().position(|entry| *entry == name);
        let entry = nth.map(|n| port::ENTRY.saturating_add(n as u16));
        Application { name: name.clone(), replicas: *replicas, entry }
    });
    let missing = services.saturating_sub(scenario.services.len());
    let others = (1..=missing).map(|n| Application {
        name: format!("service-{n:03}"),
        replicas: Some(1),
        entry: None,
    });
    named.chain(others).collect()
}

/// The services of a run. A scenario with manifests has unnamed ones only if it declares their number.
pub(crate) fn applications_with(scenario: &Scenario, settings: &Settings) -> Vec<Application> {
    let is_declared = scenario.numbers.iter().any(|number| number.name == "services");
    let has_unnamed = is_declared || scenario.has_mesh();
    applications(scenario, if has_unnamed { settings.number("services") as usize } else { 0 })
}

/// The services as their objects describe them. Without a mesh, a node port takes the place of a host port.
pub(crate) fn as_deployed(scenario: &Scenario, applications: &[Application]) -> Vec<Application> {
    let entry = |app: &Application| app.entry.filter(|_| scenario.has_mesh());
    applications.iter().map(|app| Application { entry: entry(app), ..app.clone() }).collect()
}

/// The image name of a service's version.
pub fn image(service: &str, version: &str) -> String {
    format!("{BANK}{service}:{version}")
}

impl Application {
    /// The Service object.
    pub fn service(&self) -> Value {
        let name = &self.name;
        let port = self.entry.unwrap_or(port::SERVICE);
        json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": { "name": name, "labels": { "app": name } },
            "spec": {
                "selector": { "app": name },
                "ports": [{ "name": "http", "port": port, "targetPort": port }],
            },
        })
    }

    /// The objects that its pods mount: the configuration, the credentials for the database and the
    /// certificate for other services.
    pub fn configuration(&self) -> [(&'static str, Value); 3] {
        let name = &self.name;
        let config = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": format!("{name}-config") },
            "data": { "service.yaml": format!("name: {name}\n") },
        });
        let secret = |what: &str| {
            json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": { "name": format!("{name}-{what}") },
                "type": "Opaque",
                "stringData": { "user": name },
            })
        };
        [
            ("configmaps", config),
            ("secrets", secret("credentials")),
            ("secrets", secret("certificate")),
        ]
    }

    /// The name of the resource that creates its pods.
    pub fn resource(&self) -> &'static str {
        if self.replicas.is_some() { "deployments" } else { "daemonsets" }
    }

    /// The Deployment or DaemonSet.
    pub fn workload(&self, workload_api: &str, version: &str) -> Value {
        let name = &self.name;
        let port = self.entry.unwrap_or(port::SERVICE);
        let mut declared = json!({ "name": "http", "containerPort": port });
        if self.entry.is_some() {
            declared["hostPort"] = json!(port);
        }
        let mut pod = json!({
            "containers": [{
                "name": name,
                "image": image(name, version),
                "ports": [declared],
                "volumeMounts": [
                    { "name": "config", "mountPath": "/etc/service" },
                    { "name": "credentials", "mountPath": "/etc/credentials" },
                    { "name": "certificate", "mountPath": "/etc/certificate" },
                ],
            }],
            "volumes": [
                { "name": "config", "configMap": { "name": format!("{name}-config") } },
                { "name": "credentials", "secret": { "secretName": format!("{name}-credentials") } },
                { "name": "certificate", "secret": { "secretName": format!("{name}-certificate") } },
            ],
        });
        if self.entry.is_some() {
            pod["hostNetwork"] = json!(true);
        }
        let mut spec = json!({
            "selector": { "matchLabels": { "app": name } },
            "template": { "metadata": { "labels": { "app": name } }, "spec": pod },
        });
        let kind = match self.replicas {
            Some(replicas) => {
                spec["replicas"] = json!(replicas);
                "Deployment"
            }
            None => "DaemonSet",
        };
        json!({
            "apiVersion": workload_api,
            "kind": kind,
            "metadata": { "name": name },
            "spec": spec,
        })
    }
}

/// The ConfigMap with the configuration of the mesh.
pub fn mesh_config(namespace: &str, version: &str) -> Value {
    let config = format!("version: {version}\nnamespace: {namespace}\nport: http\n");
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": { "name": "linkerd-config" },
        "data": { "config.yaml": config },
    })
}

/// The DaemonSet of the mesh: one proxy on every worker, at the node's address.
pub fn mesh(workload_api: &str, version: &str) -> Value {
    json!({
        "apiVersion": workload_api,
        "kind": "DaemonSet",
        "metadata": { "name": MESH },
        "spec": {
            "selector": { "matchLabels": { "app": MESH } },
            // The behaviour of Kubernetes 1.5 and the default until 1.10: a pod gets the new
            // template when it is deleted.
            "updateStrategy": { "type": "OnDelete" },
            "template": {
                "metadata": { "labels": { "app": MESH } },
                "spec": {
                    "hostNetwork": true,
                    "containers": [{
                        "name": MESH,
                        "image": format!("{MESH}:{version}"),
                        "ports": [{
                            "name": "outgoing",
                            "containerPort": port::MESH,
                            "hostPort": port::MESH,
                        }],
                        "volumeMounts": [{
                            "name": "config",
                            "mountPath": "/io.buoyant/linkerd/config",
                        }],
                    }],
                    "volumes": [{
                        "name": "config",
                        "configMap": { "name": "linkerd-config" },
                    }],
                },
            },
        },
    })
}
