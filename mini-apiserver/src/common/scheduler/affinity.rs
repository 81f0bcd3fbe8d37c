//! Whether a node accepts a pod: node selector, node affinity and taints.

use serde_json::{Value, json};

use crate::common::rest_client::accessors;

/// Whether the node has the labels that the pod requires, by selector and required affinity.
pub(crate) fn matches(pod: &Value, node: &Value) -> bool {
    let selector = accessors::map(pod, "/spec/nodeSelector");
    let required = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution";
    let terms =
        pod.pointer(required).map(|required| accessors::items(required, "/nodeSelectorTerms"));
    accessors::has_labels(node, &selector)
        && terms.is_none_or(|terms| terms.iter().any(|term| matches_term(term, node)))
}

fn matches_term(term: &Value, node: &Value) -> bool {
    let labels = &node["metadata"]["labels"];
    let name = json!({ "metadata.name": node["metadata"]["name"] });
    let holds = |expression: &Value, values: &Value| {
        let found = values.get(accessors::text(expression, "/key")).and_then(Value::as_str);
        let listed = |found: &str| {
            accessors::items(expression, "/values").iter().any(|value| value == found)
        };
        let number = |text: Option<&str>| text.and_then(|text| text.parse::<i64>().ok());
        let bound = || number(expression["values"][0].as_str());
        match accessors::text(expression, "/operator") {
            "In" => found.is_some_and(listed),
            "NotIn" => !found.is_some_and(listed),
            "Exists" => found.is_some(),
            "DoesNotExist" => found.is_none(),
            "Gt" => number(found).zip(bound()).is_some_and(|(found, bound)| found > bound),
            "Lt" => number(found).zip(bound()).is_some_and(|(found, bound)| found < bound),
            _ => false,
        }
    };
    let (labelled, fields) =
        (accessors::items(term, "/matchExpressions"), accessors::items(term, "/matchFields"));
    (!labelled.is_empty() || !fields.is_empty())
        && labelled.iter().all(|expression| holds(expression, labels))
        && fields.iter().all(|expression| holds(expression, &name))
}

/// Whether the pod tolerates all taints of the node that keep pods away.
pub(crate) fn tolerates(pod: &Value, node: &Value) -> bool {
    let tolerations = accessors::items(pod, "/spec/tolerations");
    let keeps_away = |taint: &&Value| taint["effect"] != "PreferNoSchedule";
    accessors::items(node, "/spec/taints")
        .iter()
        .filter(keeps_away)
        .all(|taint| tolerations.iter().any(|toleration| tolerates_taint(toleration, taint)))
}

/// Whether a toleration covers a taint.
pub(crate) fn tolerates_taint(toleration: &Value, taint: &Value) -> bool {
    let text = accessors::text;
    let (effect, key) = (text(toleration, "/effect"), text(toleration, "/key"));
    let exists = toleration["operator"] == "Exists";
    (effect.is_empty() || taint["effect"] == effect)
        && (key.is_empty() && exists || taint["key"] == key)
        && (exists || text(toleration, "/value") == text(taint, "/value"))
}

#[test]
fn pod_needs_affinity_and_tolerations_for_a_node() {
    let node = json!({
        "metadata": {"name": "n", "labels": {"disk": "fast", "cores": "8"}},
        "spec": {"taints": [{"key": "k", "value": "v", "effect": "NoSchedule"}]},
    });
    let pod = |term: Value, tolerations: Value| {
        let required = json!({"nodeSelectorTerms": [term]});
        let key = "requiredDuringSchedulingIgnoredDuringExecution";
        json!({"spec": {"affinity": {"nodeAffinity": {key: required}}, "tolerations": tolerations}})
    };
    for (term, expected) in [
        (
            json!({"matchExpressions": [{"key": "disk", "operator": "In", "values": ["fast"]}]}),
            true,
        ),
        (json!({"matchExpressions": [{"key": "cores", "operator": "Gt", "values": ["9"]}]}), false),
        (
            json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["m"]}]}),
            false,
        ),
        (json!({}), false),
    ] {
        assert_eq!(matches(&pod(term.clone(), json!([])), &node), expected, "{term}");
    }
    for (tolerations, expected) in [
        (json!([]), false),
        (json!([{"operator": "Exists"}]), true),
        (json!([{"key": "k", "value": "v", "effect": "NoSchedule"}]), true),
        (json!([{"key": "k", "value": "w"}]), false),
    ] {
        assert_eq!(
            tolerates(&pod(json!({}), tolerations.clone()), &node),
            expected,
            "{tolerations}"
        );
    }
}
