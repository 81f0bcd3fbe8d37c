//! The workloads of manifests as services.

use std::collections::{BTreeMap, BTreeSet};

use apimachinery::items;
use serde_json::Value;

use super::{ports, text};

/// A Deployment, a StatefulSet or a DaemonSet.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    let init = items(&pod["spec"]["initContainers"]);
    items(&pod["spec"]["containers"]).chain(init.filter(|it| it["restartPolicy"] == "Always"))
}

/// Returns the container of a pod or a pod template that serves the requests of `workload`.
pub fn main_container<'v>(pod: &'v Value, workload: &str) -> &'v Value {
    let all = || items(&pod["spec"]["containers"]);
    let named = |name: &str| all().find(|container| container["name"] == name);
    let marked = pod["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    let with_ports = || all().find(|container| items(&container["ports"]).next().is_some());
    let main = marked.and_then(named).or_else(|| named(workload)).or_else(with_ports);
    main.or_else(|| all().next()).unwrap_or(&Value::Null)
}

/// Returns the annotation of a pod template with the keys that `configure` has given to a service, as JSON.
pub fn settings_annotation(service: &str) -> String {
    format!("settings.anatomy.dev/{service}")
}

/// Returns a container's image without its tag and digest.
pub fn repository(container: &Value) -> &str {
    let image = text(container, "/image").split('@').next().unwrap_or_default();
    image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(image, |(name, _)| name)
}

impl InstalledWorkload {
    /// Returns the workloads among objects that have their namespaces. The first `installed` of them exist before
    /// the first act.
    pub fn among(objects: &[Value], installed: usize) -> Vec<Self> {
        let (mut all, services) = (Vec::new(), Services::of(objects));
        let first_services = Services::of(&objects[..installed]);
        let (mut seen, mut taken) = (BTreeSet::new(), BTreeSet::new());
        for (n, object) in objects.iter().enumerate() {
            let kind = text(object, "/kind");
            let [namespace, name] =
                ["/metadata/namespace", "/metadata/name"].map(|field| text(object, field));
            if object["apiVersion"] != "apps/v1"
                || !["Deployment", "StatefulSet", "DaemonSet"].contains(&kind)
                || !seen.insert((kind, namespace, name))
            {
                continue;
            }
            let template = &object["spec"]["template"];
            let main = main_container(template, name);
            let sidecars = server_containers(template).filter(|it| it["name"] != main["name"]);
            let names = [name.to_owned(), format!("{namespace}-{name}"), format!("{name}-{n}")];
            let mut names = names.into_iter().map(|it| it.replace('.', "-"));
            let service = names.find(|it| taken.insert(it.clone()));
            let replicas = object["spec"]["replicas"].as_u64().unwrap_or(1) as u32;
            // A Service that a step adds later must not take the place of the one that callers use.
            let route =
                first_services.route(object).filter(|_| n < installed).or(services.route(object));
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
    pub fn is_defined_by(&self, object: &Value) -> bool {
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
fn selects(service: &Value, labels: &Value) -> bool {
    let selector = service["spec"]["selector"].as_object();
    selector.is_some_and(|all| !all.is_empty() && all.iter().all(|(key, to)| labels[key] == *to))
}

/// The Services among objects, each with its position, by their names and by the labels that they select.
pub(crate) struct Services<'v>(BTreeMap<[&'v str; 3], Vec<(usize, &'v Value)>>);

impl<'v> Services<'v> {
    pub fn of(objects: &'v [Value]) -> Self {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let services = objects
            .iter()
            .enumerate()
            .filter(|(_, it)| it["kind"] == "Service" && it["apiVersion"] == "v1");
        for (n, service) in services {
            // Of its labels, the one that the fewest others have is enough to find it.
            let mut own = keys(service, &service["spec"]["selector"]);
            let name = own.next();
            let rarest = own.min_by_key(|key| all.get(key).map_or(0, Vec::len));
            for key in name.into_iter().chain(rarest) {
                all.entry(key).or_default().push((n, service));
            }
        }
        Services(all)
    }

    /// Returns those in the namespace of an object that select pods with these labels.
    pub fn selecting(
        &self,
        object: &'v Value,
        labels: &'v Value,
    ) -> impl Iterator<Item = (usize, &'v Value)> {
        let lists = keys(object, labels).skip(1).filter_map(|key| self.0.get(&key));
        lists.flatten().copied().filter(move |(_, it)| selects(it, labels))
    }

    /// Returns the Service with the name of a workload, or else one that selects its pods, a headless one last.
    pub fn route(&self, workload: &'v Value) -> Option<&'v Value> {
        let labels = &workload["spec"]["template"]["metadata"]["labels"];
        let named = self.0.get(&keys(workload, &Value::Null).next()?);
        let named = named.and_then(|all| {
            all.iter().copied().min_by_key(|(_, it)| it["spec"]["clusterIP"] == "None")
        });
        let selecting = self.selecting(workload, labels);
        named
            .or_else(|| selecting.min_by_key(|(n, it)| (it["spec"]["clusterIP"] == "None", *n)))
            .map(|it| it.1)
    }
}

/// Returns the keys of the name of an object and of each of some labels, in its namespace.
fn keys<'v>(object: &'v Value, labels: &'v Value) -> impl Iterator<Item = [&'v str; 3]> {
    let namespace = text(object, "/metadata/namespace");
    let labels = labels.as_object().into_iter().flatten();
    let labels =
        labels.map(move |(key, to)| [namespace, key.as_str(), to.as_str().unwrap_or_default()]);
    std::iter::once([namespace, "", text(object, "/metadata/name")]).chain(labels)
}
