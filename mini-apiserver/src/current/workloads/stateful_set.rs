//! StatefulSets: numbered pods, each with its own volume claims.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::context::{Context, collection_path, enqueue, enqueue_owner};
use super::pods::{self, Owner};
use super::revisions::Revisions;
use crate::common::controller::pod_limits::BURST;
use crate::common::controller::queue::Queue;
use crate::common::rest_client::{Error, accessors};

/// `--concurrent-statefulset-syncs`.
const WORKERS: usize = 5;
const REVISION: &str = "controller-revision-hash";

/// Starts the controller.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::default());
    enqueue(&context.stateful_sets, &queue);
    enqueue_owner(&context.pods, "StatefulSet", &queue);
    enqueue_owner(&context.revisions, "StatefulSet", &queue);
    context.work("statefulset", &queue, WORKERS, sync);
}

/// The next actions for the pods of a StatefulSet.
#[derive(Debug, Default, PartialEq)]
struct Plan<'a> {
    /// The numbers of new pods.
    create: Vec<i64>,
    delete: Vec<&'a Value>,
}

async fn sync(context: Arc<Context>, key: String) -> Result<Option<Duration>, Error> {
    let Some(object) = context.stateful_sets.store.get(&key) else { return Ok(None) };
    let owner = Owner { api_version: "apps/v1", kind: "StatefulSet", object: &object };
    let Some(revisions) = Revisions::sync(&context, &owner).await? else { return Ok(None) };
    let in_namespace = context.pods.store.namespace(accessors::namespace(&object));
    let claimed = owner.claim(&context.client, "v1/pods", in_namespace).await?;
    let all: Vec<&Value> = claimed.iter().map(|pod| &**pod).collect();
    let newest = accessors::name(revisions.newest());
    let mut admitted = Ok(0);
    if context.expectations.is_satisfied(accessors::uid(&object))
        && !accessors::is_terminating(&object)
    {
        let plan = plan(&object, &all, newest, context.now());
        let mut create = Vec::new();
        admitted = owner.admit(&context, plan.create.len(), all.len());
        for number in plan.create.into_iter().take(*admitted.as_ref().unwrap_or(&0)) {
            create_claims(&context, &object, number).await?;
            create.push(new_pod(&owner, &revisions, number));
        }
        owner.execute(&context, create, plan.delete).await?;
    }
    let status = status(&object, &all, newest, context.now());
    let is_waiting = status["readyReplicas"] != status["availableReplicas"];
    context.set_status("apps/v1/statefulsets", &object, status).await?;
    admitted?;
    Ok(is_waiting.then(|| Duration::from_secs(1)))
}

fn first(set: &Value) -> i64 {
    set["spec"]["ordinals"]["start"].as_i64().unwrap_or(0)
}

fn wanted(set: &Value) -> i64 {
    set["spec"]["replicas"].as_i64().unwrap_or(1).max(0)
}

fn partition(set: &Value) -> i64 {
    set["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64().unwrap_or(0)
}

/// Returns the number of a pod, or `None` for a pod with another kind of name.
fn number(set: &Value, pod: &Value) -> Option<i64> {
    let (name, number) = accessors::name(pod).rsplit_once('-')?;
    (name == accessors::name(set)).then(|| number.parse().ok())?
}

fn revision(pod: &Value) -> &str {
    pod["metadata"]["labels"][REVISION].as_str().unwrap_or_default()
}

/// Decides what to do next. With `OrderedReady`, that is one pod at a time, and only if all pods
/// before it are available.
fn plan<'a>(set: &Value, all: &[&'a Value], newest: &str, now: i64) -> Plan<'a> {
    let least = set["spec"]["minReadySeconds"].as_i64().unwrap_or(0);
    let is_ordered = set["spec"]["podManagementPolicy"] != "Parallel";
    let wanted = first(set)..first(set) + wanted(set);
    let numbered = all.iter().rev().filter_map(|pod| Some((number(set, pod)?, *pod)));
    let numbered: BTreeMap<i64, &Value> = numbered.collect();
    let find = |number: i64| numbered.get(&number).copied();
    let is_healthy = |pod: &Value| pods::is_active(pod) && pods::is_available(pod, least, now);
    let mut plan = Plan::default();
    for number in wanted.clone() {
        match find(number) {
            None if plan.create.len() == BURST => break,
            None => plan.create.push(number),
            // A finished pod is replaced.
            Some(pod) if accessors::is_finished(pod) && !accessors::is_terminating(pod) => {
                plan.delete.push(pod);
            }
            Some(pod) if is_healthy(pod) || !is_ordered => continue,
            Some(_) => {}
        }
        if is_ordered {
            return plan;
        }
    }
    let mut surplus: Vec<(i64, &Value)> = all
        .iter()
        .filter_map(|pod| number(set, pod).map(|number| (number, *pod)))
        .filter(|(number, _)| !wanted.contains(number))
        .collect();
    surplus.sort_by_key(|(number, _)| std::cmp::Reverse(*number));
    for (_, pod) in surplus {
        if !accessors::is_terminating(pod) {
            plan.delete.push(pod);
        }
        if is_ordered {
            return plan;
        }
    }
    if set["spec"]["updateStrategy"]["type"] == "OnDelete" || plan != Plan::default() {
        return plan;
    }
    for number in wanted.rev().take_while(|number| *number >= first(set) + partition(set)) {
        let Some(pod) = find(number) else { return plan };
        if revision(pod) != newest && !accessors::is_terminating(pod) {
            plan.delete.push(pod);
            return plan;
        }
        if !is_healthy(pod) {
            return plan;
        }
    }
    plan
}

fn new_pod(owner: &Owner<'_>, revisions: &Revisions, number: i64) -> Value {
    let set = owner.object;
    // Pods below the partition keep the template that they had.
    let current = set["status"]["currentRevision"].as_str().unwrap_or_default();
    let old = (number < first(set) + partition(set)).then(|| revisions.find(current)).flatten();
    let revision = old.unwrap_or(revisions.newest());
    let name = format!("{}-{number}", accessors::name(set));
    let mut pod = owner.named_pod(&revision["data"]["spec"]["template"], &name);
    pod["metadata"]["generateName"] = format!("{}-", accessors::name(set)).into();
    let labels = &mut pod["metadata"]["labels"];
    labels[REVISION] = accessors::name(revision).into();
    labels["apps.kubernetes.io/pod-index"] = number.to_string().into();
    labels["statefulset.kubernetes.io/pod-name"] = name.clone().into();
    let spec = &mut pod["spec"];
    spec["hostname"] = name.into();
    if let Some(service) = set["spec"]["serviceName"].as_str().filter(|name| !name.is_empty()) {
        spec["subdomain"] = service.into();
    }
    let claims = accessors::items(set, "/spec/volumeClaimTemplates");
    if !claims.is_empty() {
        let names: BTreeSet<&str> = claims.iter().map(accessors::name).collect();
        let named = |volume: &&Value| !names.contains(accessors::text(volume, "/name"));
        let kept = accessors::items(spec, "/volumes").iter().filter(named).cloned();
        let volumes = claims.iter().map(|claim| {
            let source = json!({ "claimName": claim_name(set, claim, number) });
            json!({ "name": accessors::name(claim), "persistentVolumeClaim": source })
        });
        spec["volumes"] = volumes.chain(kept).collect();
    }
    pod
}

fn claim_name(set: &Value, claim: &Value, number: i64) -> String {
    format!("{}-{}-{number}", accessors::name(claim), accessors::name(set))
}

async fn create_claims(context: &Context, set: &Value, number: i64) -> Result<(), Error> {
    for template in accessors::items(set, "/spec/volumeClaimTemplates") {
        let (namespace, name) = (accessors::namespace(set), claim_name(set, template, number));
        if context.claims.store.get(&accessors::join(namespace, &name)).is_some() {
            continue;
        }
        let mut labels = set["spec"]["selector"]["matchLabels"].clone();
        for (key, value) in template["metadata"]["labels"].as_object().into_iter().flatten() {
            labels[key] = value.clone();
        }
        let mut claim = json!({
            "metadata": { "name": name, "namespace": namespace, "labels": labels },
            "spec": template["spec"],
        });
        if let Some(annotations) = template["metadata"].get("annotations") {
            claim["metadata"]["annotations"] = annotations.clone();
        }
        let collection = collection_path("v1/persistentvolumeclaims", set);
        match context.client.create(&collection, &claim).await {
            Err(error) if !error.is_already_exists() => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

fn status(set: &Value, all: &[&Value], newest: &str, now: i64) -> Value {
    let least = set["spec"]["minReadySeconds"].as_i64().unwrap_or(0);
    let live: Vec<&Value> =
        all.iter().copied().filter(|pod| !accessors::is_finished(pod)).collect();
    let count = |counts: &dyn Fn(&Value) -> bool| live.iter().filter(|pod| counts(pod)).count();
    let updated = count(&|pod| revision(pod) == newest && !accessors::is_terminating(pod));
    let ready = count(&accessors::is_ready);
    let current = set["status"]["currentRevision"].as_str().filter(|name| !name.is_empty());
    let is_complete = updated as i64 == wanted(set) && ready == updated && live.len() == updated;
    let current = if is_complete { newest } else { current.unwrap_or(newest) };
    let mut status = json!({
        "observedGeneration": set["metadata"]["generation"],
        "replicas": live.len(),
        "availableReplicas": count(&|pod| pods::is_available(pod, least, now)),
        "currentRevision": current,
        "updateRevision": newest,
        "collisionCount": set["status"]["collisionCount"].as_i64().unwrap_or(0),
    });
    let of_current = count(&|pod| revision(pod) == current && !accessors::is_terminating(pod));
    for (field, value) in
        [("readyReplicas", ready), ("currentReplicas", of_current), ("updatedReplicas", updated)]
    {
        if value > 0 {
            status[field] = value.into();
        }
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(replicas: i64, policy: &str) -> Value {
        json!({
            "metadata": {"name": "s"},
            "spec": {"replicas": replicas, "podManagementPolicy": policy},
        })
    }

    fn pod(number: i64, revision: &str, ready: &str) -> Value {
        json!({
            "metadata": {"name": format!("s-{number}"), "labels": {REVISION: revision}},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
        })
    }

    #[test]
    fn pods_start_in_order_after_their_predecessors_are_ready() {
        let (unready, ready) = (pod(0, "r", "False"), pod(0, "r", "True"));
        let set = set(3, "OrderedReady");
        assert_eq!(plan(&set, &[], "r", 0).create, [0]);
        assert_eq!(plan(&set, &[&unready], "r", 0), Plan::default());
        assert_eq!(plan(&set, &[&ready], "r", 0).create, [1]);
        assert_eq!(plan(&self::set(3, "Parallel"), &[&unready], "r", 0).create, [1, 2]);
    }

    #[test]
    fn update_replaces_the_last_outdated_pod_first() {
        let pods = [pod(0, "old", "True"), pod(1, "old", "True"), pod(2, "new", "True")];
        let all: Vec<&Value> = pods.iter().collect();
        assert_eq!(plan(&set(3, "OrderedReady"), &all, "new", 0).delete, [&pods[1]]);
        assert_eq!(plan(&set(2, "OrderedReady"), &all, "new", 0).delete, [&pods[2]]);
    }
}
