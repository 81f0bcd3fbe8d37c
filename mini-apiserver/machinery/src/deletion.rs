//! Decides how a DELETE changes an object.
//!
//! An object with finalizers is only marked; the server deletes it when the last finalizer is
//! removed. A pod on a node is marked too: its kubelet deletes it again, without grace, after its
//! containers have stopped. Marks cannot be taken back, and a later DELETE can only shorten the
//! grace period. Follows `registry/generic/registry/store.go` and `registry/rest/delete.go` of
//! apiserver 1.35.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::{Cause, Resource, Status};

/// The finalizer of an object whose dependents the garbage collector has to orphan.
pub const ORPHAN: &str = "orphan";
/// The finalizer of an object that waits for the deletion of its dependents.
pub const FOREGROUND: &str = "foregroundDeletion";
/// The finalizer of a definition that waits for the deletion of its custom resources.
const CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";

/// The treatment of the dependents of a deleted object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Propagation {
    /// They are deleted after the object.
    Background,
    /// They are deleted before the object.
    Foreground,
    /// They stay.
    Orphan,
}

/// The `DeleteOptions` of a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Options {
    /// Whether nothing may change.
    pub is_dry_run: bool,
    /// Whether the client used `orphanDependents: false`: it then expects status 202 for an object
    /// that still exists.
    pub expects_accepted: bool,
    /// The treatment of the dependents; `None` if the client leaves it to the server.
    pub propagation: Option<Propagation>,
    grace: Option<i64>,
    uid: Option<String>,
    version: Option<String>,
}

impl Options {
    /// Reads a document of type `meta.v1.DeleteOptions`.
    ///
    /// # Errors
    /// 422 if a field has an unsupported value.
    pub fn read(document: &Value) -> Result<Self, Status> {
        let text = |pointer: &str| document.pointer(pointer).and_then(Value::as_str);
        let (policy, orphan) = (text("/propagationPolicy"), document["orphanDependents"].as_bool());
        let mut causes = Vec::new();
        if let (Some(policy), Some(_)) = (policy, orphan) {
            let why = "orphanDependents and deletionPropagation cannot be both set";
            causes.push(Cause::invalid("propagationPolicy", &json!(policy), why));
        }
        let propagation = match (policy, orphan) {
            (Some("Background"), _) | (None, Some(false)) => Some(Propagation::Background),
            (Some("Foreground"), _) => Some(Propagation::Foreground),
            (Some("Orphan"), _) | (None, Some(true)) => Some(Propagation::Orphan),
            (None, None) => None,
            (Some(policy), _) => {
                let supported = ["Foreground", "Background", "Orphan", "nil"];
                causes.push(Cause::not_supported("propagationPolicy", &json!(policy), &supported));
                None
            }
        };
        let dry_run = document["dryRun"].as_array().map_or_default(Vec::as_slice);
        if dry_run.iter().any(|value| value != "All") {
            causes.push(Cause::not_supported("dryRun", &json!(dry_run), &["All"]));
        }
        if !causes.is_empty() {
            return Err(Status::invalid_kind("meta.k8s.io", "DeleteOptions", "", &causes));
        }
        // Kubernetes counts a negative period as one second.
        let grace = document["gracePeriodSeconds"].as_i64();
        Ok(Options {
            is_dry_run: !dry_run.is_empty(),
            expects_accepted: orphan == Some(false),
            propagation,
            grace: grace.map(|seconds| if seconds < 0 { 1 } else { seconds }),
            uid: text("/preconditions/uid").map(str::to_string),
            version: text("/preconditions/resourceVersion").map(str::to_string),
        })
    }

    /// Drops the precondition on the version, which holds only for the first write of a deletion.
    pub fn forget_version(&mut self) {
        self.version = None;
    }
}

/// The next write of a deletion.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// None: the object waits for its finalizers or its kubelet.
    Wait,
    /// The object changes to this state.
    Mark(Value),
    /// The object is deleted.
    Delete,
}

/// Whether a marked object can be deleted at once.
pub fn is_finalized(resource: &Resource, object: &Value) -> bool {
    let meta = &object["metadata"];
    meta["deletionTimestamp"].is_string()
        && meta["deletionGracePeriodSeconds"].as_i64().unwrap_or(0) == 0
        && is_empty(&meta["finalizers"])
        && (resource.id() != ("", "namespaces") || is_empty(&object["spec"]["finalizers"]))
}

fn is_empty(list: &Value) -> bool {
    list.as_array().is_none_or(Vec::is_empty)
}

/// Checks that an update adds no finalizers to an object that is marked for deletion.
///
/// # Errors
/// 422 if it does.
pub fn check_update(resource: &Resource, old: &Value, new: &Value) -> Result<(), Status> {
    let (before, after) = (&old["metadata"], &new["metadata"]["finalizers"]);
    if !before["deletionTimestamp"].is_string() || *after == before["finalizers"] {
        return Ok(());
    }
    let (before, mut added) = (BTreeSet::from_iter(names(&before["finalizers"])), names(after));
    added.retain(|name| !before.contains(name));
    if added.is_empty() {
        return Ok(());
    }
    let quoted: Vec<String> = added.iter().map(|name| format!("{name:?}")).collect();
    let why = format!(
        "no new finalizers can be added if the object is being deleted, found new finalizers \
         []string{{{}}}",
        quoted.join(", ")
    );
    // Kubernetes checks the metadata twice.
    let cause = Cause::forbidden("metadata.finalizers", &why);
    let name = old["metadata"]["name"].as_str().unwrap_or_default();
    Err(Status::invalid(resource, name, &[cause.clone(), cause]))
}

/// Whether the response to a DELETE contains the deleted object. For other kinds it is a `Status`.
pub fn returns_object(resource: &Resource) -> bool {
    match resource.id() {
        ("", plural) => matches!(
            plural,
            "namespaces"
                | "persistentvolumeclaims"
                | "persistentvolumes"
                | "pods"
                | "podtemplates"
                | "resourcequotas"
                | "serviceaccounts"
                | "services"
        ),
        ("storage.k8s.io", plural) => plural != "csistoragecapacities",
        ("resource.k8s.io", _) => true,
        _ => false,
    }
}

/// Returns the warning for a client that leaves the dependents to a surprising default.
pub fn warning(resource: &Resource, options: &Options) -> Option<&'static str> {
    (resource.id() == ("batch", "jobs") && options.propagation.is_none()).then_some(
        "child pods are preserved by default when jobs are deleted; set \
         propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress \
         this warning",
    )
}

/// Decides the next write for an object that a client deletes.
///
/// # Errors
/// 409 if a precondition does not hold.
pub fn next_step(
    resource: &Resource,
    object: &Value,
    options: &Options,
    now: Timestamp,
) -> Result<Step, Status> {
    check_preconditions(resource, object, options)?;
    let is_marked = object["metadata"]["deletionTimestamp"].is_string();
    match resource.id() {
        ("", "namespaces") if !is_marked => {
            let mut marked = object.clone();
            marked["metadata"]["deletionTimestamp"] = now.to_string().into();
            marked["status"]["phase"] = "Terminating".into();
            set_finalizers(&mut marked, finalizers(resource, object, options));
            return Ok(Step::Mark(marked));
        }
        ("", "namespaces") if !is_empty(&object["spec"]["finalizers"]) => return Ok(Step::Wait),
        ("apiextensions.k8s.io", "customresourcedefinitions") if !is_marked => {
            return Ok(Step::Mark(mark_definition(object, now)));
        }
        ("", "pods") => match grace_period(object, options) {
            Grace::Over => {}
            Grace::Runs => return Ok(Step::Wait),
            Grace::Set(seconds) => {
                let finalizers = finalizers(resource, object, options);
                return Ok(Step::Mark(mark(object, now, seconds, finalizers)));
            }
        },
        _ => {}
    }
    let finalizers = finalizers(resource, object, options);
    if finalizers.is_empty() {
        return Ok(Step::Delete);
    }
    let marked = mark(object, now, 0, finalizers);
    Ok(if marked == *object { Step::Wait } else { Step::Mark(marked) })
}

/// # Errors
/// 409 if the object's UID or version differs from the precondition.
pub fn check_preconditions(
    resource: &Resource,
    object: &Value,
    options: &Options,
) -> Result<(), Status> {
    let meta = &object["metadata"];
    let checks = [
        ("UID", &options.uid, &meta["uid"], "deleted and then recreated"),
        ("ResourceVersion", &options.version, &meta["resourceVersion"], "modified"),
    ];
    for (label, wanted, found, why) in checks {
        let (Some(wanted), found) = (wanted, found.as_str().unwrap_or_default()) else { continue };
        if wanted != found {
            let (name, kind) = (meta["name"].as_str().unwrap_or_default(), &resource.kind);
            // These kinds have handlers of their own.
            if matches!(resource.id(), ("", "namespaces") | ("apiextensions.k8s.io", _)) {
                let why = format!(
                    "Precondition failed: {label} in precondition: {wanted}, {label} in object meta: {found}"
                );
                return Err(Status::conflict(resource, name, &why));
            }
            let group = if resource.group == "events.k8s.io" { "" } else { &resource.group };
            let message = format!(
                "Operation cannot be fulfilled on {} {name:?}: the {label} in the precondition \
                 ({wanted}) does not match the {label} in record ({found}). The object might have \
                 been {why}",
                crate::resource::qualify(kind, group)
            );
            return Err(Status::new(409, "Conflict", message).about(name, group, kind));
        }
    }
    Ok(())
}

/// The state of a pod's grace period after a DELETE.
enum Grace {
    /// It has ended.
    Over,
    /// It continues unchanged.
    Runs,
    /// It ends this many seconds after the first DELETE.
    Set(i64),
}

fn grace_period(pod: &Value, options: &Options) -> Grace {
    let meta = &pod["metadata"];
    if meta["deletionTimestamp"].is_string() {
        return match (meta["deletionGracePeriodSeconds"].as_i64().unwrap_or(0), options.grace) {
            (0, _) => Grace::Over,
            (current, Some(wanted)) if wanted < current => Grace::Set(wanted),
            _ => Grace::Runs,
        };
    }
    let is_on_node = pod["spec"]["nodeName"].as_str().is_some_and(|node| !node.is_empty());
    if !is_on_node || matches!(pod["status"]["phase"].as_str(), Some("Failed" | "Succeeded")) {
        return Grace::Set(0);
    }
    let own = pod["spec"]["terminationGracePeriodSeconds"].as_i64().unwrap_or(0);
    let grace = options.grace.unwrap_or(if own < 0 { 1 } else { own });
    // The end must be a valid time.
    Grace::Set(grace.min(i32::MAX.into()))
}

/// Marks an object for deletion `grace` seconds after the first DELETE.
fn mark(object: &Value, now: Timestamp, grace: i64, finalizers: Vec<String>) -> Value {
    let mut marked = object.clone();
    let meta = &mut marked["metadata"];
    let end = meta["deletionTimestamp"].as_str().and_then(|text| text.parse::<Timestamp>().ok());
    let begun = match end {
        Some(end) => {
            let before = meta["deletionGracePeriodSeconds"].as_i64().unwrap_or(0);
            end.checked_sub(SignedDuration::from_secs(before)).unwrap_or(now)
        }
        None => {
            if let Some(generation) = meta["generation"].as_i64() {
                meta["generation"] = generation.saturating_add(1).into();
            }
            now
        }
    };
    let end = begun.checked_add(SignedDuration::from_secs(grace)).unwrap_or(begun);
    meta["deletionTimestamp"] = end.to_string().into();
    meta["deletionGracePeriodSeconds"] = grace.into();
    set_finalizers(&mut marked, finalizers);
    marked
}

/// Marks a CustomResourceDefinition for deletion. Its finalizer waits for the custom resources.
fn mark_definition(definition: &Value, now: Timestamp) -> Value {
    let mut marked = definition.clone();
    marked["metadata"]["deletionTimestamp"] = now.to_string().into();
    let mut finalizers = names(&definition["metadata"]["finalizers"]);
    if !finalizers.iter().any(|name| name == CLEANUP) {
        finalizers.push(CLEANUP.to_string());
    }
    set_finalizers(&mut marked, finalizers);
    let conditions = definition["status"]["conditions"].as_array().into_iter().flatten();
    let others = conditions.filter(|condition| condition["type"] != "Terminating").cloned();
    let terminating = json!({
        "type": "Terminating",
        "status": "True",
        "lastTransitionTime": now.to_string(),
        "reason": "InstanceDeletionPending",
        "message": "CustomResourceDefinition marked for deletion; CustomResource deletion will \
                    begin soon",
    });
    marked["status"]["conditions"] = others.chain([terminating]).collect();
    marked
}

/// Returns the finalizers that an object has after a DELETE.
fn finalizers(resource: &Resource, object: &Value, options: &Options) -> Vec<String> {
    let present = names(&object["metadata"]["finalizers"]);
    let for_dependents = |name: &&String| [ORPHAN, FOREGROUND].contains(&name.as_str());
    let wanted = match (resource.id(), options.propagation) {
        (("" | "events.k8s.io", "events"), _) | (_, Some(Propagation::Background)) => None,
        (_, Some(Propagation::Foreground)) => Some(FOREGROUND),
        (_, Some(Propagation::Orphan)) => Some(ORPHAN),
        (id, None) => match (present.iter().find(for_dependents), id) {
            (Some(present), _) => Some(present.as_str()),
            // These are older than the garbage collector.
            (None, ("batch", "jobs") | ("", "replicationcontrollers")) => Some(ORPHAN),
            (None, _) => None,
        },
    };
    if present.iter().filter(for_dependents).eq(wanted) {
        return present;
    }
    let others = present.iter().filter(|name| !for_dependents(name)).map(String::as_str);
    others.chain(wanted).map(str::to_string).collect()
}

fn names(list: &Value) -> Vec<String> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).map(str::to_string).collect()
}

fn set_finalizers(object: &mut Value, finalizers: Vec<String>) {
    match (object["metadata"].as_object_mut(), finalizers.is_empty()) {
        (Some(meta), true) => drop(meta.remove("finalizers")),
        (Some(meta), false) => drop(meta.insert("finalizers".to_string(), json!(finalizers))),
        (None, _) => {}
    }
}

#[cfg(test)]
mod tests;
