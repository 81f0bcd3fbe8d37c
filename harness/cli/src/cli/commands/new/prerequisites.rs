//! What the pods of manifests need from their cluster: room on workers, and objects that others create.

use std::collections::{BTreeMap, BTreeSet};

use apimachinery::quantity;
use harness_scenario::manifests::server_containers;
use harness_scenario::manifests::volumes::PROVISIONER;
use serde_json::{Value, json};

use super::from_manifests::Application;

/// The pods that a worker gets at most, well below its addresses.
const PODS_PER_WORKER: usize = 50;
/// The beginnings of the labels that every worker has.
const OWN_LABELS: [&str; 5] = [
    "kubernetes.io/os",
    "kubernetes.io/arch",
    "kubernetes.io/hostname",
    "beta.kubernetes.io/",
    "topology.kubernetes.io/zone",
];

/// Returns a number of workers, and the table `[nodes]` with which the pods fill half of them.
pub(super) fn workers(application: &Application, min: usize) -> (usize, String) {
    let (mut count, mut pods) = (min, 0);
    // Cores and GiB: of the largest pod, of all pods of Deployments and StatefulSets, and of those on each worker.
    let (mut largest, mut all, mut each) = ([0.0_f64; 2], [0.0; 2], [0.0; 2]);
    for workload in &application.manifests.workloads {
        let pod = application.template(workload);
        let replicas = workload.replicas.unwrap_or(0) as usize;
        for (n, (name, unit)) in
            [("cpu", 1e9), ("memory", 1e9 * f64::from(1 << 30))].into_iter().enumerate()
        {
            let amount = |it: &Value| {
                let amount = it["resources"]["requests"]
                    .get(name)
                    .unwrap_or(&it["resources"]["limits"][name]);
                quantity::nanos(&amount.as_str().map_or(amount.to_string(), str::to_owned))
                    .unwrap_or(0)
            };
            let size = server_containers(pod).map(amount).sum::<i128>() as f64 / unit;
            largest[n] = largest[n].max(size);
            all[n] += size * replicas as f64;
            each[n] += if workload.replicas.is_none() { size } else { 0.0 };
        }
        let text = pod["spec"].to_string();
        if pod["spec"]["hostNetwork"] == true
            || text.contains("hostPort")
            || text.contains("podAntiAffinity")
        {
            count = count.max(replicas + 1);
        }
        pods += replicas;
    }
    let count = count.max(pods.div_ceil(PODS_PER_WORKER));
    let size = |n: usize, min: f64| {
        (2.0 * (all[n] / count as f64).max(largest[n]) + each[n]).max(min).ceil()
    };
    (
        count,
        format!(
            "[nodes]\ncpu = {}\nmemory = \"{}Gi\"\n",
            size(0, 4.0).min(256.0),
            size(1, 16.0).min(4096.0)
        ),
    )
}

/// The objects that pods refer to, by kind, namespace and name, each with the keys that they read.
type References = BTreeMap<(&'static str, String, String), BTreeSet<String>>;

fn add_references(value: &Value, namespace: &str, all: &mut References) {
    let children = value.as_array().into_iter().flatten();
    children.for_each(|item| add_references(item, namespace, all));
    for (field, value) in value.as_object().into_iter().flatten() {
        add_references(value, namespace, all);
        let (kind, name, namespace) = match field.as_str() {
            "configMap" | "configMapRef" | "configMapKeyRef" => {
                ("ConfigMap", &value["name"], namespace)
            }
            "secretRef" | "secretKeyRef" => ("Secret", &value["name"], namespace),
            "secret" => ("Secret", value.get("secretName").unwrap_or(&value["name"]), namespace),
            "persistentVolumeClaim" => ("PersistentVolumeClaim", &value["claimName"], namespace),
            "serviceAccountName" | "serviceAccount" => ("ServiceAccount", value, namespace),
            "priorityClassName" => ("PriorityClass", value, ""),
            "storageClassName" => ("StorageClass", value, ""),
            _ => continue,
        };
        let Some(name) = name.as_str().filter(|name| !name.is_empty() && value["optional"] != true)
        else {
            continue;
        };
        let keys = value["items"].as_array().into_iter().flatten().chain([value]);
        let keys = keys.filter_map(|it| it["key"].as_str()).map(str::to_owned);
        all.entry((kind, namespace.to_owned(), name.to_owned())).or_default().extend(keys);
    }
}

/// Returns the labels of nodes that the pods require.
fn node_labels<'m>(application: &Application<'m>) -> BTreeMap<&'m str, &'m Value> {
    let mut labels = BTreeMap::new();
    for workload in &application.manifests.workloads {
        let pod = &application.template(workload)["spec"];
        let required =
            &pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let terms =
            required["nodeSelectorTerms"][0]["matchExpressions"].as_array().into_iter().flatten();
        let terms = terms.filter(|term| term["operator"] == "In" || term["operator"] == "Exists");
        labels.extend(terms.filter_map(|term| Some((term["key"].as_str()?, &term["values"][0]))));
        labels.extend(
            pod["nodeSelector"]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, to)| (key.as_str(), to)),
        );
    }
    labels.retain(|key, _| !OWN_LABELS.iter().any(|own| key.starts_with(own)));
    labels
}

/// Returns a manifest with stand-ins for the objects that the pods need and no manifest has.
pub(super) fn missing_objects(application: &Application, workers: usize) -> String {
    let mut references = References::new();
    for object in &application.manifests.objects {
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
        if object["spec"]["template"]["spec"]["containers"].is_array()
            || object["kind"] == "PersistentVolumeClaim"
        {
            add_references(&object["spec"], namespace, &mut references);
        }
    }
    references.retain(|(kind, namespace, name), _| {
        let is_built_in = matches!(
            (*kind, name.as_str()),
            ("ServiceAccount", "default")
                | ("StorageClass", "standard")
                | ("ConfigMap", "kube-root-ca.crt")
        );
        !is_built_in
            && !name.starts_with("system-")
            && application.find(kind, namespace, name).is_none()
    });
    let stand_in = |((kind, namespace, name), keys): (
        &(&str, String, String),
        &BTreeSet<String>,
    )| {
        let data: BTreeMap<_, _> = keys.iter().map(|key| (key, "x")).collect();
        let (version, mut object) = match *kind {
            "ConfigMap" => ("v1", json!({ "data": data })),
            "Secret" => ("v1", json!({ "stringData": data })),
            // Nothing says that the real claim limits its pods to one node.
            "PersistentVolumeClaim" => {
                let resources = json!({ "requests": { "storage": "1Gi" } });
                (
                    "v1",
                    json!({ "spec": { "accessModes": ["ReadWriteMany"], "resources": resources } }),
                )
            }
            "PriorityClass" => ("scheduling.k8s.io/v1", json!({ "value": 0 })),
            "StorageClass" => ("storage.k8s.io/v1", json!({ "provisioner": PROVISIONER })),
            _ => ("v1", json!({})),
        };
        (object["apiVersion"], object["kind"]) = (version.into(), (*kind).into());
        object["metadata"]["name"] = name.as_str().into();
        if !namespace.is_empty() {
            object["metadata"]["namespace"] = namespace.as_str().into();
        }
        object
    };
    let labels = node_labels(application)
        .into_iter()
        .map(|(key, to)| (key, to.as_str().unwrap_or_default()));
    let labels: BTreeMap<_, _> = labels.collect();
    let node = |n| json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": format!("node-{n}"), "labels": labels } });
    let nodes = (1..=workers).filter(|_| !labels.is_empty()).map(node);
    let all = references.iter().map(stand_in).chain(nodes);
    all.map(|object| format!("---\n{}", apimachinery::yaml::write(&object))).collect()
}
