//! Kubernetes 1.35: its apiserver and its controllers.

pub mod apiserver;
pub mod housekeeping;
mod unreadable;
pub mod workloads;
