//! Whether a node accepts a pod: node selector, node affinity and taints.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::rest_client::accessors;

/// The place of a pod's required node affinity.
pub const REQUIRED: &str =
    "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution";

/// Whether the node has the labels that the pod requires, by selector and required affinity.
pub fn matches(pod: &Value, node: &Value) -> bool {
    let labels = &node["metadata"]["labels"];
    let mut selector = pod["spec"]["nodeSelector"].as_object().into_iter().flatten();
    selector.all(|(key, value)| !value.is_string() || labels[key] == *value)
        && pod.pointer(REQUIRED).is_none_or(|required| is_selected(required, node))
}

/// Whether any term of a `NodeSelector` holds for the node.
pub fn is_selected(selector: &Value, node: &Value) -> bool {
    accessors::items(selector, "/nodeSelectorTerms").iter().any(|term| matches_term(term, node))
}

/// Whether a `NodeSelectorTerm` holds for the node. An empty one holds for none.
pub fn matches_term(term: &Value, node: &Value) -> bool {
    let label = |key: &str| node["metadata"]["labels"][key].as_str();
    let field = |key: &str| node["metadata"]["name"].as_str().filter(|_| key == "metadata.name");
    let holds = |expression: &Value, found: Option<&str>| {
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
        && labelled
            .iter()
            .all(|expression| holds(expression, label(accessors::text(expression, "/key"))))
        && fields
            .iter()
            .all(|expression| holds(expression, field(accessors::text(expression, "/key"))))
}

/// Whether the pod tolerates all taints of the node that keep pods away.
pub fn tolerates(pod: &Value, node: &Value) -> bool {
    accessors::items(node, "/spec/taints").is_empty() || Tolerations::of(pod).admit(node)
}

/// The tolerations of a pod as an index, because a pod and a node can each have thousands.
///
/// The shortest `tolerationSeconds` by key, effect and value; `Exists` has no value.
pub struct Tolerations<'a>(BTreeMap<(&'a str, &'a str, Option<&'a str>), i64>);

impl<'a> Tolerations<'a> {
    /// Indexes the tolerations of a pod.
    pub fn of(pod: &'a Value) -> Self {
        let mut index = BTreeMap::new();
        for toleration in accessors::items(pod, "/spec/tolerations") {
            let text = |field| accessors::text(toleration, field);
            let value = (toleration["operator"] != "Exists").then(|| text("/value"));
            let seconds = index.entry((text("/key"), text("/effect"), value)).or_insert(i64::MAX);
            *seconds = toleration["tolerationSeconds"].as_i64().unwrap_or(i64::MAX).min(*seconds);
        }
        Tolerations(index)
    }

    /// Returns for how many seconds the pod tolerates a taint: `i64::MAX` for ever, `None` not at all.
    pub fn seconds(&self, taint: &Value) -> Option<i64> {
        let text = |field| accessors::text(taint, field);
        let (key, value) = (text("/key"), text("/value"));
        let covering = [text("/effect"), ""].into_iter().flat_map(|effect| {
            [(key, effect, Some(value)), (key, effect, None), ("", effect, None)]
        });
        covering.filter_map(|entry| self.0.get(&entry).copied()).min()
    }

    /// Whether the pod tolerates all taints of the node that keep pods away.
    pub fn admit(&self, node: &Value) -> bool {
        let mut taints = accessors::items(node, "/spec/taints").iter();
        taints.all(|taint| taint["effect"] == "PreferNoSchedule" || self.seconds(taint).is_some())
    }
}

#[test]
fn pod_needs_affinity_and_tolerations_for_a_node() {
    use serde_json::json;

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
