//! A small Kubernetes control plane: release 1.35, and 1.5 to 1.10 with their bugs.
//!
//! The apiserver and its clients (controllers, scheduler, kubelet) communicate only over HTTP.
//! Every failure between them is therefore a failed request.
//!
//! Release 1.35 consists of [`generic`] (the apiserver), [`workloads`] and [`housekeeping`] (the
//! controllers), and [`control_plane`] starts it in one process. Releases 1.5 to 1.10 consist of
//! [`apiserver`], [`registry`], [`cacher`], [`objects`] and [`controllers`]. The scheduler, the
//! kubelet, leader election and the client serve both.

pub mod apiserver;
pub mod cacher;
pub mod control_plane;
pub mod controllers;
pub mod election;
pub mod generic;
pub mod housekeeping;
pub mod kubelet;
pub mod objects;
pub mod registry;
pub mod rest_client;
pub mod scheduler;
pub mod status;
mod version;
pub mod workloads;

pub use version::{UnknownVersion, Version};
