//! The Services through which the apiservers reach workloads with the role `webhook`.

use apimachinery::items;
use serde_json::Value;

use super::ports::target_port;
use super::{InstalledWorkload, Manifests, Services, server_containers, text};

/// A Service port that leads to a simulated webhook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookPort {
    /// The webhook's name in the scenario.
    pub service: String,
    /// The Service's namespace.
    pub namespace: String,
    /// The Service's name.
    pub name: String,
    /// The Service's port.
    pub port: u16,
    /// The pods' port.
    pub target: u16,
    /// A label of the Service's selector, preferably one that has the workload's name.
    pub label: (String, String),
}

impl WebhookPort {
    /// Returns the ports of all Services that select a workload's pods.
    pub(crate) fn of(workload: &InstalledWorkload, objects: &[Value]) -> Vec<Self> {
        let Some(object) = objects.iter().find(|it| workload.is_defined_by(it)) else {
            return Vec::new();
        };
        let template = &object["spec"]["template"];
        let number = |value: &Value| u16::try_from(value.as_u64()?).ok();
        let named = |name: &Value| {
            let mut declared = server_containers(template).flat_map(|it| items(&it["ports"]));
            number(&declared.find(|it| it["name"] == *name)?["containerPort"])
        };
        let read = |service: &Value, port: &Value| {
            let labels = service["spec"]["selector"].as_object()?.iter();
            let (key, value) = labels.min_by_key(|(_, value)| **value != workload.name)?;
            Some(WebhookPort {
                service: workload.service.clone(),
                namespace: workload.namespace.clone(),
                name: text(service, "/metadata/name").to_owned(),
                port: number(&port["port"])?,
                target: number(target_port(port)).or_else(|| named(target_port(port)))?,
                label: (key.clone(), value.as_str()?.to_owned()),
            })
        };
        let (services, mut all) = (Services::of(objects), Vec::new());
        for (_, service) in services.selecting(object, &template["metadata"]["labels"]) {
            all.extend(items(&service["spec"]["ports"]).filter_map(|port| read(service, port)));
        }
        all
    }
}

impl Manifests {
    /// Whether an object is a webhook configuration that calls only workloads with the role `webhook`.
    pub fn has_simulated_webhooks(&self, object: &Value) -> bool {
        let is_simulated = |webhook: &Value| {
            let to = &webhook["clientConfig"]["service"];
            self.webhooks.iter().any(|it| to["namespace"] == it.namespace && to["name"] == it.name)
        };
        text(object, "/kind").ends_with("WebhookConfiguration")
            && !self.webhooks.is_empty()
            && items(&object["webhooks"]).all(is_simulated)
    }
}
