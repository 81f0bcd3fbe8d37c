//! Applies the default admission plugins of Kubernetes to new objects.

use std::sync::Arc;

use apimachinery::{Resource, Status, limits};
use serde_json::{Value, json};

use super::request::Target;
use super::server::Server;
use super::stored::Stored;

/// The taints that a pod tolerates for a while, so that a short failure does not evict it.
const TOLERATED: [&str; 2] = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
/// The directory in which containers find the token of their service account.
const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Changes a new object before it is validated.
///
/// # Errors
/// 403 if the object refers to something that does not exist.
pub async fn change(server: &Server, target: &Target, object: &mut Value) -> Result<(), Status> {
    match target.resource.id() {
        ("", "pods") => {
            if server.config().admits_service_accounts {
                add_service_account(server, target, object).await?;
            }
            add_tolerations(&mut object["spec"]);
            let ranges = limit_ranges(server, &target.namespace);
            limits::add_defaults(&limits_of(&ranges), object);
            add_priority(server, object).await
        }
        ("", "persistentvolumeclaims") => {
            add_storage_class(server, &mut object["spec"]);
            Ok(())
        }
        ("", "nodes") => {
            add_taint(&mut object["spec"]);
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Returns the error for an object that admission refuses.
pub fn forbidden(resource: &Resource, object: &Value, why: &str) -> Status {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    let message = format!("{} {name:?} is forbidden: {why}", resource.qualified());
    Status::new(403, "Forbidden", message).about(name, &resource.group, &resource.plural)
}

/// Checks that the namespace of a new object exists and stays.
///
/// # Errors
/// 404 if it does not exist, 403 if it is being deleted.
pub async fn check_namespace(
    server: &Server,
    target: &Target,
    object: &Value,
) -> Result<(), Status> {
    let Some(namespace) = find(server, "", "v1", "namespaces", "", &target.namespace).await? else {
        let catalog = server.catalog();
        let namespaces = catalog.find("", "v1", "namespaces").expect("a built-in resource");
        return Err(Status::not_found(namespaces, &target.namespace));
    };
    if namespace.value["status"]["phase"] != "Terminating" {
        return Ok(());
    }
    let name = &target.namespace;
    let why =
        format!("unable to create new content in namespace {name} because it is being terminated");
    let mut status = forbidden(&target.resource, object, &why);
    let cause = json!({
        "reason": "NamespaceTerminating",
        "message": format!("namespace {name} is being terminated"),
        "field": "metadata.namespace",
    });
    status.details.get_or_insert_default().insert("causes".to_string(), json!([cause]));
    Err(status)
}

/// Returns an object: that of the cache, or that of etcd if the cache has none.
pub async fn find(
    server: &Server,
    group: &str,
    version: &str,
    plural: &str,
    namespace: &str,
    name: &str,
) -> Result<Option<Arc<Stored>>, Status> {
    let catalog = server.catalog();
    let Some(resource) = catalog.find(group, version, plural) else { return Ok(None) };
    let key = resource.key(namespace, name);
    match server.cache.get(&key) {
        Some(found) => Ok(Some(found)),
        None => server.store.get(&key).await,
    }
}

/// Returns the LimitRanges of a namespace.
pub fn limit_ranges(server: &Server, namespace: &str) -> Vec<Arc<Stored>> {
    let catalog = server.catalog();
    let Some(ranges) = catalog.find("", "v1", "limitranges") else { return Vec::new() };
    let (ranges, _) = server.cache.list(&ranges.prefix(namespace));
    ranges.into_iter().map(|(_, range)| range).collect()
}

/// Returns the limits in LimitRanges.
pub fn limits_of(ranges: &[Arc<Stored>]) -> Vec<&Value> {
    let limits = ranges.iter().filter_map(|range| range.value["spec"]["limits"].as_array());
    limits.flatten().collect()
}

fn add_tolerations(spec: &mut Value) {
    for taint in TOLERATED {
        let tolerates = |toleration: &Value| {
            (toleration["key"].is_null() || toleration["key"] == taint)
                && (toleration["effect"].is_null() || toleration["effect"] == "NoExecute")
        };
        if !spec["tolerations"].as_array().into_iter().flatten().any(tolerates) {
            let toleration = json!({
                "key": taint,
                "operator": "Exists",
                "effect": "NoExecute",
                "tolerationSeconds": 300,
            });
            push(spec, "tolerations", toleration);
        }
    }
}

/// A new node gets pods when its kubelet has reported that it is ready.
fn add_taint(spec: &mut Value) {
    let key = TOLERATED[0];
    if !spec["taints"].as_array().into_iter().flatten().any(|taint| taint["key"] == key) {
        push(spec, "taints", json!({ "key": key, "effect": "NoSchedule" }));
    }
}

fn push(object: &mut Value, list: &str, item: Value) {
    match object[list].as_array_mut() {
        Some(items) => items.push(item),
        None => object[list] = json!([item]),
    }
}

/// A claim that names no class, not even an empty one, gets the newest default class.
fn add_storage_class(server: &Server, spec: &mut Value) {
    let catalog = server.catalog();
    let classes = catalog.find("storage.k8s.io", "v1", "storageclasses");
    let Some(classes) = classes.filter(|_| spec["storageClassName"].is_null()) else { return };
    let (classes, _) = server.cache.list(&classes.prefix(""));
    let annotation = "storageclass.kubernetes.io/is-default-class";
    let is_default =
        |class: &&Arc<Stored>| class.value["metadata"]["annotations"][annotation] == "true";
    let defaults = classes.iter().map(|(_, class)| class).filter(is_default);
    let time = |class: &&Arc<Stored>| class.value["metadata"]["creationTimestamp"].to_string();
    if let Some(class) = defaults.max_by_key(time) {
        spec["storageClassName"] = class.value["metadata"]["name"].clone();
    }
}

async fn add_priority(server: &Server, pod: &mut Value) -> Result<(), Status> {
    let catalog = server.catalog();
    let group = "scheduling.k8s.io";
    let Some(classes) = catalog.find(group, "v1", "priorityclasses") else { return Ok(()) };
    let class = match pod["spec"]["priorityClassName"].as_str().filter(|name| !name.is_empty()) {
        Some(name) => {
            let found = find(server, group, "v1", "priorityclasses", "", name).await?;
            let Some(found) = found else {
                let why = format!("no PriorityClass with name {name} was found");
                let pods = catalog.find("", "v1", "pods").expect("a built-in resource");
                return Err(forbidden(pods, pod, &why));
            };
            Some(found)
        }
        None => {
            let (all, _) = server.cache.list(&classes.prefix(""));
            let default = all.into_iter().find(|(_, class)| class.value["globalDefault"] == true);
            default.map(|(_, class)| class)
        }
    };
    let spec = &mut pod["spec"];
    let (priority, policy) = match &class {
        Some(class) => {
            spec["priorityClassName"] = class.value["metadata"]["name"].clone();
            (class.value["value"].clone(), class.value["preemptionPolicy"].clone())
        }
        None => (0.into(), "PreemptLowerPriority".into()),
    };
    spec["priority"] = priority;
    spec["preemptionPolicy"] = policy;
    Ok(())
}

async fn add_service_account(
    server: &Server,
    target: &Target,
    pod: &mut Value,
) -> Result<(), Status> {
    let spec = &mut pod["spec"];
    let name = spec["serviceAccountName"].as_str().filter(|name| !name.is_empty());
    let name = name.unwrap_or("default").to_string();
    spec["serviceAccountName"] = name.clone().into();
    spec["serviceAccount"] = name.clone().into();
    let account = find(server, "", "v1", "serviceaccounts", &target.namespace, &name).await?;
    let Some(account) = account else {
        let why = format!(
            "error looking up service account {}/{name}: serviceaccount {name:?} not found",
            target.namespace
        );
        return Err(forbidden(&target.resource, pod, &why));
    };
    let wishes =
        [&pod["spec"], &account.value].map(|from| from["automountServiceAccountToken"].as_bool());
    if wishes.into_iter().flatten().next() == Some(false) {
        return Ok(());
    }
    let volume = format!("kube-api-access-{}", server.random_suffix());
    let spec = &mut pod["spec"];
    let mut is_mounted = false;
    for list in ["initContainers", "containers"] {
        let containers = spec.get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let mut mounts = container["volumeMounts"].as_array().into_iter().flatten();
            if !mounts.any(|mount| mount["mountPath"] == TOKEN_PATH) {
                let mount = json!({ "name": volume, "readOnly": true, "mountPath": TOKEN_PATH });
                push(container, "volumeMounts", mount);
                is_mounted = true;
            }
        }
    }
    if is_mounted {
        let file = json!({ "key": "ca.crt", "path": "ca.crt" });
        let field = json!({ "apiVersion": "v1", "fieldPath": "metadata.namespace" });
        let sources = json!([
            { "serviceAccountToken": { "expirationSeconds": 3607, "path": "token" } },
            { "configMap": { "name": "kube-root-ca.crt", "items": [file] } },
            { "downwardAPI": { "items": [{ "path": "namespace", "fieldRef": field }] } },
        ]);
        let projected = json!({ "sources": sources, "defaultMode": 420 });
        push(spec, "volumes", json!({ "name": volume, "projected": projected }));
    }
    Ok(())
}
