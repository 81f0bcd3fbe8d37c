//! Finds the changes that break a real cluster, but that a run would pass because of what it assumes.

use harness_scenario::describe_object;
use harness_scenario::manifests::release::is_same_object;
use harness_scenario::manifests::{Manifests, texts_below};
use serde_json::Value;

use super::matching::Pair;
use crate::interactions::fixes::Workload;

/// Describes the first such change.
pub(super) fn first(
    earlier: &Manifests,
    current: &Manifests,
    pairs: &[Pair<'_>],
) -> Option<String> {
    let port = pairs.iter().find_map(|pair| moved_port(earlier, pair));
    port.or_else(|| {
        current.objects.iter().find_map(|object| blocking_webhook(earlier, current, object))
    })
}

/// A run assumes that a pod listens on the undeclared ports in its manifest.
fn moved_port(earlier: &Manifests, pair: &Pair<'_>) -> Option<String> {
    let (before, after) = pair.before.zip(pair.after)?;
    let container = Workload::of(earlier, &before.service).expect("a matched workload").container();
    container["ports"].get(0)?;
    let port = after.assumed_ports.difference(&before.assumed_ports).next()?;
    Some(format!(
        "a probe or the Service of {} uses port {port}, which its container does not declare. Correct the port, or add \
         it to the container's `ports` if the program listens there",
        after.service
    ))
}

/// A run leaves out a webhook without a server, because another chart may install that.
fn blocking_webhook(earlier: &Manifests, current: &Manifests, object: &Value) -> Option<String> {
    let known = earlier.objects.iter().rfind(|old| is_same_object(old, object));
    let has_service = |manifests: &Manifests, to: &Value| {
        let is_named = |it: &Value| {
            it["metadata"]["name"] == to["name"] && it["metadata"]["namespace"] == to["namespace"]
        };
        manifests.objects.iter().any(|it| it["kind"] == "Service" && is_named(it))
    };
    let blocks = |webhook: &&Value| {
        let to = &webhook["clientConfig"]["service"];
        let is_known =
            known.and_then(|it| it["webhooks"].as_array()).is_some_and(|all| all.contains(webhook));
        let is_narrowed = ["namespaceSelector", "objectSelector", "matchConditions"]
            .iter()
            .any(|key| !texts_below(&webhook[key], &[]).is_empty());
        let has = |rule: &Value, key, word| {
            texts_below(&rule[key], &[]).iter().any(|it| [word, "*", "*/*"].contains(it))
        };
        let mut rules = webhook["rules"].as_array().into_iter().flatten();
        current.workloads.iter().any(|own| to["namespace"] == own.namespace)
            && !has_service(current, to)
            && (!is_known || has_service(earlier, to))
            && webhook["failurePolicy"] != "Ignore"
            && !is_narrowed
            && rules.any(|it| {
                has(it, "apiGroups", "")
                    && has(it, "resources", "pods")
                    && has(it, "operations", "CREATE")
            })
    };
    let to = &object["webhooks"].as_array()?.iter().find(blocks)?["clientConfig"]["service"];
    Some(format!(
        "{} blocks all new pods, because no manifest has its Service {}",
        describe_object(object),
        to["name"]
    ))
}
