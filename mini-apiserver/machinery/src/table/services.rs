//! Cells of services, endpoints, ingresses, nodes and volumes.

use serde_json::Value;

use super::cells::{join, text, texts};
use crate::items;

/// Returns the addresses through which a service is reachable from outside.
pub fn external_ip(service: &Value, _: i64) -> Value {
    let spec = &service["spec"];
    let outside = || items(&spec["externalIPs"]).filter_map(Value::as_str).map(str::to_string);
    match spec["type"].as_str() {
        Some("ExternalName") => text(&spec["externalName"], "<none>"),
        Some("LoadBalancer") => {
            let balancers = items(&service["status"]["loadBalancer"]["ingress"]);
            text(&join(balancers.map(balancer_address).chain(outside())).into(), "<pending>")
        }
        _ => text(&join(outside()).into(), "<none>"),
    }
}

/// Returns the ports of a service.
pub fn ports(service: &Value, _: i64) -> Value {
    let port = |port: &Value| {
        let protocol = port["protocol"].as_str().unwrap_or("TCP");
        match port["nodePort"].as_i64() {
            Some(node) if node != 0 => format!("{}:{node}/{protocol}", port["port"]),
            _ => format!("{}/{protocol}", port["port"]),
        }
    };
    text(&join(items(&service["spec"]["ports"]).map(port)).into(), "<none>")
}

/// Returns up to three texts and the number of the others.
fn first_three(all: Vec<String>, absent: &str) -> Value {
    match all.len() {
        0 => absent.into(),
        count @ ..=3 => all[..count].join(",").into(),
        count => format!("{} + {} more...", all[..3].join(","), count - 3).into(),
    }
}

/// Returns the ready addresses of an Endpoints object.
pub fn endpoints(endpoints: &Value, _: i64) -> Value {
    let mut all = Vec::new();
    for subset in items(&endpoints["subsets"]) {
        let addresses: Vec<String> = texts(&subset["addresses"], "ip").collect();
        if subset["ports"].as_array().is_none_or(Vec::is_empty) {
            all.extend(addresses);
            continue;
        }
        for port in items(&subset["ports"]) {
            let with_port = |ip: &String| match ip.contains(':') {
                true => format!("[{ip}]:{}", port["port"]),
                false => format!("{ip}:{}", port["port"]),
            };
            all.extend(addresses.iter().map(with_port));
        }
    }
    first_three(all, "<none>")
}

/// Returns the ports of an EndpointSlice.
pub fn slice_ports(slice: &Value, _: i64) -> Value {
    let ports = items(&slice["ports"]).map(|port| match port["port"].as_i64() {
        Some(port) => port.to_string(),
        None => "*".to_string(),
    });
    first_three(ports.collect(), "<unset>")
}

/// Returns the addresses of an EndpointSlice.
pub fn slice_addresses(slice: &Value, _: i64) -> Value {
    let addresses = items(&slice["endpoints"]).flat_map(|endpoint| items(&endpoint["addresses"]));
    first_three(addresses.filter_map(Value::as_str).map(str::to_string).collect(), "<unset>")
}

/// Returns the hosts of an Ingress.
pub fn hosts(ingress: &Value, _: i64) -> Value {
    let hosts = texts(&ingress["spec"]["rules"], "host").filter(|host| !host.is_empty());
    first_three(hosts.collect(), "*")
}

/// Returns the ports of an Ingress.
pub fn ingress_ports(ingress: &Value, _: i64) -> Value {
    let has_tls = ingress["spec"]["tls"].as_array().is_some_and(|tls| !tls.is_empty());
    if has_tls { "80, 443".into() } else { "80".into() }
}

/// Returns the addresses of an Ingress.
pub fn ingress_address(ingress: &Value, _: i64) -> Value {
    let balancers = items(&ingress["status"]["loadBalancer"]["ingress"]);
    join(balancers.map(balancer_address)).into()
}

/// Returns the address of a load balancer, or its host name.
fn balancer_address(balancer: &Value) -> String {
    let ip = balancer["ip"].as_str().filter(|ip| !ip.is_empty());
    ip.or_else(|| balancer["hostname"].as_str()).unwrap_or_default().to_string()
}

/// Returns the state of a node.
pub fn node_status(node: &Value, _: i64) -> Value {
    let ready = items(&node["status"]["conditions"]).find(|condition| condition["type"] == "Ready");
    let mut status = match ready.map(|ready| &ready["status"]) {
        Some(status) if status == "True" => "Ready",
        Some(_) => "NotReady",
        None => "Unknown",
    }
    .to_string();
    if node["spec"]["unschedulable"] == true {
        status += ",SchedulingDisabled";
    }
    status.into()
}

/// Returns the roles of a node, which its labels name.
pub fn roles(node: &Value, _: i64) -> Value {
    let labels = node["metadata"]["labels"].as_object().into_iter().flatten();
    let role =
        |(label, value): (&String, &Value)| match label.strip_prefix("node-role.kubernetes.io/") {
            Some("") => None,
            Some(role) => Some(role.to_string()),
            None if label == "kubernetes.io/role" => value.as_str().map(str::to_string),
            None => None,
        };
    let mut roles: Vec<String> = labels.filter_map(role).collect();
    roles.sort();
    text(&roles.join(",").into(), "<none>")
}

/// Returns an address of a node.
pub fn node_address(node: &Value, kind: &str) -> Value {
    let mut addresses = items(&node["status"]["addresses"]);
    let found = addresses.find(|address| address["type"] == kind);
    found.map_or_else(|| "<none>".into(), |address| address["address"].clone())
}

/// Returns the claim of a volume.
pub fn claim(volume: &Value, _: i64) -> Value {
    let claim = &volume["spec"]["claimRef"];
    match (claim["namespace"].as_str(), claim["name"].as_str()) {
        (namespace, Some(name)) => format!("{}/{name}", namespace.unwrap_or_default()).into(),
        _ => "".into(),
    }
}

/// Returns the name of a storage class, marked if it is the default.
pub fn storage_class(class: &Value, _: i64) -> Value {
    let name = class["metadata"]["name"].as_str().unwrap_or_default();
    let is_default = "storageclass.kubernetes.io/is-default-class";
    match class["metadata"]["annotations"][is_default] == "true" {
        true => format!("{name} (default)").into(),
        false => name.into(),
    }
}
