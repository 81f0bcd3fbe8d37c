//! Decides whether the NetworkPolicies of a cluster let a connection through.
//!
//! Follows `networking.k8s.io/v1`: a pod that no policy selects for a direction is open in it. Otherwise one rule of
//! one such policy has to allow the connection, at both of its ends.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use apimachinery::selector::Selector;
use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::Value;

/// One end of a connection.
#[derive(Clone, Copy)]
pub struct End<'e> {
    pub ip: IpAddr,
    /// Null outside the pod network.
    pub pod: &'e Value,
    /// The Namespace of the pod.
    pub namespace: &'e Value,
}

/// Whether a connection may be opened to one of `ports`, which are those of Endpoints.
pub fn allows(policies: &[Arc<Value>], from: End, to: End, ports: &[Value]) -> bool {
    let passes = |port: &Value| {
        [
            (from, to, "Egress", "/spec/egress", "/to"),
            (to, from, "Ingress", "/spec/ingress", "/from"),
        ]
        .into_iter()
        .all(|(own, other, kind, rules, peers)| {
            let selects = |policy: &&Arc<Value>| {
                !own.pod.is_null()
                    && accessors::namespace(policy) == accessors::namespace(own.pod)
                    && items(policy, "/spec/policyTypes").iter().any(|it| it == kind)
                    && has_labels(own.pod, &policy["spec"]["podSelector"])
            };
            let admits = |policy: &Arc<Value>| {
                items(policy, rules).iter().any(|rule| {
                    any_or_empty(items(rule, peers), |peer| {
                        is_peer(peer, accessors::namespace(policy), other)
                    }) && any_or_empty(items(rule, "/ports"), |allowed| {
                        is_port(allowed, port, to.pod)
                    })
                })
            };
            let mut selecting = policies.iter().filter(selects).peekable();
            selecting.peek().is_none() || selecting.any(admits)
        })
    };
    // A pod cannot block itself.
    from.ip == to.ip || ports.iter().any(passes) || (ports.is_empty() && passes(&Value::Null))
}

fn any_or_empty(all: &[Value], has: impl Fn(&Value) -> bool) -> bool {
    all.is_empty() || all.iter().any(has)
}

fn has_labels(object: &Value, selector: &Value) -> bool {
    selector.is_null()
        || Selector::of_labels(selector).matches_labels(&object["metadata"]["labels"])
}

fn is_peer(peer: &Value, namespace: &str, end: End) -> bool {
    if let Some(block) = peer.get("ipBlock") {
        let contains =
            |cidr: &Value| is_within(end.ip, cidr.as_str().unwrap_or_default()).unwrap_or(false);
        return contains(&block["cidr"]) && !items(block, "/except").iter().any(contains);
    }
    let is_near = match peer.get("namespaceSelector") {
        Some(selector) => has_labels(end.namespace, selector),
        None => accessors::namespace(end.pod) == namespace,
    };
    !end.pod.is_null() && is_near && has_labels(end.pod, &peer["podSelector"])
}

fn is_within(ip: IpAddr, cidr: &str) -> Option<bool> {
    let ((first, bits), IpAddr::V4(ip)) = (cidr.split_once('/')?, ip) else { return None };
    let differing = ip.to_bits() ^ first.parse::<Ipv4Addr>().ok()?.to_bits();
    Some(differing.leading_zeros() >= bits.parse().ok()?)
}

fn is_port(allowed: &Value, port: &Value, pod: &Value) -> bool {
    let protocol = |it: &Value| it["protocol"].as_str().unwrap_or("TCP").to_owned();
    let number = port["port"].as_u64();
    protocol(allowed) == protocol(port)
        && match &allowed["port"] {
            Value::Null => true,
            Value::String(name) => {
                let mut declared =
                    items(pod, "/spec/containers").iter().flat_map(|it| items(it, "/ports"));
                declared
                    .any(|it| text(it, "/name") == name && it["containerPort"].as_u64() == number)
            }
            first => {
                (first.as_u64()..=allowed["endPort"].as_u64().or(first.as_u64())).contains(&number)
            }
        }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn connection_needs_a_rule_at_each_selected_end() {
        let pod = |namespace: &str, app: &str| {
            let containers = json!([{ "ports": [{ "name": "http", "containerPort": 8080 }] }]);
            json!({ "metadata": { "namespace": namespace, "labels": { "app": app } }, "spec": { "containers": containers } })
        };
        let (web, api, team) = (
            pod("front", "web"),
            pod("back", "api"),
            json!({ "metadata": { "labels": { "team": "a" } } }),
        );
        let from = End { ip: [100, 64, 1, 2].into(), pod: &web, namespace: &team };
        let to = End { ip: [100, 64, 2, 2].into(), pod: &api, namespace: &Value::Null };
        let selector = |key: &str, to: &str| json!({ "matchLabels": { key: to } });
        let ingress = |rule: Value| {
            ("back", json!({ "podSelector": {}, "policyTypes": ["Ingress"], "ingress": [rule] }))
        };
        for ((namespace, spec), expected) in [
            (("back", json!({ "podSelector": {}, "policyTypes": ["Ingress"] })), false),
            (("back", json!({ "podSelector": {}, "policyTypes": ["Egress"] })), true),
            (("front", json!({ "podSelector": {}, "policyTypes": ["Egress"] })), false),
            (
                (
                    "back",
                    json!({ "podSelector": selector("app", "db"), "policyTypes": ["Ingress"] }),
                ),
                true,
            ),
            (ingress(json!({})), true),
            (ingress(json!({ "from": [{ "podSelector": selector("app", "web") }] })), false),
            (
                ingress(
                    json!({ "from": [{ "podSelector": selector("app", "web"), "namespaceSelector": {} }] }),
                ),
                true,
            ),
            (ingress(json!({ "from": [{ "namespaceSelector": selector("team", "a") }] })), true),
            (ingress(json!({ "from": [{ "namespaceSelector": selector("team", "b") }] })), false),
            (ingress(json!({ "from": [{ "ipBlock": { "cidr": "0.0.0.0/0" } }] })), true),
            (
                ingress(
                    json!({ "from": [{ "ipBlock": { "cidr": "100.64.0.0/16", "except": ["100.64.1.0/24"] } }] }),
                ),
                false,
            ),
            (ingress(json!({ "ports": [{ "port": 80 }] })), false),
            (ingress(json!({ "ports": [{ "port": 8000, "endPort": 9000 }] })), true),
            (ingress(json!({ "ports": [{ "port": "http" }] })), true),
            (ingress(json!({ "ports": [{ "port": 8080, "protocol": "UDP" }] })), false),
        ] {
            let policy = Arc::new(json!({ "metadata": { "namespace": namespace }, "spec": spec }));
            assert_eq!(
                allows(std::slice::from_ref(&policy), from, to, &[json!({ "port": 8080 })]),
                expected,
                "{policy}"
            );
        }
    }
}
