//! DaemonSets: one pod on each node that accepts it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::context::{Context, enqueue, enqueue_owner};
use super::pods::{self, Owner};
use super::revisions::{DAEMON_SET_HASH as HASH, Revisions};
use super::template;
use crate::common::controller::queue::Queue;
use crate::common::rest_client::informer::Change;
use crate::common::rest_client::{Error, accessors};
use crate::common::scheduler::affinity;

/// `--concurrent-daemonset-syncs`.
const WORKERS: usize = 2;
/// The taints that every pod of a DaemonSet tolerates (pkg/controller/daemon/util,
/// `AddOrUpdateDaemonPodTolerations`).
const TOLERATED: [(&str, &str); 6] = [
    ("not-ready", "NoExecute"),
    ("unreachable", "NoExecute"),
    ("disk-pressure", "NoSchedule"),
    ("memory-pressure", "NoSchedule"),
    ("pid-pressure", "NoSchedule"),
    ("unschedulable", "NoSchedule"),
];

/// Starts the controller.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::default());
    enqueue(&context.daemon_sets, &queue);
    enqueue_owner(&context.pods, "DaemonSet", &queue);
    enqueue_owner(&context.revisions, "DaemonSet", &queue);
    context.nodes.subscribe({
        let (queue, sets) = (queue.clone(), context.daemon_sets.store.clone());
        move |change| {
            let is_equal = |old: &Value, new: &Value, field: &str| old[field] == new[field];
            if let Change::Updated(old, new) = change
                && old["metadata"]["labels"] == new["metadata"]["labels"]
                && is_equal(old, new, "spec")
            {
                // A heartbeat.
                return;
            }
            sets.all().iter().for_each(|set| queue.add(&accessors::key(set)));
        }
    });
    context.work("daemonset", &queue, WORKERS, sync);
}

async fn sync(context: Arc<Context>, key: String) -> Result<Option<Duration>, Error> {
    let Some(object) = context.daemon_sets.store.get(&key) else { return Ok(None) };
    let owner = Owner { api_version: "apps/v1", kind: "DaemonSet", object: &object };
    let Some(revisions) = Revisions::sync(&context, &owner).await? else { return Ok(None) };
    let hash = revisions.newest()["metadata"]["labels"][HASH].as_str().unwrap_or_default();
    let in_namespace = context.pods.store.namespace(accessors::namespace(&object));
    let claimed = owner.claim(&context.client, "v1/pods", in_namespace).await?;
    let nodes = context.nodes.store.all();
    let pod = new_pod(&owner, hash);
    let accepts = |node: &Value| affinity::matches(&pod, node) && affinity::tolerates(&pod, node);
    let mut on_node: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for pod in &claimed {
        on_node.entry(node_of(pod)).or_default().push(pod);
    }
    let (now, mut admitted) = (context.now(), Ok(0));
    if context.expectations.is_satisfied(accessors::uid(&object))
        && !accessors::is_terminating(&object)
    {
        let (mut create, mut delete) = (Vec::new(), Vec::new());
        for node in &nodes {
            let name = accessors::name(node);
            let own = on_node.get(name).map(Vec::as_slice).unwrap_or_default();
            let finished = own.iter().copied().filter(|pod| accessors::is_finished(pod));
            let (mut surplus, mut live) = (finished.collect::<Vec<_>>(), own.to_vec());
            live.retain(|pod| pods::is_active(pod));
            match may_stay(&pod, node) {
                true if own.is_empty() && accepts(node) => create.push(name),
                true => surplus.extend(live.iter().skip(1)),
                false => surplus.extend(live),
            }
            delete.extend(surplus.into_iter().filter(|pod| !accessors::is_terminating(pod)));
        }
        // Pods of nodes that are gone.
        let is_known = |name: &str| context.nodes.store.get(name).is_some();
        let lost = on_node.iter().filter(|(name, _)| !is_known(name)).flat_map(|(_, pods)| pods);
        delete.extend(lost.copied().filter(|pod| !accessors::is_terminating(pod)));
        if create.is_empty() && delete.is_empty() {
            delete = outdated(&object, &claimed, hash, now);
        }
        admitted = owner.admit(&context, create.len(), claimed.len());
        create.truncate(*admitted.as_ref().unwrap_or(&0));
        let create = create.iter().map(|node| bound_to(&pod, &context, &object, node)).collect();
        owner.execute(&context, create, delete).await?;
    }
    let status = status(&object, &nodes, &on_node, hash, now, &accepts);
    context.set_status("apps/v1/daemonsets", &object, status).await?;
    admitted.map(|_| None)
}

/// Whether a pod that runs on a node may continue: `NoSchedule` only keeps new pods away
/// (`NodeShouldRunDaemonPod`).
fn may_stay(pod: &Value, node: &Value) -> bool {
    let tolerations = accessors::items(pod, "/spec/tolerations");
    let is_harmless = |taint: &Value| {
        taint["effect"] != "NoExecute"
            || tolerations.iter().any(|one| affinity::tolerates_taint(one, taint))
    };
    affinity::matches(pod, node) && accessors::items(node, "/spec/taints").iter().all(is_harmless)
}

/// Returns the node of a pod, bound or wanted.
fn node_of(pod: &Value) -> &str {
    let field = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/\
                 nodeSelectorTerms/0/matchFields/0/values/0";
    match accessors::text(pod, "/spec/nodeName") {
        "" => accessors::text(pod, field),
        name => name,
    }
}

fn new_pod(owner: &Owner<'_>, hash: &str) -> Value {
    let set = owner.object;
    let mut pod = owner.named_pod(&set["spec"]["template"], "");
    pod["metadata"]["labels"][HASH] = hash.into();
    let generation = &set["metadata"]["annotations"]["deprecated.daemonset.template.generation"];
    if generation.is_string() {
        pod["metadata"]["labels"]["pod-template-generation"] = generation.clone();
    }
    let tolerations = TOLERATED.iter().map(|(key, effect)| {
        let key = format!("node.kubernetes.io/{key}");
        json!({ "key": key, "operator": "Exists", "effect": effect })
    });
    let own = accessors::items(&pod, "/spec/tolerations").to_vec();
    pod["spec"]["tolerations"] = own.into_iter().chain(tolerations).collect();
    pod
}

/// Returns a pod with a name of its own that only one node accepts.
fn bound_to(pod: &Value, context: &Context, set: &Value, node: &str) -> Value {
    let mut pod = pod.clone();
    let prefix = format!("{}-", accessors::name(set));
    pod["metadata"]["name"] = context.random_name(&prefix).into();
    pod["metadata"]["generateName"] = prefix.into();
    let field = json!({ "key": "metadata.name", "operator": "In", "values": [node] });
    let terms = json!([{ "matchFields": [field] }]);
    pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
        json!({ "nodeSelectorTerms": terms });
    pod
}

/// Returns the pods with an old template that the rolling update replaces next.
fn outdated<'a>(set: &Value, pods: &'a [Arc<Value>], hash: &str, now: i64) -> Vec<&'a Value> {
    let strategy = &set["spec"]["updateStrategy"];
    if strategy["type"] == "OnDelete" {
        return Vec::new();
    }
    let least = set["spec"]["minReadySeconds"].as_i64().unwrap_or(0);
    let limit = &strategy["rollingUpdate"]["maxUnavailable"];
    let limit = template::share(limit, pods.len() as i64, true).max(1) as usize;
    let is_available = |pod: &Value| pods::is_active(pod) && pods::is_available(pod, least, now);
    let unavailable = pods.iter().filter(|pod| !is_available(pod)).count();
    let mut old: Vec<&Value> = pods
        .iter()
        .map(|pod| &**pod)
        .filter(|pod| pods::is_active(pod) && pod["metadata"]["labels"][HASH] != *hash)
        .collect();
    // Unavailable pods can be replaced without a loss.
    old.sort_by_key(|pod| is_available(pod));
    let free = old.iter().filter(|pod| !is_available(pod)).count();
    old.truncate(free + limit.saturating_sub(unavailable));
    old
}

fn status(
    set: &Value,
    nodes: &[Arc<Value>],
    on_node: &BTreeMap<&str, Vec<&Value>>,
    hash: &str,
    now: i64,
    accepts: &dyn Fn(&Value) -> bool,
) -> Value {
    let least = set["spec"]["minReadySeconds"].as_i64().unwrap_or(0);
    let (mut wanted, mut current, mut misplaced) = (0, 0, 0);
    let (mut ready, mut available, mut updated) = (0, 0, 0);
    for node in nodes {
        let own = on_node.get(accessors::name(node)).map(Vec::as_slice).unwrap_or_default();
        if !accepts(node) {
            misplaced += i64::from(own.iter().any(|pod| pods::is_active(pod)));
            continue;
        }
        wanted += 1;
        let Some(pod) = own.iter().find(|pod| pods::is_active(pod)) else { continue };
        current += 1;
        ready += i64::from(accessors::is_ready(pod));
        available += i64::from(pods::is_available(pod, least, now));
        updated += i64::from(pod["metadata"]["labels"][HASH] == *hash);
    }
    let mut status = json!({
        "currentNumberScheduled": current,
        "desiredNumberScheduled": wanted,
        "numberMisscheduled": misplaced,
        "numberReady": ready,
        "observedGeneration": set["metadata"]["generation"],
    });
    for (field, value) in [
        ("updatedNumberScheduled", updated),
        ("numberAvailable", available),
        ("numberUnavailable", wanted - available),
    ] {
        if value > 0 {
            status[field] = value.into();
        }
    }
    status
}
