//! Kubernetes 1.35: its apiserver, its controllers and its scheduler.

pub mod apiserver;
#[doc(hidden)]
pub mod autoscaler;
mod finalizers;
pub mod housekeeping;
pub mod rbac;
#[doc(hidden)]
pub mod scheduler;
pub mod selection;
mod unreadable;
pub mod workloads;

/// Returns a text; an empty one for any other value.
fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}
