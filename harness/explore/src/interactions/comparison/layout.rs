//! Places the pods of an experiment, so that its loss does not depend on the scheduler's choices.
//!
//! It only adds affinities and a worker, and does the same to both versions. The user's own scheduling rules stay
//! in force. It uses no taint, because a tainted worker would count as an empty domain of a topology spread.

use apimachinery::items;
use apimachinery::selector::Selector;
use harness_scenario::ResolvedTarget;
use harness_scenario::manifests::Manifests;
use serde_json::{Value, json};

use crate::interactions::fixes::Workload;
use crate::interactions::stage::Stage;

const HOSTNAME: &str = "kubernetes.io/hostname";
/// Only the extra worker has this label, so an anti-affinity with this topology key restricts no other worker.
const EXTRA: &str = "anatomy.dev/extra-worker";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// The scenario's own workers. A spare one could let a stuck rollout finish.
    Usual,
    /// An extra worker runs one pod of the service, and otherwise only DaemonSets.
    Alone,
    /// For a service whose rules rule out [`Layout::Alone`]: other pods merely prefer to avoid its workers.
    Apart,
}

impl Layout {
    /// Returns the worker that runs the service in a version.
    pub fn node(self, version: &Stage, service: &str) -> ResolvedTarget {
        match self {
            Layout::Alone => ResolvedTarget::Machine("node", extra_worker(version)),
            Layout::Usual | Layout::Apart => ResolvedTarget::NodeOf(service.to_owned()),
        }
    }

    /// Returns a version with this layout for one of its services.
    pub fn arrange(self, version: &Stage, service: &str) -> Result<Stage, String> {
        let manifests = &version.scenario.manifests;
        let subject = Workload::of(manifests, service)
            .ok_or_else(|| format!("there is no workload {service}"))?;
        let number = extra_worker(version);
        let node = format!("node-{number}");
        let mut first = Vec::new();
        let mut last = Vec::new();
        let mut homes = (1..number).cycle();
        for original in &manifests.objects {
            let mut object = original.clone();
            let mut workloads =
                manifests.workloads.iter().filter(|own| own.is_defined_by(original));
            let workload = workloads.find_map(|own| Workload::of(manifests, &own.service));
            let Some(workload) = workload.filter(|workload| workload.replicas().is_some()) else {
                first.push(object);
                continue;
            };
            settle(&workload, &mut object);
            let affinity = &mut object["spec"]["template"]["spec"]["affinity"];
            match self {
                // Whether the new pod waits for a detach would otherwise depend on the emptiest worker.
                Layout::Usual if has_one_pod_with_a_volume(&workload) && stops_first(&workload) => {
                    prefer(&format!("node-{}", homes.next().expect("a worker")), affinity);
                }
                Layout::Usual => {}
                Layout::Alone if workload.installed == subject.installed => {
                    send_one_pod(&subject, &node, affinity);
                }
                Layout::Alone => exclude(&node, affinity),
                Layout::Apart if is_tied(&subject, &workload) => {
                    first.push(object);
                    continue;
                }
                Layout::Apart => {
                    for selector in ties(&subject) {
                        avoid(selector, &subject.installed.namespace, affinity);
                    }
                }
            }
            last.push(object);
        }
        let mut editor = version.editor();
        if self != Layout::Usual {
            editor.fix_number("workers", number);
            last.push(extra_node(manifests, &subject, &node));
        }
        version.edited(editor, [first, last].concat())
    }
}

fn extra_worker(version: &Stage) -> u32 {
    version.settings.number("workers") as u32 + 1
}

/// Returns the extra worker. It copies a Node of the manifests, if possible one that the subject selects.
fn extra_node(manifests: &Manifests, subject: &Workload<'_>, name: &str) -> Value {
    let wanted = Selector::of_labels(&json!({ "matchLabels": subject.pod()["nodeSelector"] }));
    let nodes = manifests.objects.iter().filter(|object| object["kind"] == "Node");
    let model = nodes.min_by_key(|node| !wanted.matches_labels(&node["metadata"]["labels"]));
    let mut node = model.cloned().unwrap_or_else(|| json!({ "apiVersion": "v1", "kind": "Node" }));
    node["metadata"]["name"] = json!(name);
    node["metadata"]["labels"][HOSTNAME] = json!(name);
    node["metadata"]["labels"][EXTRA] = json!("true");
    node
}

/// Removes two kinds of luck from a workload, in every layout.
fn settle(workload: &Workload<'_>, object: &mut Value) {
    // An autoscaler takes minutes to reach its minimum, which is all that it guarantees.
    if workload.autoscaler().is_some() && workload.installed.replicas != Some(0) {
        object["spec"]["replicas"] = json!(workload.replicas());
    }
    // A new pod can share the old one's ReadWriteOnce volume only if it happens to get the same worker.
    if has_one_pod_with_a_volume(workload) && !stops_first(workload) {
        let affinity = &mut object["spec"]["template"]["spec"]["affinity"];
        avoid(&workload.object["spec"]["selector"], &workload.installed.namespace, affinity);
    }
}

fn has_one_pod_with_a_volume(workload: &Workload<'_>) -> bool {
    let mut volumes = items(&workload.pod()["volumes"]);
    let has_claim = volumes.any(|volume| volume["persistentVolumeClaim"].is_object())
        || workload.object["spec"]["volumeClaimTemplates"].get(0).is_some();
    has_claim && workload.replicas() == Some(1)
}

/// Returns whether a rollout waits until the old pod is gone before it creates the new one.
fn stops_first(workload: &Workload<'_>) -> bool {
    workload.installed.kind == "StatefulSet"
        || workload.object["spec"]["strategy"]["type"] == "Recreate"
}

fn prefer(node: &str, affinity: &mut Value) {
    let preference = json!({ "matchExpressions": [hostname("In", node)] });
    push(
        &mut affinity["nodeAffinity"][PREFERRED],
        json!({ "weight": 100, "preference": preference }),
    );
}

/// Makes a workload's first pod go to the extra worker, and keeps its other pods off it.
fn send_one_pod(workload: &Workload<'_>, node: &str, affinity: &mut Value) {
    prefer(node, affinity);
    let term =
        json!({ "labelSelector": workload.object["spec"]["selector"], "topologyKey": EXTRA });
    push(&mut affinity["podAntiAffinity"][REQUIRED], term);
}

fn exclude(node: &str, affinity: &mut Value) {
    let terms = &mut affinity["nodeAffinity"][REQUIRED]["nodeSelectorTerms"];
    if items(terms).next().is_none() {
        push(terms, json!({}));
    }
    // A worker needs to match only one of the terms.
    for term in terms.as_array_mut().into_iter().flatten() {
        push(&mut term["matchExpressions"], hostname("NotIn", node));
    }
}

fn avoid(selector: &Value, namespace: &str, affinity: &mut Value) {
    let term =
        json!({ "labelSelector": selector, "namespaces": [namespace], "topologyKey": HOSTNAME });
    push(
        &mut affinity["podAntiAffinity"][PREFERRED],
        json!({ "weight": 100, "podAffinityTerm": term }),
    );
}

/// Returns the selectors of a workload's own pods, and of those that it must run beside.
fn ties<'m>(workload: &Workload<'m>) -> Vec<&'m Value> {
    let terms = items(&workload.pod()["affinity"]["podAffinity"][REQUIRED]);
    let selectors = terms.filter_map(|term| term.get("labelSelector"));
    selectors.chain([&workload.object["spec"]["selector"]]).collect()
}

fn is_tied(subject: &Workload<'_>, other: &Workload<'_>) -> bool {
    ties(subject)
        .iter()
        .any(|selector| Selector::of_labels(selector).matches_labels(other.labels()))
}

fn hostname(operator: &str, node: &str) -> Value {
    json!({ "key": HOSTNAME, "operator": operator, "values": [node] })
}

/// Appends to a list that may be missing.
fn push(list: &mut Value, item: Value) {
    *list = items(list).cloned().chain([item]).collect();
}
