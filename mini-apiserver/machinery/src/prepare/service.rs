//! Services: sets address families, keeps allocated values that a client leaves out, and drops
//! those that the new type does not use.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{copy, set};
use crate::text_of;

/// Whether a Service has the field `clusterIP`, with an address or with `None`.
pub fn needs_cluster_ip(service: &Value) -> bool {
    service["spec"]["type"] != "ExternalName"
}

/// Whether each port of a Service with this `spec` is open on all nodes.
pub fn needs_node_ports(spec: &Value) -> bool {
    spec["type"] == "NodePort" || spec["type"] == "LoadBalancer"
}

fn needs_health_check_port(service: &Value) -> bool {
    let spec = &service["spec"];
    spec["type"] == "LoadBalancer" && spec["externalTrafficPolicy"] == "Local"
}

pub fn create(service: &mut Value) {
    add_cluster_ips(&Value::Null, &mut service["spec"]);
    add_families(&Value::Null, service);
}

/// Chooses the families of a Service in a cluster with IPv4.
fn add_families(old: &Value, service: &mut Value) {
    if !needs_cluster_ip(service) {
        return;
    }
    let mut spec = service["spec"].take();
    let get = |spec: &Value, field: &str| spec.get(field).cloned().unwrap_or_default();
    // Endpoints without a selector can have any family.
    let is_open = get(&spec, "clusterIP") == "None" && spec.get("selector").is_none();
    if spec.get("ipFamilyPolicy").is_none() {
        let usual = if is_open { "RequireDualStack" } else { "SingleStack" };
        spec["ipFamilyPolicy"] = old["spec"]["ipFamilyPolicy"].as_str().unwrap_or(usual).into();
    }
    let is_single = spec["ipFamilyPolicy"] == "SingleStack";
    let mut families = get(&spec, "ipFamilies").as_array().cloned().unwrap_or_default();
    if is_single && old["spec"]["ipFamilies"].as_array() == Some(&families) {
        families.truncate(1);
    }
    if families.is_empty() && !text_of(&spec, "clusterIP").contains(':') {
        families.push("IPv4".into());
    }
    if is_open && !is_single && families.len() == 1 {
        families.push(if families[0] == "IPv4" { "IPv6" } else { "IPv4" }.into());
    }
    spec["ipFamilies"] = families.into();
    service["spec"] = spec;
}

pub fn update(old: &Value, new: &mut Value) {
    if needs_cluster_ip(old) && needs_cluster_ip(new) {
        keep_cluster_ip(&old["spec"], &mut new["spec"]);
    }
    if needs_node_ports(&old["spec"]) && needs_node_ports(&new["spec"]) {
        keep_node_ports(old, new);
    }
    if needs_health_check_port(old)
        && needs_health_check_port(new)
        && new["spec"].get("healthCheckNodePort").is_none()
    {
        copy(&old["spec"], &mut new["spec"], "healthCheckNodePort");
    }
    add_cluster_ips(&old["spec"], &mut new["spec"]);
    drop_useless(old, new);
    add_families(old, new);
}

/// A client that knows only `clusterIP` changes the list too.
fn add_cluster_ips(old: &Value, new: &mut Value) {
    let is_kept = new.get("clusterIPs").is_none_or(|list| *list == old["clusterIPs"]);
    if new.get("clusterIP") != old.get("clusterIP") && is_kept {
        let address = new.get("clusterIP").cloned();
        set(new, "clusterIPs", address.map(|address| json!([address])));
    }
}

fn keep_cluster_ip(old: &Value, new: &mut Value) {
    for field in ["clusterIP", "clusterIPs"] {
        if new.get(field).is_none() {
            copy(old, new, field);
        }
    }
}

fn ports(service: &Value) -> impl Iterator<Item = &Value> {
    service["spec"]["ports"].as_array().into_iter().flatten()
}

fn used_node_ports(service: &Value) -> BTreeSet<i64> {
    ports(service).filter_map(|port| port["nodePort"].as_i64()).collect()
}

fn keep_node_ports(old: &Value, new: &mut Value) {
    let mut used: BTreeSet<i64> =
        used_node_ports(old).intersection(&used_node_ports(new)).copied().collect();
    let by_name: BTreeMap<&str, &Value> =
        ports(old).map(|old| (text_of(old, "name"), old)).collect();
    for port in new.pointer_mut("/spec/ports").and_then(Value::as_array_mut).into_iter().flatten() {
        if port.get("nodePort").is_some() {
            continue;
        }
        let same_name = by_name.get(text_of(port, "name"));
        if let Some(kept) = same_name.and_then(|old| old["nodePort"].as_i64())
            && used.insert(kept)
        {
            port["nodePort"] = kept.into();
        }
    }
}

/// Drops allocated values that the new type does not need and that the client has not changed.
fn drop_useless(old: &Value, new: &mut Value) {
    let mut gone: Vec<&str> = Vec::new();
    if needs_cluster_ip(old) && !needs_cluster_ip(new) {
        gone.extend(["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"]);
    }
    if needs_node_ports(&old["spec"])
        && !needs_node_ports(&new["spec"])
        && used_node_ports(old).is_superset(&used_node_ports(new))
    {
        for port in
            new.pointer_mut("/spec/ports").and_then(Value::as_array_mut).into_iter().flatten()
        {
            set(port, "nodePort", None);
        }
    }
    let is_external = |spec: &Value| {
        needs_node_ports(spec) || spec["type"] == "ClusterIP" && spec["externalIPs"].is_array()
    };
    if is_external(&old["spec"]) && !is_external(&new["spec"]) {
        gone.push("externalTrafficPolicy");
    }
    if needs_health_check_port(old) && !needs_health_check_port(new) {
        gone.push("healthCheckNodePort");
    }
    if new["spec"]["type"] != "LoadBalancer" {
        if old["spec"]["type"] == "LoadBalancer" {
            gone.extend(["allocateLoadBalancerNodePorts", "loadBalancerClass"]);
        }
        new["status"]["loadBalancer"] = json!({});
    }
    for field in gone {
        if old["spec"].get(field) == new["spec"].get(field) {
            set(&mut new["spec"], field, None);
        }
    }
}
