//! Jobs: the selector and the labels by which a Job finds its pods.

use serde_json::{Map, Value, json};

/// Returns the labels that the pods of a Job get.
pub fn labels(job: &Value) -> [(&'static str, Value); 4] {
    [
        ("controller-uid", "uid"),
        ("job-name", "name"),
        ("batch.kubernetes.io/controller-uid", "uid"),
        ("batch.kubernetes.io/job-name", "name"),
    ]
    .map(|(label, field)| (label, job["metadata"][field].clone()))
}

pub fn create(job: &mut Value) {
    if job["spec"]["manualSelector"] == true {
        return;
    }
    let (generated, uid) = (labels(job), job["metadata"]["uid"].clone());
    let labels = &mut job["spec"]["template"]["metadata"]["labels"];
    if !labels.is_object() {
        *labels = Value::Object(Map::new());
    }
    for (label, value) in generated {
        if labels[label].is_null() {
            labels[label] = value;
        }
    }
    if !job["spec"]["selector"].is_object() {
        job["spec"]["selector"] = json!({});
    }
    let selected = &mut job["spec"]["selector"]["matchLabels"];
    if selected["batch.kubernetes.io/controller-uid"].is_null() {
        selected["batch.kubernetes.io/controller-uid"] = uid;
    }
}
