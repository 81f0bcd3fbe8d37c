//! The usage that ResourceQuotas limit (apiserver 1.35 `pkg/quota/v1/evaluator/core`). Scopes are not
//! evaluated.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{items, quantity};

/// Amounts by the keys of quotas, in billionths.
pub type Usage = BTreeMap<String, i128>;

const ONE: i128 = 1_000_000_000;
/// Resources in the core group that can be counted without `count/`.
const COUNTED: [&str; 7] = [
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
];
/// Resources of containers whose requests have a short key, and that every container has to specify.
const COMPUTE: [&str; 2] = ["cpu", "memory"];

/// Returns the usage of an object. `resource` is a plural, with the group if it has one:
/// `deployments.apps`.
pub fn usage(resource: &str, object: &Value) -> Usage {
    let mut usage = Usage::from([(format!("count/{resource}"), ONE)]);
    let spec = &object["spec"];
    let is_finished = matches!(object["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
    if resource == "pods" && is_finished {
        return usage;
    }
    if COUNTED.contains(&resource) {
        usage.insert(resource.to_string(), ONE);
    }
    match resource {
        "pods" => {
            for (name, amount) in pod_amounts(spec, "requests") {
                if COMPUTE.contains(&name.as_str()) || name == "ephemeral-storage" {
                    usage.insert(name.clone(), amount);
                }
                usage.insert(format!("requests.{name}"), amount);
            }
            let limits = pod_amounts(spec, "limits").into_iter();
            usage.extend(limits.map(|(name, amount)| (format!("limits.{name}"), amount)));
        }
        "persistentvolumeclaims" => {
            let storage = amount(&spec["resources"]["requests"]["storage"]);
            usage.insert("requests.storage".to_string(), storage);
        }
        "services" => {
            let ports = items(&spec["ports"]).filter(|port| port["nodePort"].is_number()).count();
            usage.insert("services.nodeports".to_string(), ports as i128 * ONE);
            if spec["type"] == "LoadBalancer" {
                usage.insert("services.loadbalancers".to_string(), ONE);
            }
        }
        _ => {}
    }
    usage
}

fn amount(quantity: &Value) -> i128 {
    quantity::nanos(quantity.as_str().unwrap_or_default()).unwrap_or(0)
}

/// Returns what the containers of a pod need together. An init container runs before the others.
fn pod_amounts(spec: &Value, kind: &str) -> Usage {
    let mut total = Usage::new();
    let (sidecars, first): (Vec<_>, Vec<_>) = items(&spec["initContainers"])
        .partition(|container| container["restartPolicy"] == "Always");
    let amounts = |container: &Value| {
        let amounts = container["resources"][kind].as_object().cloned().unwrap_or_default();
        amounts.into_iter().map(|(name, quantity)| (name, amount(&quantity)))
    };
    for (name, amount) in items(&spec["containers"]).chain(sidecars).flat_map(amounts) {
        let total = total.entry(name).or_default();
        *total = total.saturating_add(amount);
    }
    for (name, amount) in first.into_iter().flat_map(amounts) {
        let total = total.entry(name).or_default();
        *total = amount.max(*total);
    }
    total
}

/// Returns why a quota forbids a new object; `used` is the usage of the existing ones.
pub fn refusal(quota: &Value, resource: &str, object: &Value, used: &Usage) -> Option<String> {
    let name = quota["metadata"]["name"].as_str().unwrap_or_default();
    let hard = quota["spec"]["hard"].as_object()?;
    if resource == "pods" {
        let missing: Vec<String> = hard.keys().filter_map(|key| missing(key, object)).collect();
        if !missing.is_empty() {
            return Some(format!("failed quota: {name}: must specify {}", missing.join("; ")));
        }
    }
    let requested = usage(resource, object);
    let amount_of = |usage: &Usage, key: &str| usage.get(key).copied().unwrap_or(0);
    let exceeded = hard.iter().filter(|(key, limit)| {
        let requested = amount_of(&requested, key);
        requested > 0 && amount_of(used, key).saturating_add(requested) > amount(limit)
    });
    let exceeded: Vec<_> = exceeded.collect();
    let list = |text: &dyn Fn(&str, &str) -> String| {
        let entry = |(key, limit): &(&String, &Value)| {
            format!("{key}={}", text(key, limit.as_str().unwrap_or_default()))
        };
        exceeded.iter().map(entry).collect::<Vec<_>>().join(",")
    };
    (!exceeded.is_empty()).then(|| {
        format!(
            "exceeded quota: {name}, requested: {}, used: {}, limited: {}",
            list(&|key, limit| quantity::write_like(amount_of(&requested, key), limit)),
            list(&|key, limit| quantity::write_like(amount_of(used, key), limit)),
            list(&|_, limit| limit.to_string()),
        )
    })
}

/// Returns the containers that do not specify a resource although a quota limits it.
fn missing(key: &str, pod: &Value) -> Option<String> {
    let (kind, name) = key.split_once('.').unwrap_or(("requests", key));
    if !COMPUTE.contains(&name) || !matches!(kind, "requests" | "limits") {
        return None;
    }
    let containers = ["containers", "initContainers"].map(|list| items(&pod["spec"][list]));
    let lacks = |container: &&Value| container["resources"][kind][name].is_null();
    let names = containers.into_iter().flatten().filter(lacks);
    let names: Vec<&str> = names.filter_map(|container| container["name"].as_str()).collect();
    (!names.is_empty()).then(|| format!("{key} for: {}", names.join(",")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(cpu: &str) -> Value {
        let resources = json!({ "requests": { "cpu": cpu, "memory": "1Gi" } });
        let init =
            json!({ "name": "b", "resources": { "requests": { "cpu": "2", "memory": "1Mi" } } });
        let container = json!({ "name": "a", "resources": resources });
        json!({ "spec": { "containers": [container], "initContainers": [init] } })
    }

    #[test]
    fn pod_uses_the_requests_of_its_containers_or_of_a_larger_init_container() {
        let usage = usage("pods", &pod("500m"));
        assert_eq!((usage["cpu"], usage["requests.memory"]), (2 * ONE, (1 << 30) * ONE));
        assert_eq!(usage["pods"], ONE);
    }

    #[test]
    fn quota_forbids_pods_above_it_and_without_the_limited_resources() {
        let quota = json!({
            "metadata": { "name": "q" },
            "spec": { "hard": { "cpu": "4", "memory": "1536Mi", "pods": "9" } },
        });
        let used = usage("pods", &pod("3"));
        assert_eq!(refusal(&quota, "pods", &pod("1"), &Usage::new()), None);
        assert_eq!(
            refusal(&quota, "pods", &pod("3"), &used).as_deref(),
            Some(
                "exceeded quota: q, requested: cpu=3,memory=1Gi, used: cpu=3,memory=1Gi, limited: \
                 cpu=4,memory=1536Mi"
            )
        );
        let bare = json!({ "spec": { "containers": [{ "name": "a" }] } });
        assert_eq!(
            refusal(&quota, "pods", &bare, &Usage::new()).as_deref(),
            Some("failed quota: q: must specify cpu for: a; memory for: a")
        );
    }
}
