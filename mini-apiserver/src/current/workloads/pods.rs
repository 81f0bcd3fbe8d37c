//! The pods of an owner: adoption, creation and deletion.

use apimachinery::selector::Selector;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::context::Context;
use super::events::Subject;
use super::template;
use crate::common::controller::pod_limits;
use crate::common::rest_client::{Client, Error, accessors, ignore_not_found};

/// The most creations, and the most deletions, that an owner has in flight. The apiserver takes 200
/// writes at a time, and other clients need some.
const IN_FLIGHT_MAX: usize = 16;

/// An owner of pods.
pub(super) struct Owner<'a> {
    pub(super) api_version: &'static str,
    pub(super) kind: &'static str,
    pub(super) object: &'a Value,
}

impl Owner<'_> {
    /// Returns the objects that the owner controls. Objects that match the owner's selector and have
    /// no controller are adopted, and those that stopped matching are released. `collection` is as
    /// in [`Context::set_status`].
    ///
    /// # Errors
    /// An adoption or a release failed.
    pub(super) async fn claim(
        &self,
        client: &Client,
        collection: &str,
        objects: Vec<std::sync::Arc<Value>>,
    ) -> Result<Vec<std::sync::Arc<Value>>, Error> {
        let selector = Selector::of_labels(&self.object["spec"]["selector"]);
        let uid = accessors::uid(self.object);
        let (mut claimed, mut patches) = (Vec::new(), Vec::new());
        for object in objects {
            let controller = accessors::controller_uid(&object);
            if !controller.is_empty() && controller != uid {
                continue;
            }
            let matches = selector.matches_labels(&object["metadata"]["labels"]);
            let can_adopt = controller.is_empty()
                && matches
                && !accessors::is_terminating(&object)
                && !accessors::is_terminating(self.object);
            if controller == uid && matches || can_adopt {
                claimed.push(object.clone());
            }
            if can_adopt || controller == uid && !matches {
                patches.push((object, can_adopt));
            }
        }
        for (object, adopts) in patches {
            let owners = accessors::items(&object, "/metadata/ownerReferences").iter();
            let mut owners: Vec<Value> =
                owners.filter(|owner| accessors::text(owner, "/uid") != uid).cloned().collect();
            if adopts {
                owners.push(template::controller_reference(
                    self.api_version,
                    self.kind,
                    self.object,
                ));
            }
            let uid = accessors::uid(&object);
            let patch = json!({ "metadata": { "uid": uid, "ownerReferences": owners } });
            ignore_not_found(
                client.patch_merge(&super::context::path(collection, &object), &patch).await,
            )?;
        }
        Ok(claimed)
    }

    /// Returns how many of the `missing` pods the owner creates now; it has `own` pods.
    ///
    /// # Errors
    /// A limit allows none. An Event says so too.
    pub(super) fn admit(
        &self,
        context: &Context,
        missing: usize,
        own: usize,
    ) -> Result<usize, Error> {
        pod_limits::admit(self.object, missing, own, context.pods.store.count()).inspect_err(
            |error| {
                context.events.warn(
                    &self.source(),
                    &self.subject(),
                    "FailedCreate",
                    error.message(),
                );
            },
        )
    }

    /// Returns a new pod of the owner with a random name.
    pub(super) fn pod(&self, context: &Context, template: &Value) -> Value {
        let prefix = format!("{}-", accessors::name(self.object));
        let mut pod = self.named_pod(template, &context.random_name(&prefix));
        pod["metadata"]["generateName"] = prefix.into();
        pod
    }

    /// Returns a new pod of the owner with a name.
    pub(super) fn named_pod(&self, template: &Value, name: &str) -> Value {
        let mut pod = template::pod(template);
        let owner = template::controller_reference(self.api_version, self.kind, self.object);
        pod["metadata"]["ownerReferences"] = json!([owner]);
        pod["metadata"]["name"] = name.into();
        pod["metadata"]["namespace"] = accessors::namespace(self.object).into();
        pod
    }

    /// Creates and deletes pods concurrently. Until the informer has shown all of them,
    /// `context.expectations` is not satisfied for the owner's uid.
    ///
    /// # Errors
    /// The first failure; the other requests are sent all the same.
    pub(super) async fn execute(
        &self,
        context: &Context,
        create: Vec<Value>,
        delete: Vec<&Value>,
    ) -> Result<(), Error> {
        let owner = accessors::uid(self.object);
        let collection = super::context::collection_path("v1/pods", self.object);
        let keys = |pods: &mut dyn Iterator<Item = &Value>| -> Vec<String> {
            pods.map(accessors::key).collect()
        };
        let (created, deleted) = (keys(&mut create.iter()), keys(&mut delete.iter().copied()));
        context.expectations.expect(owner, &created, &deleted);
        let creations = create.iter().zip(&created).map(async |(pod, key)| {
            let result = context.client.create(&collection, pod).await;
            match &result {
                Ok(_) => self.record(context, "SuccessfulCreate", "Created", pod),
                Err(_) => context.expectations.created(owner, key),
            }
            result.map(drop)
        });
        let deletions = delete.iter().zip(&deleted).map(async |(pod, key)| {
            let path = format!("{collection}/{}", accessors::name(pod));
            let options = json!({ "preconditions": { "uid": accessors::uid(pod) } });
            match context.client.delete_with(&path, &options).await {
                Ok(_) => {
                    self.record(context, "SuccessfulDelete", "Deleted", pod);
                    Ok(())
                }
                Err(error) => {
                    context.expectations.deleted(owner, key);
                    if error.is_not_found() { Ok(()) } else { Err(error) }
                }
            }
        });
        let (creations, deletions) = (creations.collect(), deletions.collect());
        let (created, deleted) = tokio::join!(biased; in_batches(creations), in_batches(deletions));
        created.and(deleted)
    }

    fn record(&self, context: &Context, reason: &str, verb: &str, pod: &Value) {
        let message = format!("{verb} pod: {}", accessors::name(pod));
        context.events.record(&self.source(), &self.subject(), reason, message);
    }

    fn source(&self) -> String {
        format!("{}-controller", self.kind.to_lowercase())
    }

    fn subject(&self) -> Subject<'_> {
        Subject { api_version: self.api_version, kind: self.kind, object: self.object }
    }
}

/// Sends all requests, some at a time, and returns the first failure.
async fn in_batches(requests: Vec<impl Future<Output = Result<(), Error>>>) -> Result<(), Error> {
    let (mut requests, mut result) = (requests.into_iter(), Ok(()));
    while requests.len() > 0 {
        let results = join_all(requests.by_ref().take(IN_FLIGHT_MAX)).await;
        result = result.and(results.into_iter().collect());
    }
    result
}

/// Whether a pod counts towards the replicas of its owner.
pub(super) fn is_active(pod: &Value) -> bool {
    !accessors::is_finished(pod) && !accessors::is_terminating(pod)
}

/// Whether a pod has been ready for `least` seconds.
pub(super) fn is_available(pod: &Value, least: i64, now: i64) -> bool {
    if !accessors::is_ready(pod) {
        return false;
    }
    least == 0 || ready_since(pod).is_none_or(|since| since + least <= now)
}

/// Returns the time in Unix seconds since which a pod is ready.
pub(super) fn ready_since(pod: &Value) -> Option<i64> {
    let mut conditions = accessors::items(pod, "/status/conditions").iter();
    let ready = conditions.find(|condition| condition["type"] == "Ready")?;
    seconds(&ready["lastTransitionTime"])
}

/// Returns a time of the API in Unix seconds.
pub(super) fn seconds(time: &Value) -> Option<i64> {
    time.as_str()?.parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_second)
}

/// Returns the first `count` pods in the order of deletion (`ActivePods` of
/// pkg/controller/controller_utils.go): without a node, not running, not ready, new. They are at most
/// those of one step.
pub(super) fn surplus<'a>(pods: &[&'a Value], count: usize) -> Vec<&'a Value> {
    if count == 0 {
        return Vec::new();
    }
    let mut pods = pods.to_vec();
    pods.sort_by_cached_key(|pod| {
        let phase = match accessors::text(pod, "/status/phase") {
            "Pending" => 0,
            "Running" => 2,
            _ => 1,
        };
        let cost = "/metadata/annotations/controller.kubernetes.io~1pod-deletion-cost";
        let cost: i64 = accessors::text(pod, cost).parse().unwrap_or(0);
        let created = seconds(&pod["metadata"]["creationTimestamp"]).unwrap_or(0);
        (
            !accessors::text(pod, "/spec/nodeName").is_empty(),
            phase,
            accessors::is_ready(pod),
            cost,
            std::cmp::Reverse(ready_since(pod)),
            std::cmp::Reverse(created),
            accessors::name(pod).to_string(),
        )
    });
    pods.truncate(count.min(pod_limits::BURST));
    pods
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_without_node_and_unready_pods_are_deleted_first() {
        let pod = |name: &str, node: &str, phase: &str, ready: &str| {
            json!({
                "metadata": {"name": name},
                "spec": {"nodeName": node},
                "status": {"phase": phase, "conditions": [{"type": "Ready", "status": ready}]},
            })
        };
        let pods = [
            pod("ready", "n", "Running", "True"),
            pod("unready", "n", "Running", "False"),
            pod("pending", "n", "Pending", "False"),
            pod("unbound", "", "Pending", "False"),
        ];
        let sorted: Vec<&Value> = pods.iter().collect();
        let sorted = surplus(&sorted, sorted.len());
        let names: Vec<&str> = sorted.iter().map(|pod| accessors::name(pod)).collect();
        assert_eq!(names, ["unbound", "pending", "unready", "ready"]);
    }
}
