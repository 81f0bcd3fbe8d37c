//! Defaults of all groups except `core`, `apps` and `batch`.

use serde_json::{Value, json};

use super::{Fields, add, text};

/// Derives the other names of a custom resource from its kind.
pub fn complete_names(fields: &mut Fields) {
    let Some(Value::Object(names)) = fields.get_mut("names") else { return };
    let kind = text(names, "kind").to_string();
    if !kind.is_empty() {
        add(names, "singular", kind.to_lowercase());
        add(names, "listKind", kind + "List");
    }
}

pub fn add_policy_types(fields: &mut Fields) {
    let types: &[&str] =
        if fields.contains_key("egress") { &["Ingress", "Egress"] } else { &["Ingress"] };
    add(fields, "policyTypes", types.to_vec());
}

pub fn add_subject_group(fields: &mut Fields) {
    if matches!(text(fields, "kind"), "User" | "Group") {
        add(fields, "apiGroup", "rbac.authorization.k8s.io");
    }
}

pub fn add_device_count(fields: &mut Fields) {
    if text(fields, "allocationMode") == "ExactCount" {
        add(fields, "count", 1);
    }
}

pub fn complete_autoscaler(fields: &mut Fields) {
    if !fields.contains_key("metrics") {
        let target = json!({ "type": "Utilization", "averageUtilization": 80 });
        let metric = json!({ "type": "Resource", "resource": { "name": "cpu", "target": target } });
        fields.insert("metrics".to_string(), json!([metric]));
    }
    let Some(Value::Object(behavior)) = fields.get_mut("behavior") else { return };
    for (direction, window, pods) in [("scaleUp", Some(0), Some(4)), ("scaleDown", None, None)] {
        add(behavior, direction, Fields::new());
        let Some(Value::Object(rules)) = behavior.get_mut(direction) else { continue };
        if let Some(window) = window {
            add(rules, "stabilizationWindowSeconds", window);
        }
        add(rules, "selectPolicy", "Max");
        let policy =
            |kind: &str, value: i32| json!({ "type": kind, "value": value, "periodSeconds": 15 });
        let pods = pods.map(|pods| policy("Pods", pods));
        let policies: Vec<Value> = pods.into_iter().chain([policy("Percent", 100)]).collect();
        add(rules, "policies", policies);
    }
}
