//! Fields that cannot change once an object exists.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::{Errors, items};
use crate::prepare::{Part, differs};
use crate::{Cause, Resource};

/// How the server refuses a change.
enum Refusal {
    /// As an invalid value.
    Invalid(&'static str),
    /// As a forbidden one.
    Forbidden(&'static str),
}

use Refusal::{Forbidden, Invalid};

const IMMUTABLE: Refusal = Invalid("field is immutable");
const FIXED: Refusal = Forbidden("may not be changed in an update.");

/// Group, resource, path and refusal of immutable fields.
const TABLE: &[(&str, &str, &str, Refusal)] = &[
    ("", "persistentvolumes", "spec.volumeMode", IMMUTABLE),
    ("", "secrets", "type", IMMUTABLE),
    ("apps", "controllerrevisions", "data", IMMUTABLE),
    ("apps", "daemonsets", "spec.selector", IMMUTABLE),
    ("apps", "deployments", "spec.selector", IMMUTABLE),
    ("apps", "replicasets", "spec.selector", IMMUTABLE),
    ("batch", "jobs", "spec.selector", IMMUTABLE),
    ("batch", "jobs", "spec.template", IMMUTABLE),
    ("batch", "jobs", "spec.completionMode", IMMUTABLE),
    ("batch", "jobs", "spec.managedBy", IMMUTABLE),
    ("discovery.k8s.io", "endpointslices", "addressType", IMMUTABLE),
    ("networking.k8s.io", "ingressclasses", "spec.controller", IMMUTABLE),
    ("node.k8s.io", "runtimeclasses", "handler", IMMUTABLE),
    ("scheduling.k8s.io", "priorityclasses", "value", FIXED),
    ("scheduling.k8s.io", "priorityclasses", "preemptionPolicy", FIXED),
    (
        "storage.k8s.io",
        "storageclasses",
        "parameters",
        Forbidden("updates to parameters are forbidden."),
    ),
    (
        "storage.k8s.io",
        "storageclasses",
        "provisioner",
        Forbidden("updates to provisioner are forbidden."),
    ),
    (
        "storage.k8s.io",
        "storageclasses",
        "reclaimPolicy",
        Forbidden("updates to reclaimPolicy are forbidden."),
    ),
    ("storage.k8s.io", "storageclasses", "volumeBindingMode", IMMUTABLE),
    ("storage.k8s.io", "volumeattachments", "spec", IMMUTABLE),
];

/// Checks that a change leaves immutable fields alone.
pub fn check(resource: &Resource, old: &Value, new: &Value, part: Part, errors: &mut Errors) {
    let kind = resource.id();
    for (_, _, path, refusal) in TABLE.iter().filter(|(group, name, ..)| (*group, *name) == kind) {
        let find = |object| path.split('.').fold(object, |value: &Value, name| &value[name]);
        let (before, after) = (find(old), find(new));
        if before != after {
            errors.push(match refusal {
                Invalid(why) => Cause::invalid(*path, after, why),
                Forbidden(why) => Cause::forbidden(*path, why),
            });
        }
    }
    match kind {
        ("", "configmaps" | "secrets") if old["immutable"] == true => data(old, new, errors),
        ("", "persistentvolumeclaims") => claim(old, new, errors),
        ("", "pods") if part == Part::Main => pod(old, new, errors),
        ("", "services") => service(old, new, errors),
        ("apps", "statefulsets") => stateful_set(old, new, errors),
        ("rbac.authorization.k8s.io", "rolebindings" | "clusterrolebindings") => {
            role(old, new, errors);
        }
        _ => {}
    }
}

fn data(old: &Value, new: &Value, errors: &mut Errors) {
    let why = "field is immutable when `immutable` is set";
    if new["immutable"] != true {
        errors.push(Cause::forbidden("immutable", why));
    }
    for field in ["data", "binaryData"].iter().filter(|field| old[**field] != new[**field]) {
        errors.push(Cause::forbidden(*field, why));
    }
}

fn claim(old: &Value, new: &Value, errors: &mut Errors) {
    // A claim is bound by a change of its volume name.
    let mut changeable = vec!["resources", "volumeAttributesClassName"];
    if old["spec"]["volumeName"].is_null() {
        changeable.extend(["volumeName", "storageClassName"]);
    }
    if differs(&old["spec"], &new["spec"], &changeable) {
        let why = "spec is immutable after creation except resources.requests and \
                   volumeAttributesClassName for bound claims";
        errors.push(Cause::forbidden("spec", why));
    }
}

fn stateful_set(old: &Value, new: &Value, errors: &mut Errors) {
    let changeable = [
        "replicas",
        "ordinals",
        "template",
        "updateStrategy",
        "revisionHistoryLimit",
        "persistentVolumeClaimRetentionPolicy",
        "minReadySeconds",
    ];
    if differs(&old["spec"], &new["spec"], &changeable) {
        let why = "updates to statefulset spec for fields other than 'replicas', 'ordinals', \
                   'template', 'updateStrategy', 'revisionHistoryLimit', \
                   'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden";
        errors.push(Cause::forbidden("spec", why));
    }
}

fn service(old: &Value, new: &Value, errors: &mut Errors) {
    let (before, after) = (&old["spec"]["clusterIPs"], &new["spec"]["clusterIPs"]);
    if new["spec"]["type"] != "ExternalName" && before[0].is_string() && before[0] != after[0] {
        errors.push(Cause::invalid("spec.clusterIPs[0]", after, "may not change once set"));
    }
}

fn role(old: &Value, new: &Value, errors: &mut Errors) {
    let role = &new["roleRef"];
    if old["roleRef"] != *role {
        // Clients see the fields of Go's internal type.
        let mut cause = Cause::invalid("roleRef", &Value::Null, "");
        cause.message = format!(
            "Invalid value: {{\"APIGroup\":{},\"Kind\":{},\"Name\":{}}}: cannot change roleRef",
            role["apiGroup"], role["kind"], role["name"]
        );
        errors.push(cause);
    }
}

/// Checks a pod: images and deadlines can change, tolerations can be added, and scheduling gates
/// can be removed.
fn pod(old: &Value, new: &Value, errors: &mut Errors) {
    let (before, after) = (&old["spec"], &new["spec"]);
    if before == after {
        return;
    }
    for list in ["containers", "initContainers"] {
        if items(&before[list]).count() != items(&after[list]).count() {
            let why = "pod updates may not add or remove containers";
            errors.push(Cause::forbidden(format!("spec.{list}"), why));
            return;
        }
    }
    let texts = |list| items(list).map(Value::to_string).collect::<BTreeSet<_>>();
    let is_containers = |name: &str| name == "containers" || name == "initContainers";
    let is_equal = |name: &str| match name {
        "activeDeadlineSeconds" => true,
        "tolerations" => texts(&before[name]).is_subset(&texts(&after[name])),
        "schedulingGates" => texts(&after[name]).is_subset(&texts(&before[name])),
        "nodeSelector" | "affinity" => {
            !before["schedulingGates"].is_null() || before[name] == after[name]
        }
        name if is_containers(name) => items(&before[name])
            .zip(items(&after[name]))
            .all(|(old, new)| !differs(old, new, &["image"])),
        name => before[name] == after[name],
    };
    let specs = before.as_object().into_iter().chain(after.as_object());
    if !specs.flat_map(Map::keys).all(|name| is_equal(name)) {
        let why = "pod updates may not change fields other than `spec.containers[*].image`,\
                   `spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` \
                   (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` \
                   (allow it to be set to 1 if it was previously negative)";
        errors.push(Cause::forbidden("spec", why));
    }
}
