//! Defaults of the kinds that create pods.

use serde_json::{Value, json};

use super::{Fields, add, items, text};

/// Adds the parameters of a rolling update if the strategy is one.
pub fn add_rolling_update(fields: &mut Fields, parameters: impl FnOnce() -> Value) {
    if text(fields, "type") == "RollingUpdate" && !fields.contains_key("rollingUpdate") {
        fields.insert("rollingUpdate".to_string(), parameters());
    }
}

/// Unlike those of the other kinds, a strategy that names its type gets no parameters.
pub fn complete_stateful_set_strategy(fields: &mut Fields) {
    if text(fields, "type").is_empty() {
        add(fields, "type", "RollingUpdate");
        add(fields, "rollingUpdate", json!({ "partition": 0 }));
    }
}

pub fn complete_stateful_set(fields: &mut Fields) {
    for claim in items(fields, "volumeClaimTemplates") {
        claim.insert("apiVersion".to_string(), "v1".into());
        claim.insert("kind".to_string(), "PersistentVolumeClaim".into());
    }
}

pub fn complete_replication_controller(fields: &mut Fields) {
    let Some(labels) = template_labels(fields) else { return };
    if let Some(Value::Object(spec)) = fields.get_mut("spec") {
        add(spec, "selector", labels.clone());
    }
    add_labels(fields, labels);
}

/// A Job without labels has those of its pods. Go shares the map, so these include the labels that the
/// server generates after decoding.
pub fn add_job_labels(job: &mut Value) {
    let Some(fields) = job.as_object_mut() else { return };
    if let Some(labels) = template_labels(fields) {
        add_labels(fields, labels);
    }
}

pub fn complete_job(fields: &mut Fields) {
    let Some(Value::Object(spec)) = fields.get_mut("spec") else { return };
    if !spec.contains_key("parallelism") {
        add(spec, "completions", 1);
    }
    add(spec, "parallelism", 1);
    let limit = if spec.contains_key("backoffLimitPerIndex") { i32::MAX } else { 6 };
    add(spec, "backoffLimit", limit);
    add(spec, "completionMode", "NonIndexed");
    add(spec, "suspend", false);
    add(spec, "manualSelector", false);
    let has_failure_policy = spec.contains_key("podFailurePolicy");
    let replacement = if has_failure_policy { "Failed" } else { "TerminatingOrFailed" };
    add(spec, "podReplacementPolicy", replacement);
}

fn template_labels(fields: &Fields) -> Option<Value> {
    fields.get("spec")?.get("template")?.get("metadata")?.get("labels").cloned()
}

fn add_labels(fields: &mut Fields, labels: Value) {
    if let Some(Value::Object(meta)) = fields.get_mut("metadata") {
        add(meta, "labels", labels);
    }
}
