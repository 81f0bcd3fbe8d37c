//! Pod security standards: what pods may do by the level and the version of their namespace.
//!
//! Follows k8s.io/pod-security-admission/policy of 1.35, whose messages clients see, also in their order.

mod baseline;
mod restricted;

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use crate::text_of;

/// A level; each allows less than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Everything is allowed.
    Privileged,
    /// Known ways to gain privileges are forbidden.
    Baseline,
    /// Pods must also drop privileges that most programs do not need.
    Restricted,
}

impl Level {
    /// Returns the level with a name; `None` if there is none.
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "privileged" => Some(Level::Privileged),
            "baseline" => Some(Level::Baseline),
            "restricted" => Some(Level::Restricted),
            _ => None,
        }
    }
}

/// A level with the rules of a release. It is displayed as `baseline:v1.30`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The standard that pods must meet.
    pub level: Level,
    /// The minor version of the release; `None` for the latest one.
    pub minor: Option<u32>,
}

impl Policy {
    /// Returns all violations of a pod as one text; empty if there are none.
    pub fn violations(self, metadata: &Value, spec: &Value) -> String {
        join(self.find(metadata, spec).iter().map(|(what, how)| format!("{what} ({how})")), ", ")
    }

    /// Returns the violations without their details.
    pub fn reasons(self, metadata: &Value, spec: &Value) -> String {
        join(self.find(metadata, spec).iter().map(|(what, _)| what), ", ")
    }

    fn find(self, metadata: &Value, spec: &Value) -> Vec<Violation> {
        let minor = self.minor.unwrap_or(u32::MAX);
        let pod = Pod { spec, annotations: &metadata["annotations"], minor };
        let is_restricted = self.level == Level::Restricted;
        let mut found = Vec::new();
        if self.level >= Level::Baseline {
            found.extend(baseline::check(&pod, is_restricted));
        }
        if is_restricted {
            found.extend(restricted::check(&pod));
        }
        found
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = format!("{:?}", self.level).to_lowercase();
        match self.minor {
            Some(minor) => write!(f, "{level}:v1.{minor}"),
            None => write!(f, "{level}:latest"),
        }
    }
}

/// Returns all violations of the latest rules of a level in a pod's spec as one text; empty if there are none.
pub fn violations(level: Level, spec: &Value) -> String {
    Policy { level, minor: None }.violations(&Value::Null, spec)
}

/// Returns the [`violations`] without their details.
pub fn reasons(level: Level, spec: &Value) -> String {
    Policy { level, minor: None }.reasons(&Value::Null, spec)
}

/// A reason and its details.
type Violation = (&'static str, String);

/// A pod, and the minor version whose rules judge it.
struct Pod<'a> {
    spec: &'a Value,
    annotations: &'a Value,
    minor: u32,
}

impl<'a> Pod<'a> {
    fn containers(&self) -> impl Iterator<Item = &'a Value> {
        crate::prepare::containers(self.spec).map(|(.., container)| container)
    }

    /// Returns the security contexts of the containers.
    fn contexts(&self) -> impl Iterator<Item = &'a Value> {
        self.containers().map(|container| &container["securityContext"])
    }

    /// Returns the security contexts of the pod and of its containers.
    fn all_contexts(&self) -> impl Iterator<Item = &'a Value> {
        self.contexts().chain([&self.spec["securityContext"]])
    }

    /// Names the containers with a wrong security context; `None` if there are none.
    fn culprits(&self, is_wrong: impl Fn(&Value) -> bool) -> Option<String> {
        let wrong = self.containers().filter(|container| is_wrong(&container["securityContext"]));
        listed("container", wrong.map(|container| text_of(container, "name")))
    }

    /// As [`Pod::culprits`], with the pod itself.
    fn setters(&self, is_wrong: impl Fn(&Value) -> bool) -> Option<String> {
        let pod = is_wrong(&self.spec["securityContext"]).then(|| "pod".to_string());
        Some(join(pod.into_iter().chain(self.culprits(is_wrong)), " and "))
            .filter(|it| !it.is_empty())
    }

    /// Whether root in the pod is not root on the node, which counts since 1.35.
    fn has_own_users(&self) -> bool {
        self.minor >= 35 && self.spec["hostUsers"] == false
    }

    /// Checks that no container adds a capability besides these.
    fn added_capabilities(&self, allowed: &[&str]) -> Option<String> {
        let added = |context: &Value| -> BTreeSet<String> {
            let names = crate::items(&context["capabilities"]["add"]).filter_map(Value::as_str);
            names.filter(|name| !allowed.contains(name)).map(str::to_string).collect()
        };
        let culprits = self.culprits(|context| !added(context).is_empty())?;
        let names = quoted(BTreeSet::from_iter(self.contexts().flat_map(added)));
        Some(format!("{culprits} must not include {names} in securityContext.capabilities.add"))
    }

    fn proc_mount(&self) -> Option<Violation> {
        let is_wrong =
            |context: &Value| context["procMount"].as_str().is_some_and(|it| it != "Default");
        let culprits = self.culprits(is_wrong)?;
        let wrong = self.contexts().filter(|context| is_wrong(context));
        let values = quoted(BTreeSet::from_iter(wrong.map(|it| text_of(it, "procMount"))));
        Some((
            "procMount",
            format!("{culprits} must not set securityContext.procMount to {values}"),
        ))
    }

    /// Returns the owners and the types of the profiles in a field that confine nothing.
    fn unconfined(&self, field: &str) -> Option<(String, BTreeSet<&'a str>)> {
        let is_wrong = |context: &Value| {
            let profile = &context[field];
            profile.is_object()
                && !matches!(text_of(profile, "type"), "RuntimeDefault" | "Localhost")
        };
        let wrong = self.all_contexts().filter(|context| is_wrong(context));
        Some((self.setters(is_wrong)?, wrong.map(|it| text_of(&it[field], "type")).collect()))
    }

    fn seccomp_profile(&self) -> Option<Violation> {
        let (setters, types) = self.unconfined("seccompProfile")?;
        let how = format!("must not set securityContext.seccompProfile.type to {}", quoted(types));
        Some(("seccompProfile", format!("{setters} {how}")))
    }
}

fn join(parts: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    Vec::from_iter(parts.into_iter().map(|part| part.to_string())).join(separator)
}

fn quoted(values: impl IntoIterator<Item = impl fmt::Display>) -> String {
    join(values.into_iter().map(|value| format!("\"{value}\"")), ", ")
}

fn plural(noun: &str, count: usize) -> String {
    format!("{noun}{}", if count == 1 { "" } else { "s" })
}

/// Returns a noun with its quoted values; `None` if there are none.
fn listed<'a>(noun: &str, values: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let values = Vec::from_iter(values);
    (!values.is_empty()).then(|| format!("{} {}", plural(noun, values.len()), quoted(&values)))
}

/// Says that the containers or volumes with these names use something; `None` if there are none.
fn users(noun: &str, names: &[&str], what: &str) -> Option<String> {
    let verb = if names.len() == 1 { "uses" } else { "use" };
    Some(format!("{} {verb} {what}", listed(noun, names.iter().copied())?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_level_forbids_more() {
        let plain = json!({ "containers": [{ "name": "c" }] });
        assert_eq!(violations(Level::Privileged, &json!({ "hostNetwork": true })), "");
        assert_eq!(violations(Level::Baseline, &plain), "");
        assert_eq!(
            violations(Level::Baseline, &json!({ "hostNetwork": true })),
            "host namespaces (hostNetwork=true)"
        );
        let found = violations(Level::Restricted, &plain);
        assert!(found.starts_with("allowPrivilegeEscalation != false (container \"c\" must"));
        let context = json!({
            "allowPrivilegeEscalation": false,
            "capabilities": { "drop": ["ALL"] },
            "runAsNonRoot": true,
            "seccompProfile": { "type": "RuntimeDefault" },
        });
        let hardened = json!({ "containers": [{ "name": "c", "securityContext": context }] });
        assert_eq!(violations(Level::Restricted, &hardened), "");
    }
}
