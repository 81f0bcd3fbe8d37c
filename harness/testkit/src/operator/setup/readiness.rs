//! Decides whether the cluster is ready for a step that applies manifests. A user waits for what the step needs.

use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use super::installer;
use crate::operator::state::objects::Objects;
use crate::search::{Entry, Kind};

/// Returns whether a step applies an object whose deletion by the user has not ended. `kubectl delete` waits for that.
pub(crate) fn meets_predecessor(step: &[Value], objects: &Objects, history: &[Entry]) -> bool {
    let is_deletion = |it: &&Entry| it.kind == Kind::User && it.moment.verb.ends_with("DELETE");
    let deleted =
        history.iter().filter(is_deletion).filter_map(|it| objects.get(&it.moment.object));
    let mut terminating =
        deleted.map(|it| &it["metadata"]).filter(|it| !it["deletionTimestamp"].is_null());
    terminating.any(|old| step.iter().any(|it| it["metadata"]["name"] == old["name"]))
}

/// Returns whether a step needs a definition or a namespace that the operator has yet to create.
pub(crate) fn lacks_prerequisite(step: &[Value], installed: &[Value], objects: &Objects) -> bool {
    let lacks_definition = |object: &Value| {
        let group = text(object, "/apiVersion").split('/').next().unwrap_or_default();
        let defines = |it: &Value| {
            it["spec"]["group"] == group && it["spec"]["names"]["kind"] == object["kind"]
        };
        let is_served = |it: &Value| defines(it) && installer::is_established(it);
        let mut stored = objects.stored.iter();
        installer::builtin(object).is_none()
            && !installed.iter().chain(step).any(defines)
            && !stored.any(|(key, it)| key.ends_with(group) && is_served(it.value()))
    };
    let lacks_namespace = |object: &Value| {
        let name = text(object, "/metadata/namespace");
        !name.is_empty()
            && !objects.stored.contains_key(&format!("namespaces/{name}"))
            && !step.iter().any(|it| it["kind"] == "Namespace" && it["metadata"]["name"] == name)
    };
    step.iter().any(|object| lacks_definition(object) || lacks_namespace(object))
}
