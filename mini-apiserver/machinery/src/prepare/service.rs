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
    let spec = &mut service["spec"];
    if spec["clusterIPs"].is_null() && spec["clusterIP"].is_string() {
        spec["clusterIPs"] = json!([spec["clusterIP"]]);
    }
    if spec["clusterIP"].is_null() && spec["clusterIPs"][0].is_string() {
        spec["clusterIP"] = spec["clusterIPs"][0].clone();
    }
    add_families(service);
}

fn add_families(service: &mut Value) {
    if !needs_cluster_ip(service) {
        return;
    }
    let spec = &mut service["spec"];
    // Endpoints without a selector can have any family.
    let is_open = spec["clusterIP"] == "None" && spec["selector"].is_null();
    if spec["ipFamilies"].is_null() {
        let is_dual = is_open && spec["ipFamilyPolicy"] != "SingleStack";
        spec["ipFamilies"] = if is_dual { json!(["IPv4", "IPv6"]) } else { json!(["IPv4"]) };
    }
    if spec["ipFamilyPolicy"].is_null() {
        let is_dual = spec["ipFamilies"].as_array().is_some_and(|families| families.len() > 1);
        spec["ipFamilyPolicy"] = if is_dual { "RequireDualStack" } else { "SingleStack" }.into();
    }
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
    drop_useless(old, new);
    add_families(new);
}

fn keep_cluster_ip(old: &Value, new: &mut Value) {
    let is_same = |new: &Value, field: &str| old.get(field) == new.get(field);
    if new.get("clusterIP").is_none() && new.get("clusterIPs").is_none() {
        copy(old, new, "clusterIP");
        copy(old, new, "clusterIPs");
    } else if !is_same(new, "clusterIP")
        && (is_same(new, "clusterIPs") || new.get("clusterIPs").is_none())
    {
        // A client that knows only the older field changes that one.
        let address = new.get("clusterIP").cloned();
        set(new, "clusterIPs", address.map(|address| json!([address])));
    } else if new.get("clusterIP").is_none() || new.get("clusterIPs").is_none() {
        copy(old, new, "clusterIP");
        copy(old, new, "clusterIPs");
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
    for port in new["spec"]["ports"].as_array_mut().into_iter().flatten() {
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
    if needs_node_ports(&old["spec"]) && !needs_node_ports(&new["spec"]) {
        gone.push("externalTrafficPolicy");
        if used_node_ports(old).is_superset(&used_node_ports(new)) {
            for port in new["spec"]["ports"].as_array_mut().into_iter().flatten() {
                set(port, "nodePort", None);
            }
        }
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
