//! The objects that a scenario installs, and the services that they are.

mod addresses;
mod databases;
mod ports;
pub mod release;
mod resources;
pub mod volumes;
mod webhooks;
mod workloads;

use std::collections::BTreeMap;
use std::path::PathBuf;

use apimachinery::{items, manifest};
use serde_json::Value;

pub use addresses::{Addresses, RefutedGuess, texts_below};
pub use databases::{VolatileData, is_data_path, is_data_store};
pub(crate) use ports::{PROBES, port_warnings};
pub use ports::{open_ports, probe_port};
pub use resources::ApiResource;
pub use webhooks::WebhookPort;
pub(crate) use workloads::Services;
pub use workloads::{
    InstalledWorkload, main_container, repository, server_containers, settings_annotation,
};

/// The manifests of a scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Manifests {
    /// Whether the file has the key `manifests`. The cluster then has kube-proxy in place of the mesh.
    pub is_given: bool,
    /// The namespace of objects that name none.
    pub namespace: String,
    /// What installs them and each release.
    pub tool: DeployTool,
    /// The objects that exist before the first act, in the order of their creation.
    pub objects: Vec<Value>,
    /// The objects that are not installed: those of unknown kinds, and hooks for other occasions.
    pub skipped: Vec<Value>,
    /// The workloads of these objects and of those that steps apply.
    pub workloads: Vec<InstalledWorkload>,
    /// The ports of the workloads with the role `webhook`.
    pub webhooks: Vec<WebhookPort>,
    /// The resources that the manifests define.
    pub custom: Vec<ApiResource>,
    /// The images that have programs.
    pub images: Vec<ImageProgram>,
    /// A sentence on each object that is left out or has no behaviour.
    pub warnings: Vec<String>,
    /// The requests to real programs, by the name of their journey.
    pub requests: BTreeMap<String, JourneyRequest>,
}

/// How manifests reach the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeployTool {
    /// A client-side `kubectl apply`.
    #[default]
    Kubectl,
    /// The server-side apply of Helm 4, which forces no conflict.
    Helm,
}

/// The keys `method` and `url` of a journey.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JourneyRequest {
    /// In upper case.
    pub method: Option<String>,
    /// The URL.
    pub url: Option<Url>,
}

/// The parts of a URL of plain HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    /// With the port, if the URL has one.
    pub host: String,
    /// The port.
    pub port: Option<u16>,
    /// With the query.
    pub path: String,
}

/// The program of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageProgram {
    /// The last part of the image's path, or a whole reference with `*`.
    pub name: String,
    /// The program with its arguments, a folder or an archive.
    pub command: Vec<String>,
    /// The folder to which its paths refer.
    pub directory: PathBuf,
    /// Whether it may survive the crash of a subprocess or a thread.
    pub allows_worker_crashes: bool,
}

pub(crate) fn text<'v>(object: &'v Value, pointer: &str) -> &'v str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Whether a cluster creates an object itself, so that only an export has it: the Service of the API, and what a
/// built-in controller owns.
pub(crate) fn is_made_by_cluster(object: &Value) -> bool {
    let is_built_in = |owner: &Value| {
        owner["controller"] == true && ["apps/v1", "batch/v1"].contains(&text(owner, "/apiVersion"))
    };
    (object["kind"] == "Service"
        && object["metadata"]["name"] == "kubernetes"
        && text(object, "/metadata/namespace") == "default")
        || items(&object["metadata"]["ownerReferences"]).any(is_built_in)
}

/// Whether an object is a Service with an address of another cluster, as the output of `kubectl get` has.
pub(crate) fn has_foreign_address(object: &Value) -> bool {
    let is_foreign = |ip: &str| ip != "None" && !ip.starts_with("10.96.");
    object["kind"] == "Service" && object["spec"]["clusterIP"].as_str().is_some_and(is_foreign)
}

impl Manifests {
    /// Returns the objects of a checked manifest that the cluster can have, each with its namespace, in the order of
    /// their creation.
    pub fn objects_of(&self, text: &str) -> Vec<Value> {
        let all = manifest::objects(text).unwrap_or_default();
        self.complete(all.into_iter().map(|(_, object)| object))
    }

    pub(crate) fn complete(&self, objects: impl Iterator<Item = Value>) -> Vec<Value> {
        self.with_namespaces(objects.filter(manifest::is_installed))
    }

    fn with_namespaces(&self, objects: impl Iterator<Item = Value>) -> Vec<Value> {
        let complete = |mut object: Value| {
            let is_namespaced = self.resource_of(&object)?.is_namespaced;
            let metadata = object["metadata"].as_object_mut()?;
            let given = metadata.remove("namespace").filter(|it| !it.is_null() && *it != "");
            if is_namespaced {
                metadata.insert("namespace".into(), given.unwrap_or(self.namespace.clone().into()));
            }
            if has_foreign_address(&object) {
                object["spec"].as_object_mut()?.retain(|field, _| !field.starts_with("clusterIP"));
            }
            Some(object)
        };
        let mut all: Vec<_> =
            objects.filter(|it| !is_made_by_cluster(it)).filter_map(complete).collect();
        all.sort_by_key(manifest::rank);
        all
    }

    /// Returns the workload that is the service `name`.
    pub fn workload(&self, name: &str) -> Option<&InstalledWorkload> {
        self.workloads.iter().find(|workload| workload.service == name)
    }

    /// Returns the workloads whose pods run the service `name`: its own, or those with it as a sidecar.
    pub fn hosts<'m>(&'m self, name: &'m str) -> impl Iterator<Item = &'m InstalledWorkload> {
        let is_host = move |it: &&InstalledWorkload| {
            it.service == name || it.sidecars.iter().any(|sidecar| sidecar == name)
        };
        self.workloads.iter().filter(is_host)
    }

    /// Returns the container of the service `name`, if it exists before the first act.
    pub(crate) fn container(&self, name: &str) -> Option<&Value> {
        let host = self.hosts(name).next()?;
        let template = &self.objects.iter().find(|it| host.is_defined_by(it))?["spec"]["template"];
        match host.service == name {
            true => Some(main_container(template, &host.name)),
            false => server_containers(template).find(|it| it["name"] == name),
        }
    }

    /// Whether the pods of the service `name` come from the manifests.
    pub fn has_service(&self, name: &str) -> bool {
        self.hosts(name).next().is_some()
    }
}
