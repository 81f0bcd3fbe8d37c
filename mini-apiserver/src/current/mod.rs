//! Kubernetes 1.35: its apiserver and its controllers.

pub mod apiserver;
mod finalizers;
pub mod housekeeping;
pub mod rbac;
pub mod selection;
mod unreadable;
pub mod workloads;
