//! Internal to anatomy: the apiserver, the controllers and the scheduler of Kubernetes 1.35.

pub mod apiserver;
pub mod autoscaler;
mod finalizers;
pub mod housekeeping;
pub mod rbac;
pub mod scheduler;
pub mod selection;
mod unreadable;
pub mod workloads;

/// Returns a text; an empty one for any other value.
fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}
