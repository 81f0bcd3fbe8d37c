//! The unhealthy metrics among a rule's variables.
//!
//! To find those that its condition depends on, a rule gives them healthy values one by one on a
//! copy of its variables, and evaluates the condition again.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::record::telemetry::Metric;

/// The variables that have metrics by name.
pub(super) const VARIABLES: [&str; 2] = ["journeys", "services"];

/// Knows the healthy value of each metric.
#[derive(Default)]
pub(super) struct Healthy {
    /// The most pods that each service has had.
    pods: BTreeMap<String, u64>,
}

impl Healthy {
    pub fn observe(&mut self, services: &Value) {
        for (name, service) in services.as_object().into_iter().flatten() {
            let most = self.pods.entry(name.clone()).or_insert(1);
            *most = service["pods"].as_u64().unwrap_or(0).max(*most);
        }
    }

    /// Returns the metrics of a variable that are not healthy, each with its healthy value.
    pub fn deviations(&self, variable: &'static str, value: &Value) -> Vec<(Metric, Value)> {
        let mut all = Vec::new();
        for (name, metrics) in value.as_object().into_iter().flatten() {
            let pods = self.pods.get(name).copied().unwrap_or(1);
            for (field, healthy) in
                [("latency", 0), ("queue", 0), ("unanswered", 0), ("success", 1), ("pods", pods)]
            {
                let Some(now) = metrics.get(field) else { continue };
                // CEL does not mix integers and doubles.
                let healthy =
                    if now.is_f64() { Value::from(healthy as f64) } else { healthy.into() };
                if *now != healthy {
                    all.push((Metric { variable, name: name.clone(), field }, healthy));
                }
            }
        }
        all
    }
}
