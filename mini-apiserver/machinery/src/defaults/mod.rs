//! Defaults that depend on other fields. All others are in `data/types.txt`.
//!
//! The functions follow `SetDefaults_…` in kubernetes 1.35 pkg/apis/*/v*/defaults.go. The decoder
//! calls each after the fields of its struct have their own defaults.

mod core;
mod other;
mod workload;

use std::fmt;

use serde_json::{Map, Value, json};

pub(crate) use core::add_name_label;
pub(crate) use workload::add_job_labels;

/// The fields of a struct.
type Fields = Map<String, Value>;

/// Adds fields whose value depends on other fields of the same struct.
#[derive(Clone, Copy)]
pub struct DependentDefaults(pub fn(&mut Fields));

impl fmt::Debug for DependentDefaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DependentDefaults")
    }
}

impl PartialEq for DependentDefaults {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::fn_addr_eq(self.0, other.0)
    }
}

/// A kind and the function that sets its defaults.
type Row = (&'static str, fn(&mut Fields));

const TABLE: &[Row] = &[
    ("apiextensions.v1.CustomResourceDefinitionSpec", other::complete_names),
    ("apps.v1.DaemonSetUpdateStrategy", |fields| {
        workload::add_rolling_update(fields, || json!({ "maxUnavailable": 1, "maxSurge": 0 }));
    }),
    ("apps.v1.DeploymentStrategy", |fields| {
        workload::add_rolling_update(
            fields,
            || json!({ "maxUnavailable": "25%", "maxSurge": "25%" }),
        );
    }),
    ("apps.v1.StatefulSetSpec", workload::complete_stateful_set),
    ("apps.v1.StatefulSetUpdateStrategy", workload::complete_stateful_set_strategy),
    ("autoscaling.v2.HorizontalPodAutoscalerSpec", other::complete_autoscaler),
    ("batch.v1.Job", workload::complete_job),
    ("core.v1.Container", core::add_pull_policy),
    ("core.v1.EphemeralContainer", core::add_pull_policy),
    ("core.v1.ImageVolumeSource", core::add_image_volume_policy),
    ("core.v1.LimitRangeItem", core::complete_limit),
    ("core.v1.Namespace", core::add_name_label),
    ("core.v1.NodeSpec", core::add_pod_ranges),
    ("core.v1.NodeStatus", core::add_allocatable),
    ("core.v1.PersistentVolume", core::complete_volume),
    ("core.v1.Pod", core::complete_pod),
    ("core.v1.PodSpec", core::add_service_account),
    ("core.v1.PodStatus", core::add_pod_addresses),
    ("core.v1.ReplicationController", workload::complete_replication_controller),
    ("core.v1.Secret", core::encode_texts),
    ("core.v1.Service", core::add_ip_modes),
    ("core.v1.ServicePort", core::add_target_port),
    ("core.v1.ServiceSpec", core::complete_service),
    ("core.v1.Volume", core::add_volume_source),
    ("networking.v1.NetworkPolicySpec", other::add_policy_types),
    ("rbac.v1.Subject", other::add_subject_group),
    ("resource.v1.DeviceSubRequest", other::add_device_count),
    ("resource.v1.ExactDeviceRequest", other::add_device_count),
];

/// Returns the dependent defaults of a type such as `core.v1.Container`.
pub(crate) fn find(name: &str) -> Option<DependentDefaults> {
    let entry = TABLE.iter().find(|(known, _)| *known == name);
    entry.map(|(_, complete)| DependentDefaults(*complete))
}

/// Sets a field that is absent or null.
fn add(fields: &mut Fields, name: &str, value: impl Into<Value>) {
    if fields.get(name).is_none_or(Value::is_null) {
        fields.insert(name.to_string(), value.into());
    }
}

/// Returns the text of a field; empty if it has none.
fn text<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the items of a list.
fn items<'a>(fields: &'a mut Fields, name: &str) -> impl Iterator<Item = &'a mut Fields> {
    let items = fields.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten();
    items.filter_map(Value::as_object_mut)
}

/// Adds the entries of a map that the map in the field `name` does not have.
fn add_entries(fields: &mut Fields, name: &str, from: &Fields) {
    if from.is_empty() {
        return;
    }
    add(fields, name, Fields::new());
    let Some(map) = fields.get_mut(name).and_then(Value::as_object_mut) else { return };
    for (key, value) in from {
        map.entry(key.clone()).or_insert_with(|| value.clone());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::Schema;
    use crate::decode::conform;

    fn decode(kind: &str, mut value: Value) -> Value {
        let schema = Schema::builtin();
        let ty = schema.find(kind).expect(kind);
        conform(&schema, &ty, &mut value, &mut Vec::new()).unwrap();
        value
    }

    #[test]
    fn every_entry_belongs_to_a_type() {
        let schema = Schema::builtin();
        for (name, _) in super::TABLE {
            assert!(schema.find(name).is_some(), "{name}");
        }
    }

    #[test]
    fn pull_policy_depends_on_the_tag() {
        for (image, policy) in [
            ("a", "Always"),
            ("host:5000/a", "Always"),
            ("a:latest", "Always"),
            ("a:1", "IfNotPresent"),
            ("a@sha256:0123", "IfNotPresent"),
            ("host:5000/a:1", "IfNotPresent"),
        ] {
            let container = decode("core.v1.Container", json!({ "name": "c", "image": image }));
            assert_eq!(container["imagePullPolicy"], policy, "{image}");
        }
    }

    #[test]
    fn requests_equal_limits_in_a_pod_but_not_in_a_template() {
        let container = json!({ "name": "c", "resources": { "limits": { "cpu": "0.5" } } });
        let pod = decode("core.v1.Pod", json!({ "spec": { "containers": [container] } }));
        assert_eq!(pod["spec"]["containers"][0]["resources"]["requests"], json!({"cpu": "500m"}));
        assert_eq!(pod["spec"]["enableServiceLinks"], true);
        let spec = json!({ "containers": [container] });
        let template = decode("core.v1.PodTemplateSpec", json!({ "spec": spec }));
        assert_eq!(template["spec"]["containers"][0]["resources"].get("requests"), None);
        assert_eq!(template["spec"].get("enableServiceLinks"), None);
    }

    #[test]
    fn zero_values_disappear_unless_go_has_a_pointer() {
        let spec = json!({ "replicas": 0, "paused": false, "minReadySeconds": 0 });
        let deployment = decode("apps.v1.Deployment", json!({ "spec": spec }));
        assert_eq!(deployment["spec"]["replicas"], 0);
        assert_eq!(deployment["spec"].get("paused"), None);
        assert_eq!(deployment["spec"].get("minReadySeconds"), None);
        assert_eq!(deployment["spec"]["strategy"]["rollingUpdate"]["maxSurge"], "25%");
    }
}
