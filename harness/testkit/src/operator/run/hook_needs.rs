//! Finds hooks whose pod needs an object of the chart that does not exist when Helm runs the hook.
//!
//! A run cannot show this, because the installer creates all objects together and leaves the hooks that Helm deletes.
//! Objects outside the chart are not judged: a user or an earlier Job may create them.

use std::collections::BTreeSet;

use apimachinery::items;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use super::hooks;
use crate::operator::setup::case::Operator;
use crate::operator::setup::installer::describe;
use crate::operator::setup::{certificates, workloads};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: String,
    namespace: String,
    name: String,
}

/// Follows the objects of a release through Helm's steps.
#[derive(Default)]
struct Release<'a> {
    /// The namespace of objects that name none.
    namespace: &'a str,
    existing: BTreeSet<Key>,
    warnings: Vec<String>,
}

/// Returns a warning for each unmet need, in a fresh installation and in the upgrade.
pub(super) fn find_unmet(case: &Operator) -> Vec<String> {
    if case.hooks.is_empty() {
        return Vec::new();
    }
    let chart = Vec::from_iter(hooks::exclude(&case.installed.objects).chain(&case.hooks).cloned());
    let old = case.old.as_ref().map(|_| case.first_manifests());
    check(&chart, old, &case.namespace().unwrap_or_default())
}

fn check(chart: &[Value], old: Option<&[Value]>, namespace: &str) -> Vec<String> {
    let mut fresh = Release { namespace, ..Release::default() };
    fresh.apply(chart, "install");
    if let Some(old) = old {
        let mut upgraded = Release { namespace, ..Release::default() };
        upgraded.apply(old, "install");
        // The old chart is not under test.
        upgraded.warnings.clear();
        upgraded.apply(chart, "upgrade");
        fresh.warnings.append(&mut upgraded.warnings);
    }
    fresh.warnings
}

impl Release<'_> {
    fn apply(&mut self, chart: &[Value], action: &str) {
        self.run_hooks(chart, &format!("pre-{action}"));
        for object in hooks::exclude(chart) {
            self.existing.insert(self.key_of(object));
        }
        self.run_hooks(chart, &format!("post-{action}"));
    }

    fn run_hooks(&mut self, chart: &[Value], phase: &str) {
        let selected = hooks::select(chart, phase);
        for hook in &selected {
            for need in self.needs(hook) {
                if !self.existing.contains(&need)
                    && chart.iter().any(|object| self.key_of(object) == need)
                {
                    self.warnings.push(format!(
                        "Helm fails on the {phase} hook {}: it needs {} {}, which does not exist at that point; \
                         make that a {phase} hook with a lower weight",
                        describe(hook),
                        need.kind,
                        need.name
                    ));
                }
            }
            self.existing.insert(self.key_of(hook));
        }
        for hook in selected.iter().filter(|hook| hooks::has_policy(hook, "hook-succeeded")) {
            self.existing.remove(&self.key_of(hook));
        }
    }

    /// Returns the key of an object. A Certificate stands for its Secret.
    fn key_of(&self, object: &Value) -> Key {
        match certificates::secret_name(object) {
            Some(name) => self.key_beside(object, "Secret", name),
            None => self.key_beside(object, text(object, "/kind"), text(object, "/metadata/name")),
        }
    }

    /// Returns a key in the namespace of `object`.
    fn key_beside(&self, object: &Value, kind: &str, name: &str) -> Key {
        let namespace = match text(object, "/metadata/namespace") {
            _ if kind == "PriorityClass" => "",
            "" => self.namespace,
            own => own,
        };
        Key { kind: kind.to_owned(), namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// Returns the objects without which the pod of a hook cannot start. Helm waits only for Jobs and Pods.
    fn needs(&self, hook: &Value) -> BTreeSet<Key> {
        let Some(pod) = workloads::pod_spec(hook).filter(|_| hooks::is_task(hook)) else {
            return BTreeSet::new();
        };
        let account = pod.get("serviceAccountName").unwrap_or(&pod["serviceAccount"]);
        let mut names = vec![("PriorityClass", &pod["priorityClassName"])];
        if account != "default" {
            names.push(("ServiceAccount", account));
        }
        let mut references = Vec::new();
        let mut mounted = BTreeSet::new();
        for container in items(&pod["initContainers"]).chain(items(&pod["containers"])) {
            mounted.extend(items(&container["volumeMounts"]).map(|mount| text(mount, "/name")));
            for source in items(&container["envFrom"]) {
                references.push(("ConfigMap", &source["configMapRef"]));
                references.push(("Secret", &source["secretRef"]));
            }
            for variable in items(&container["env"]) {
                references.push(("ConfigMap", &variable["valueFrom"]["configMapKeyRef"]));
                references.push(("Secret", &variable["valueFrom"]["secretKeyRef"]));
            }
        }
        for volume in items(&pod["volumes"]) {
            // The scheduler needs every claim, but the kubelet skips volumes that no container mounts.
            names.push(("PersistentVolumeClaim", &volume["persistentVolumeClaim"]["claimName"]));
            if mounted.contains(text(volume, "/name")) {
                for source in items(&volume["projected"]["sources"]).chain([volume]) {
                    references.push(("ConfigMap", &source["configMap"]));
                    references.push(("Secret", &source["secret"]));
                }
            }
        }
        for (kind, reference) in references {
            if reference["optional"] != true {
                names.push((kind, reference.get("secretName").unwrap_or(&reference["name"])));
            }
        }
        let keys = names
            .into_iter()
            .filter_map(|(kind, name)| Some(self.key_beside(hook, kind, name.as_str()?)));
        keys.collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(kind: &str) -> Value {
        json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": "x" } })
    }

    fn account(phases: &str, weight: &str, policy: &str) -> Value {
        let mut account = object("ServiceAccount");
        account["metadata"]["annotations"] = json!({
            "helm.sh/hook": phases, "helm.sh/hook-weight": weight, "helm.sh/hook-delete-policy": policy,
        });
        account
    }

    fn job(phase: &str, pod: &Value) -> Value {
        let metadata = json!({ "name": "migrate", "annotations": { "helm.sh/hook": phase } });
        json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": { "template": { "spec": pod } } })
    }

    fn mounting(mut volume: Value) -> Value {
        volume["name"] = "v".into();
        json!({ "containers": [{ "volumeMounts": [{ "name": "v" }] }], "volumes": [volume] })
    }

    #[test]
    fn only_required_references_are_needs() {
        let named = json!({ "name": "x" });
        let container = |container: Value| json!({ "initContainers": [container] });
        for (kind, pod, count) in [
            ("ServiceAccount", json!({ "serviceAccountName": "x" }), 1),
            ("ServiceAccount", json!({ "serviceAccount": "x" }), 1),
            ("ServiceAccount", json!({ "serviceAccountName": "outside" }), 0),
            ("PriorityClass", json!({ "priorityClassName": "x" }), 1),
            ("ConfigMap", container(json!({ "envFrom": [{ "configMapRef": named }] })), 1),
            ("Secret", container(json!({ "envFrom": [{ "secretRef": named }] })), 1),
            (
                "ConfigMap",
                container(json!({ "env": [{ "valueFrom": { "configMapKeyRef": named } }] })),
                1,
            ),
            (
                "Secret",
                container(json!({ "env": [{ "valueFrom": { "secretKeyRef": named } }] })),
                1,
            ),
            ("ConfigMap", mounting(json!({ "configMap": named })), 1),
            ("Secret", mounting(json!({ "secret": { "secretName": "x" } })), 1),
            ("Secret", mounting(json!({ "projected": { "sources": [{ "secret": named }] } })), 1),
            ("Secret", mounting(json!({ "secret": { "secretName": "x", "optional": true } })), 0),
            ("ConfigMap", json!({ "volumes": [{ "name": "unused", "configMap": named }] }), 0),
            (
                "PersistentVolumeClaim",
                mounting(json!({ "persistentVolumeClaim": { "claimName": "x" } })),
                1,
            ),
        ] {
            let warnings = check(&[object(kind), job("pre-install", &pod)], None, "n");
            assert_eq!(warnings.len(), count, "{pod}");
            assert!(warnings.iter().all(|warning| warning.contains(&format!("needs {kind} x,"))));
        }
    }

    #[test]
    fn needs_are_judged_in_helms_order() {
        let plain = object("ServiceAccount");
        let lasting = "before-hook-creation";
        let temporary = account("pre-install", "-1", "hook-succeeded");
        for (phase, old, new, count) in [
            ("post-install", None, &plain, 0),
            ("pre-install", None, &temporary, 0),
            ("post-install", None, &temporary, 1),
            ("pre-install", None, &account("pre-install", "0", lasting), 1),
            ("pre-install", None, &account("post-install", "-1", lasting), 1),
            ("post-install", None, &account("pre-install", "1", lasting), 0),
            ("pre-upgrade", None, &plain, 0),
            ("pre-upgrade", Some(&plain), &plain, 0),
            ("pre-upgrade", Some(&object("Secret")), &plain, 1),
            ("pre-upgrade", Some(&temporary), &temporary, 1),
            ("post-upgrade", Some(&object("Secret")), &plain, 0),
        ] {
            let chart = [new.clone(), job(phase, &json!({ "serviceAccountName": "x" }))];
            let warnings = check(&chart, old.map(std::slice::from_ref), "n");
            assert_eq!(warnings.len(), count, "{phase}: {new}");
        }
    }

    #[test]
    fn certificate_provides_a_secret_in_its_own_namespace() {
        let hook = job("pre-install", &mounting(json!({ "secret": { "secretName": "x" } })));
        for (namespace, count) in [("n", 1), ("other", 0)] {
            let certificate = json!({
                "apiVersion": "cert-manager.io/v1", "kind": "Certificate",
                "metadata": { "name": "tls", "namespace": namespace }, "spec": { "secretName": "x" },
            });
            assert_eq!(check(&[certificate, hook.clone()], None, "n").len(), count);
        }
    }
}
