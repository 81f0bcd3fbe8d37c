//! Finds what a real cluster would do with the manifests, and a run has left out.

use std::collections::BTreeSet;

use apimachinery::items;
use apimachinery::selector::Selector;
use mini_apiserver::rest_client::accessors::text;
use serde_json::{Value, json};

use super::hooks::{is_task, select};
use super::stage::Stage;
use crate::operator::checks::evidence::Untested;
use crate::operator::setup::installer::{describe, namespace, runs_operator};
use crate::operator::setup::workloads::pod_spec;
use crate::operator::state::mirror::{Change, Mirror};
use crate::operator::state::objects::without_group;

pub(super) fn find(stage: &Stage) -> Untested {
    let mirror = &*stage.mirror.lock();
    let code = hooks_without_code(stage).chain(webhooks_without_code(stage, mirror));
    Untested { policies: egress_policies(stage, mirror), code: code.collect() }
}

fn has_binary(stage: &Stage, container: &Value) -> bool {
    let mut programs = stage.pods.iter().flat_map(|it| it.runtime.selectors());
    programs.any(|it| it.matches(text(container, "/image")))
}

fn containers(workload: &Value) -> impl Iterator<Item = &Value> {
    pod_spec(workload).into_iter().flat_map(|pod| items(&pod["containers"]))
}

fn pod_labels(workload: &Value) -> &Value {
    workload.pointer("/spec/template/metadata/labels").unwrap_or(&workload["metadata"]["labels"])
}

/// Names the policies that restrict where the operator's pods can connect to.
fn egress_policies(stage: &Stage, mirror: &Mirror) -> Vec<String> {
    let is_operator = |workload: &&Value| match stage.pods {
        Some(_) => containers(workload).any(|it| has_binary(stage, it)),
        None => runs_operator(workload),
    };
    let workloads = stage.installed.iter().filter(is_operator);
    let mut pods = Vec::from_iter(workloads.map(|it| (namespace(it), pod_labels(it))));
    let own = stage.case.namespace().expect("the run has begun");
    if pods.is_empty() {
        pods.push((&own, &Value::Null));
    }
    let mut names = BTreeSet::new();
    for (namespace, labels) in pods {
        let collection = format!("networkpolicies/{namespace}");
        let earlier =
            mirror.changes.iter().filter(|it| it.key.starts_with(&format!("{collection}/")));
        let all = mirror.objects.list(&collection).chain(earlier.map(|it| it.object().value()));
        let policies = Vec::from_iter(all.filter(|policy| {
            items(&policy["spec"]["policyTypes"]).any(|it| it == "Egress")
                && Selector::of_labels(&policy["spec"]["podSelector"]).matches_labels(labels)
        }));
        // Policies add up, and an empty rule allows everything.
        if !policies
            .iter()
            .flat_map(|it| items(&it["spec"]["egress"]))
            .any(|rule| *rule == json!({}))
        {
            names.extend(
                policies
                    .into_iter()
                    .map(|it| format!("{namespace}/{}", text(it, "/metadata/name"))),
            );
        }
    }
    names.into_iter().collect()
}

fn hooks_without_code(stage: &Stage) -> impl Iterator<Item = String> {
    let phases = [
        (&stage.installed, "pre-install"),
        (&stage.installed, "post-install"),
        (&stage.upgrade, "pre-upgrade"),
        (&stage.upgrade, "post-upgrade"),
    ];
    let hooks = phases.into_iter().flat_map(|(objects, phase)| select(objects, phase));
    let describe = |hook: Value| {
        let image = text(containers(&hook).find(|it| !has_binary(stage, it))?, "/image");
        Some(format!("the hook {} has not run: its image `{image}` has no binary", describe(&hook)))
    };
    BTreeSet::from_iter(hooks.filter(is_task).filter_map(describe)).into_iter()
}

fn webhooks_without_code(stage: &Stage, mirror: &Mirror) -> Vec<String> {
    let (objects, why) = match stage.pods {
        Some(_) => (&stage.installed, "no pod behind its Service has a binary"),
        None if stage.case.has_webhooks() => return Vec::new(),
        None => (&stage.case.installed.objects, "the test does not call `.webhooks(…)`"),
    };
    let configurations =
        objects.iter().filter(|it| text(it, "/kind").ends_with("WebhookConfiguration"));
    let unserved = configurations
        .flat_map(|it| items(&it["webhooks"]))
        .filter(|it| !is_served(stage, mirror, it));
    let describe = |webhook: &Value| {
        let key = &mirror.changes.iter().find(|change| is_asked(webhook, change, mirror))?.key;
        Some(format!(
            "the webhook {} has not judged {}: {why}",
            text(webhook, "/name"),
            without_group(key)
        ))
    };
    unserved.filter_map(describe).collect()
}

fn is_served(stage: &Stage, mirror: &Mirror, webhook: &Value) -> bool {
    let [own, name] = ["namespace", "name"]
        .map(|it| webhook["clientConfig"]["service"][it].as_str().unwrap_or_default());
    let service = mirror.objects.get(&format!("services/{own}/{name}"));
    let selector =
        service.map(|it| Selector::of_labels(&json!({ "matchLabels": it["spec"]["selector"] })));
    let collection = format!("pods/{own}");
    // An operator can also create its own server.
    let pods = mirror
        .objects
        .list(&collection)
        .chain(stage.installed.iter().filter(|it| namespace(it) == own));
    let mut servers =
        pods.filter(|pod| selector.as_ref().is_some_and(|it| it.matches_labels(pod_labels(pod))));
    servers.any(|pod| containers(pod).any(|it| has_binary(stage, it)))
}

/// Returns whether the apiserver would have called a webhook for a change.
fn is_asked(webhook: &Value, change: &Change, mirror: &Mirror) -> bool {
    let object = change.object().value();
    let operation = match (&change.before, &change.after) {
        (None, _) => "CREATE",
        (_, None) => "DELETE",
        _ => "UPDATE",
    };
    let group = text(object, "/apiVersion").rsplit_once('/').map_or("", |(group, _)| group);
    let resource = without_group(&change.key).split('/').next().unwrap_or_default();
    let is_match = |rule: &Value| {
        let has = |list, wanted: &str| {
            items(&rule[list]).any(|it| it == wanted || it == "*" || it == "*/*")
        };
        has("operations", operation) && has("apiGroups", group) && has("resources", resource)
    };
    let selects = |selector, object| Selector::of_labels(&webhook[selector]).matches(object);
    let own = mirror.objects.get(&format!("namespaces/{}", text(object, "/metadata/namespace")));
    items(&webhook["rules"]).any(is_match)
        && selects("objectSelector", object)
        && own.is_none_or(|it| selects("namespaceSelector", it))
}
