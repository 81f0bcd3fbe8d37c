//! Defaults of the core group.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Fields, add, add_entries, items, text};
use crate::{pod_resources, quantity};

/// Returns the pull policy of an image: `Always` for the tag `latest`, which an image without a tag
/// and without a digest has too.
fn pull_policy(image: &str) -> &'static str {
    let (name, digest) = image.split_once('@').map_or((image, None), |(a, b)| (a, Some(b)));
    let last = name.rsplit('/').next().unwrap_or_default();
    // A name that a registry cannot have has no tag. Only the host can have capital letters.
    let path = name.split_once('/').map_or(name, |(_, path)| path);
    let path = path.split_once(':').map_or(path, |(path, _)| path);
    let is_edge = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let is_part = |part: &str| {
        part.starts_with(is_edge)
            && part.ends_with(is_edge)
            && part.chars().all(|letter| is_edge(letter) || "._-".contains(letter))
    };
    match last.split_once(':') {
        _ if !path.split('/').all(is_part) || path.len() > 247 => "IfNotPresent",
        Some((_, "latest")) => "Always",
        None if digest.is_none() && !image.is_empty() => "Always",
        _ => "IfNotPresent",
    }
}

pub fn add_pull_policy(fields: &mut Fields) {
    let policy = pull_policy(text(fields, "image"));
    add(fields, "imagePullPolicy", policy);
}

pub fn add_image_volume_policy(fields: &mut Fields) {
    let policy = pull_policy(text(fields, "reference"));
    add(fields, "pullPolicy", policy);
}

pub fn add_volume_source(fields: &mut Fields) {
    if fields.keys().all(|name| name == "name") {
        add(fields, "emptyDir", Fields::new());
    }
}

pub fn complete_pod(fields: &mut Fields) {
    let Some(spec) = fields.get_mut("spec").and_then(Value::as_object_mut) else { return };
    let is_on_host_network = spec.get("hostNetwork").is_some_and(|value| value == true);
    for list in ["containers", "initContainers"] {
        for container in items(spec, list) {
            let resources = container.get_mut("resources").and_then(Value::as_object_mut);
            if let Some(resources) = resources {
                request_limits(resources);
            }
            for port in items(container, "ports").filter(|_| is_on_host_network) {
                let container_port = port.get("containerPort").cloned().unwrap_or_default();
                add(port, "hostPort", container_port);
            }
        }
    }
    if spec.contains_key("resources") {
        complete_pod_resources(spec);
    }
    add(spec, "enableServiceLinks", true);
    if let Some(period) = spec.get_mut("terminationGracePeriodSeconds")
        && period.as_i64().is_some_and(|period| period < 0)
    {
        *period = 1.into();
    }
}

/// A pod with limits of its own requests what its containers request, or else its limits.
fn complete_pod_resources(spec: &mut Fields) {
    let whole = Value::Object(std::mem::take(spec));
    let [requests, limits] =
        ["requests", "limits"].map(|kind| pod_resources::container_sums(&whole, kind));
    let Value::Object(whole) = whole else { return };
    *spec = whole;
    let Some(Value::Object(resources)) = spec.get_mut("resources") else { return };
    let select = |sums: pod_resources::Amounts, is_wanted: &dyn Fn(&str) -> bool| -> Fields {
        let sums = sums.into_iter().filter(|(name, _)| is_wanted(name));
        let like = |name: &str| if name == "cpu" { "1" } else { "1Ki" };
        sums.map(|(name, sum)| (name.clone(), quantity::write_like(sum, like(&name)).into()))
            .collect()
    };
    if resources.contains_key("limits") || resources.contains_key("requests") {
        let is_requested =
            |name: &str| resources.get("requests").is_some_and(|it| !it[name].is_null());
        let pages = select(limits, &|name| name.starts_with("hugepages-") && !is_requested(name));
        add_entries(resources, "limits", &pages);
    }
    if resources.contains_key("limits") {
        add_entries(
            resources,
            "requests",
            &select(requests, &|name| matches!(name, "cpu" | "memory")),
        );
        request_limits(resources);
    }
}

/// `serviceAccount` is the older name of `serviceAccountName`, which wins.
pub fn add_service_account(fields: &mut Fields) {
    let names = ["serviceAccountName", "serviceAccount"];
    if let Some(account) = names.iter().find_map(|name| fields.get(*name)).cloned() {
        fields.extend(names.map(|name| (name.to_string(), account.clone())));
    }
}

/// Keeps the field for one address and the list for both families alike. The older field wins.
fn add_both(fields: &mut Fields, one: &str, list: &str, key: Option<&str>) {
    let first = fields.get(list).map(|list| key.map_or(&list[0], |key| &list[0][key]));
    match (fields.get(one), first) {
        (Some(address), first) if Some(address) != first => {
            let item = key.map_or(address.clone(), |key| json!({ key: address }));
            fields.insert(list.to_string(), json!([item]));
        }
        (None, Some(first)) if first != "" => _ = fields.insert(one.to_string(), first.clone()),
        _ => {}
    }
}

pub fn add_pod_addresses(fields: &mut Fields) {
    add_both(fields, "podIP", "podIPs", Some("ip"));
}

pub fn add_pod_ranges(fields: &mut Fields) {
    add_both(fields, "podCIDR", "podCIDRs", None);
}

/// Adds a request for each resource that has a limit but no request.
fn request_limits(resources: &mut Fields) {
    if let Some(limits) = resources.get("limits").and_then(Value::as_object).cloned() {
        add_entries(resources, "requests", &limits);
    }
}

pub fn add_target_port(fields: &mut Fields) {
    let target = fields.get("targetPort");
    if target.is_none_or(|target| target == 0 || target == "") {
        let port = fields.get("port").cloned().unwrap_or_default();
        fields.insert("targetPort".to_string(), port);
    }
}

pub fn complete_service(fields: &mut Fields) {
    match text(fields, "sessionAffinity") {
        "None" => {
            fields.remove("sessionAffinityConfig");
        }
        "ClientIP" => {
            let config = fields.get("sessionAffinityConfig");
            if config.is_none_or(|config| config["clientIP"]["timeoutSeconds"].is_null()) {
                let config = json!({ "clientIP": { "timeoutSeconds": 10_800 } });
                fields.insert("sessionAffinityConfig".to_string(), config);
            }
        }
        _ => {}
    }
    let (is_external, is_balanced, is_routed) = match text(fields, "type") {
        "LoadBalancer" => (true, true, true),
        "NodePort" => (true, false, true),
        "ClusterIP" => (fields.contains_key("externalIPs"), false, true),
        _ => (false, false, false),
    };
    if is_external {
        add(fields, "externalTrafficPolicy", "Cluster");
    }
    if is_routed {
        add(fields, "internalTrafficPolicy", "Cluster");
    }
    if is_balanced {
        add(fields, "allocateLoadBalancerNodePorts", true);
    }
}

pub fn add_ip_modes(fields: &mut Fields) {
    if fields.get("spec").is_none_or(|spec| spec["type"] != "LoadBalancer") {
        return;
    }
    let status = fields.get_mut("status").and_then(|status| status.get_mut("loadBalancer"));
    let Some(Value::Object(balancer)) = status else { return };
    for ingress in items(balancer, "ingress").filter(|ingress| ingress.contains_key("ip")) {
        add(ingress, "ipMode", "VIP");
    }
}

/// Moves the texts of `stringData`, which clients can only write, to the data.
pub fn encode_texts(fields: &mut Fields) {
    let Some(Value::Object(texts)) = fields.remove("stringData") else { return };
    add(fields, "data", Fields::new());
    for (key, text) in texts {
        fields["data"][key] = STANDARD.encode(text.as_str().unwrap_or_default()).into();
    }
}

/// Labels a namespace with its name, so that selectors can find it.
pub fn add_name_label(fields: &mut Fields) {
    let Some(Value::Object(meta)) = fields.get_mut("metadata") else { return };
    if let Some(name) = meta.get("name").filter(|name| *name != "").cloned() {
        add(meta, "labels", Fields::new());
        meta["labels"]["kubernetes.io/metadata.name"] = name;
    }
}

/// The same `spec` within a VolumeAttachment gets no defaults.
pub fn complete_volume(fields: &mut Fields) {
    let Some(Value::Object(spec)) = fields.get_mut("spec") else { return };
    add(spec, "persistentVolumeReclaimPolicy", "Retain");
    add(spec, "volumeMode", "Filesystem");
}

pub fn add_allocatable(fields: &mut Fields) {
    if let Some(capacity) = fields.get("capacity").cloned() {
        add(fields, "allocatable", capacity);
    }
}

pub fn complete_limit(fields: &mut Fields) {
    if text(fields, "type") != "Container" {
        return;
    }
    for (from, to) in [("max", "default"), ("default", "defaultRequest"), ("min", "defaultRequest")]
    {
        if let Some(from) = fields.get(from).and_then(Value::as_object).cloned() {
            add_entries(fields, to, &from);
        }
    }
}
