//! The admission plugin PodSecurity: the labels of a namespace choose the level of its pods.

use std::collections::{BTreeMap, BTreeSet};

use apimachinery::pod_security::{Level, Policy};
use apimachinery::validate::warnings::pod_spec;
use apimachinery::{Cause, Status};
use serde_json::Value;

use crate::apiserver::admission::{find, forbidden, list};
use crate::apiserver::request::Target;
use crate::apiserver::server::Server;
use crate::rbac::resolve::items;

const PREFIX: &str = "pod-security.kubernetes.io/";

fn label<'a>(namespace: &'a Value, name: &str) -> Option<&'a str> {
    namespace["metadata"]["labels"][format!("{PREFIX}{name}")].as_str()
}

/// Returns the policy of the mode `enforce` or `warn`. A stored namespace can have an unknown level: it enforces the
/// strictest one, and warns about nothing. Without a level of its own, `warn` follows `enforce`.
fn policy(namespace: &Value, mode: &str) -> Option<Policy> {
    let version = |mode: &str| label(namespace, &format!("{mode}-version"));
    let (level, version) = match label(namespace, mode) {
        Some(name) if mode == "enforce" => {
            (Level::parse(name).unwrap_or(Level::Restricted), version(mode))
        }
        Some(name) => (Level::parse(name)?, version(mode)),
        None => (Level::parse(label(namespace, "enforce")?)?, version(mode).or(version("enforce"))),
    };
    Some(Policy { level, minor: version.and_then(minor) })
}

/// Returns the number in `v1.NUMBER`.
fn minor(version: &str) -> Option<u32> {
    let number = version.strip_prefix("v1.")?;
    number.parse::<u32>().ok().filter(|minor| minor.to_string() == number)
}

/// Whether the change of a pod is checked: it has another image or another container.
pub fn is_significant(old: &Value, new: &Value) -> bool {
    ["containers", "initContainers", "ephemeralContainers"].iter().any(|list| {
        let [old, new] =
            [old, new].map(|pod| items(&pod["spec"][list]).iter().map(|it| &it["image"]));
        old.ne(new)
    })
}

/// Checks a pod, or the template of another object. Returns a warning.
pub async fn check_pod(
    server: &Server,
    target: &Target,
    object: &Value,
) -> Result<Option<String>, Status> {
    let Some((path, spec)) = pod_spec(&target.resource, object) else { return Ok(None) };
    let path = path.trim_end_matches("spec").split_terminator('.');
    let metadata = &path.fold(object, |value, step| &value[step])["metadata"];
    let namespace = find(server, "", "v1", "namespaces", "", &target.namespace).await?;
    let Some(namespace) = namespace.filter(|_| server.settings().has_plugin("PodSecurity")) else {
        return Ok(None);
    };
    let judge = |mode: &str| {
        let policy = policy(&namespace.value, mode)?;
        let found = policy.violations(metadata, spec);
        (!found.is_empty()).then(|| format!("PodSecurity \"{policy}\": {found}"))
    };
    // Pods are refused, their templates only cause warnings.
    if target.resource.plural == "pods"
        && let Some(found) = judge("enforce")
    {
        return Err(forbidden(&target.resource, object, &format!("violates {found}")));
    }
    Ok(judge("warn").map(|found| format!("would violate {found}")))
}

/// Checks the labels that a write gives a namespace; `old` is null for a new one. Returns warnings
/// about the pods that a stricter level would refuse.
pub fn check_namespace(
    server: &Server,
    target: &Target,
    old: &Value,
    new: &Value,
) -> Result<Vec<String>, Status> {
    if target.resource.id() != ("", "namespaces") || !server.settings().has_plugin("PodSecurity") {
        return Ok(Vec::new());
    }
    let namespace = new["metadata"]["name"].as_str().unwrap_or_default();
    let names = ["enforce", "enforce-version", "audit", "audit-version", "warn", "warn-version"];
    let fault = |name: &str| {
        let value = label(new, name).filter(|value| label(old, name) != Some(value))?;
        let why = match name.ends_with("-version") {
            true => (value != "latest" && minor(value).is_none())
                .then_some("must be \"latest\" or \"v1.x\""),
            false => (Level::parse(value).is_none())
                .then_some("must be one of privileged, baseline, restricted"),
        };
        Some(Cause::invalid(format!("metadata.labels[{PREFIX}{name}]"), &value.into(), why?))
    };
    let causes: Vec<Cause> = names.into_iter().filter_map(fault).collect();
    if !causes.is_empty() {
        return Err(Status::invalid(&target.resource, namespace, &causes));
    }
    let before = policy(old, "enforce");
    let is_news =
        |new: &Policy| before.is_none_or(|old| old.minor != new.minor || old.level < new.level);
    let changed = policy(new, "enforce").filter(is_news);
    Ok(changed.map_or_default(|policy| existing(server, namespace, policy)))
}

/// Describes the pods of a namespace that violate a level.
fn existing(server: &Server, namespace: &str, policy: Policy) -> Vec<String> {
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for pod in list(server, "", "pods", namespace) {
        let pod = pod.value.read();
        let name = pod["metadata"]["name"].as_str().unwrap_or_default();
        groups.entry(policy.reasons(&pod["metadata"], &pod["spec"])).or_default().push(name.into());
    }
    groups.remove("");
    let head = format!(
        "existing pods in namespace {namespace:?} violate the new PodSecurity enforce level \"{policy}\""
    );
    let line = |(reasons, pods): (&String, &Vec<String>)| match pods.len() - 1 {
        0 => format!("{}: {reasons}", pods[0]),
        1 => format!("{} (and 1 other pod): {reasons}", pods[0]),
        others => format!("{} (and {others} other pods): {reasons}", pods[0]),
    };
    let lines = BTreeSet::from_iter(groups.iter().map(line));
    (!groups.is_empty()).then_some(head).into_iter().chain(lines).collect()
}
