//! Selects the node of a pod.
//!
//! Implements the predicates of 1.7 that can fail here: the node is ready and schedulable, has the
//! labels that the pod requires, and has the pod's host ports free. Of the priorities it implements
//! spreading: pods of one owner spread over zones first (`SelectorSpread` gives the zone two thirds
//! of the weight), then over nodes, then to the node with the fewest pods. A random choice decides
//! between equal nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use harness_env::Rng;
use serde_json::Value;

use super::affinity;
use crate::common::rest_client::accessors;

/// Returns the node for `pod`; `assumed` maps pods to nodes whose binding `pods` does not show yet.
pub(super) fn select_node(
    pod: &Value,
    pods: &[Arc<Value>],
    assumed: &BTreeMap<String, String>,
    nodes: &[Arc<Value>],
    rng: &mut Rng,
) -> Option<String> {
    let owner = accessors::controller_uid(pod);
    let ports = host_ports(pod);
    let mut on_node: BTreeMap<&str, NodeUsage> = BTreeMap::new();
    for other in pods.iter().filter(|other| !accessors::is_finished(other)) {
        let node = match accessors::text(other, "/spec/nodeName") {
            "" => assumed.get(&accessors::key(other)).map_or("", String::as_str),
            node => node,
        };
        if node.is_empty() {
            continue;
        }
        let usage = on_node.entry(node).or_default();
        usage.pods += 1;
        let same_owner = !owner.is_empty() && accessors::controller_uid(other) == owner;
        usage.siblings += usize::from(same_owner && !accessors::is_terminating(other));
        usage.port_taken |= !ports.is_disjoint(&host_ports(other));
    }
    let zone = |node: &Value| accessors::zone(node).to_owned();
    let mut in_zone: BTreeMap<String, usize> = BTreeMap::new();
    for node in nodes {
        let siblings = on_node.get(accessors::name(node)).map_or(0, |usage| usage.siblings);
        *in_zone.entry(zone(node)).or_default() += siblings;
    }
    let mut best: Option<(Score, Vec<&str>)> = None;
    for node in nodes {
        let usage = on_node.get(accessors::name(node)).copied().unwrap_or_default();
        let takes_pods = node.pointer("/spec/unschedulable").and_then(Value::as_bool) != Some(true);
        let fits = accessors::is_ready(node)
            && takes_pods
            && !usage.port_taken
            && affinity::matches(pod, node)
            && affinity::tolerates(pod, node);
        if !fits {
            continue;
        }
        let score = (in_zone[&zone(node)], usage.siblings, usage.pods);
        match &mut best {
            Some((least, names)) if *least == score => names.push(accessors::name(node)),
            Some((least, _)) if *least < score => {}
            _ => best = Some((score, vec![accessors::name(node)])),
        }
    }
    let (_, names) = best?;
    rng.pick(&names).map(|name| (*name).to_string())
}

/// The number of pods of the same owner in the zone, of the same owner on the node, and of all pods
/// on the node. The lowest score wins.
type Score = (usize, usize, usize);

/// The pods and ports of a node.
#[derive(Clone, Copy, Debug, Default)]
struct NodeUsage {
    pods: usize,
    siblings: usize,
    port_taken: bool,
}

/// Returns the ports that a pod uses on its node; with `hostNetwork`, all its ports.
fn host_ports(pod: &Value) -> BTreeSet<i64> {
    let host_network = pod.pointer("/spec/hostNetwork").and_then(Value::as_bool) == Some(true);
    let ports = accessors::items(pod, "/spec/containers")
        .iter()
        .flat_map(|container| accessors::items(container, "/ports"));
    ports
        .filter_map(|port| {
            let host = accessors::number(port, "/hostPort").filter(|port| *port != 0);
            host.or_else(|| accessors::number(port, "/containerPort").filter(|_| host_network))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn node(name: &str, zone: &str) -> Arc<Value> {
        Arc::new(json!({
            "metadata": {"name": name, "labels": {accessors::ZONE_LABEL: zone}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        }))
    }

    fn pod(name: &str, owner: &str, node: &str) -> Value {
        json!({
            "metadata": {
                "namespace": "n",
                "name": name,
                "ownerReferences": [{"controller": true, "uid": owner}],
            },
            "spec": {"nodeName": node},
        })
    }

    fn choose(pod: &Value, pods: &[Value], nodes: &[Arc<Value>]) -> Option<String> {
        let pods: Vec<_> = pods.iter().cloned().map(Arc::new).collect();
        select_node(pod, &pods, &BTreeMap::new(), nodes, &mut Rng::from_key(1))
    }

    #[test]
    fn pods_of_one_owner_spread_over_zones_and_then_over_nodes() {
        let nodes = [node("a1", "a"), node("a2", "a"), node("b1", "b")];
        let (mut pods, mut chosen) = (Vec::new(), Vec::new());
        for name in ["p1", "p2", "p3", "p4"] {
            let node = choose(&pod(name, "o", ""), &pods, &nodes).expect("a node fits");
            pods.push(pod(name, "o", &node));
            chosen.push(node);
        }
        let in_b = chosen.iter().filter(|node| node.starts_with('b')).count();
        assert_eq!(in_b, 2, "{chosen:?}");
        assert!(chosen.contains(&"a1".to_string()) && chosen.contains(&"a2".to_string()));
    }

    #[test]
    fn assumed_pod_counts_like_a_bound_pod() {
        let nodes = [node("a", ""), node("b", "")];
        let pods = [Arc::new(pod("p1", "o", ""))];
        let assumed = BTreeMap::from([("n/p1".to_string(), "a".to_string())]);
        let chosen =
            select_node(&pod("p2", "o", ""), &pods, &assumed, &nodes, &mut Rng::from_key(1));
        assert_eq!(chosen.as_deref(), Some("b"));
    }

    #[test]
    fn used_host_port_missing_label_or_lost_node_excludes_a_node() {
        let nodes = [node("a", "x")];
        let with_port = |name: &str, node: &str| {
            let mut pod = pod(name, "o", node);
            pod["spec"]["containers"] = json!([{"ports": [{"containerPort": 1, "hostPort": 80}]}]);
            pod
        };
        assert_eq!(choose(&with_port("p2", ""), &[with_port("p1", "a")], &nodes), None);
        assert!(choose(&with_port("p2", ""), &[], &nodes).is_some());
        let mut picky = pod("p", "o", "");
        picky["spec"]["nodeSelector"] = json!({"role": "db"});
        assert_eq!(choose(&picky, &[], &nodes), None);
        let lost = Arc::new(json!({"metadata": {"name": "a"}}));
        assert_eq!(choose(&pod("p", "o", ""), &[], &[lost]), None);
    }
}
