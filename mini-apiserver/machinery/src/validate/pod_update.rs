//! Checks of changes to a pod that `data/rules/pods.txt` cannot express.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::scope::{Function, Scope};
use crate::prepare::{APP_ARMOR, differs, qos_class};
use crate::{entries, items, text_of};

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("kept_annotations", kept_annotations),
    ("kept_containers", kept_containers),
    ("kept_entries", |scope| {
        if entries(scope.old).any(|(key, value)| scope.value[key] != *value) {
            let why = "only additions to spec.nodeSelector are allowed (no mutations or deletions)";
            scope.invalid("", scope.value, why);
        }
    }),
    ("kept_terms", kept_terms),
    ("kept_tolerations", kept_tolerations),
    ("resize", resize),
    ("restarts", restarts),
];

fn by_name(list: &Value) -> BTreeMap<&str, &Value> {
    items(list).map(|item| (text_of(item, "name"), item)).collect()
}

fn kept_annotations(scope: &mut Scope<'_>) {
    let (old, new) = (scope.old, scope.value);
    let added = entries(new).filter(|(key, _)| old[*key].is_null()).map(|(key, _)| (key, "add"));
    let changed = entries(old).filter(|(key, value)| new[*key] != **value);
    for (key, verb) in changed.map(|(key, _)| (key, "remove or update")).chain(added) {
        let what = match key.as_str() {
            "kubernetes.io/config.mirror" => "mirror pod annotation",
            key if key.starts_with(APP_ARMOR) => "AppArmor annotations",
            _ => continue,
        };
        scope.forbidden(format_args!("[{key}]"), &format!("may not {verb} {what}"));
    }
}

fn kept_containers(scope: &mut Scope<'_>) {
    let new = by_name(scope.value);
    for (name, old) in by_name(scope.old) {
        let verb = match new.get(name) {
            None => "removed",
            Some(new) if *new != old => "changed",
            Some(_) => continue,
        };
        scope.forbidden("", &format!("existing ephemeral containers {name:?} may not be {verb}\n"));
    }
}

fn kept_tolerations(scope: &mut Scope<'_>) {
    let keys = |list| -> BTreeSet<_> {
        let fields = ["key", "operator", "value", "effect"];
        items(list).map(|item| fields.map(|field| text_of(item, field))).collect()
    };
    if scope.old != scope.value && !keys(scope.old).is_subset(&keys(scope.value)) {
        scope.forbidden("", "existing toleration can not be modified except its tolerationSeconds");
    }
}

/// While a pod has scheduling gates, its required node affinity can become narrower.
fn kept_terms(scope: &mut Scope<'_>) {
    let field = "requiredDuringSchedulingIgnoredDuringExecution";
    let [old, new] =
        [scope.old, scope.value].map(|it| &it["nodeAffinity"][field]["nodeSelectorTerms"]);
    let suffix = format_args!(".nodeAffinity.{field}.nodeSelectorTerms");
    if !old.is_null() && items(old).count() != items(new).count() {
        let why = "no additions/deletions to non-empty NodeSelectorTerms list are allowed";
        return scope.invalid(suffix, new, why);
    }
    for (index, (old, new)) in items(old).zip(items(new)).enumerate() {
        let is_extended = |list: &str| {
            items(&old[list]).enumerate().all(|(index, item)| new[list][index] == *item)
        };
        // An empty term matches no node.
        let was_empty = entries(old).next().is_none();
        if old != new
            && (was_empty || !is_extended("matchExpressions") || !is_extended("matchFields"))
        {
            let why = "only additions are allowed (no mutations or deletions)";
            scope.invalid(format_args!("{suffix}[{index}]"), new, why);
        }
    }
}

fn resize(scope: &mut Scope<'_>) {
    let (old, new) = (scope.old, scope.value);
    if qos_class(old) != qos_class(new) {
        let why = "Pod QOS Class may not change as a result of resizing";
        scope.invalid("", &scope.object["status"]["qosClass"], why);
    }
    for list in ["initContainers", "containers"] {
        for (index, (old, new)) in items(&old[list]).zip(items(&new[list])).enumerate() {
            let (before, after) = (&old["resources"], &new["resources"]);
            if list == "initContainers" && old["restartPolicy"] != "Always" {
                if old != new {
                    scope.forbidden("", "resources for non-sidecar init containers are immutable");
                }
                continue;
            }
            for kind in ["requests", "limits"] {
                if entries(&before[kind]).any(|(name, _)| after[kind][name].is_null()) {
                    let suffix = format_args!(".{list}[{index}].resources.{kind}");
                    scope.forbidden(suffix, &format!("resource {kind} cannot be removed"));
                }
            }
            let is_changed = |kind: &str| differs(&before[kind], &after[kind], &["cpu", "memory"]);
            // Kubernetes compares the old claims with none, so a container with claims keeps its size.
            let is_other = before["claims"].is_array() || differs(old, new, &["resources"]);
            if is_changed("requests") || is_changed("limits") || is_other {
                scope.forbidden("", "only cpu and memory resources are mutable");
            }
        }
    }
}

/// Only a container that is restarted can leave the state `terminated`.
fn restarts(scope: &mut Scope<'_>) {
    let spec = &scope.object["spec"];
    for (list, field) in [
        ("containers", "containerStatuses"),
        ("initContainers", "initContainerStatuses"),
        ("ephemeralContainers", "ephemeralContainerStatuses"),
    ] {
        let old = &scope.old[field];
        if items(old).all(|status| status["state"]["terminated"].is_null()) {
            continue;
        }
        let (containers, statuses) = (by_name(&spec[list]), by_name(&scope.value[field]));
        for (index, old) in items(old).enumerate() {
            let (name, end) = (text_of(old, "name"), &old["state"]["terminated"]);
            let runs = statuses.get(name).is_some_and(|new| new["state"]["terminated"].is_null());
            let is_restarted = containers.get(name).is_some_and(|container| {
                list != "ephemeralContainers" && is_restarted(spec, container, &end["exitCode"])
            });
            if end.is_object() && runs && !is_restarted {
                let why = "may not be transitioned to non-terminated state";
                scope.forbidden(format_args!(".{field}[{index}].state"), why);
            }
        }
    }
}

fn is_restarted(spec: &Value, container: &Value, code: &Value) -> bool {
    let applies = |rule: &Value| {
        let codes = &rule["exitCodes"];
        items(&codes["values"]).any(|known| known == code) == (codes["operator"] == "In")
    };
    let policy = container.get("restartPolicy").unwrap_or(&spec["restartPolicy"]);
    items(&container["restartPolicyRules"]).take(20).any(applies)
        || policy == "Always"
        || policy == "OnFailure" && *code != 0
}
