//! Internal to anatomy: a container runtime for the kubelet of `mini-apiserver`, which starts unchanged programs as the
//! containers of simulated nodes.
//!
//! A pod is a simulated process that holds its address (`pod`). Each `container` is another one, which owns a supervisor
//! of `harness-programs`, so a fault that kills or pauses it, or strikes its node, does the same to the program. The
//! `services` of the cluster give names and addresses their meaning. All files are in one store in memory.
//!
//! Each of these modules imports only later ones: `runtime`, `engine`, `container` with its `exec`, `program`, `pod`, `shared`.

mod container;
pub mod control_plane;
mod engine;
mod exec;
mod pod;
mod program;
mod runtime;
mod selector;
mod services;
mod shared;
mod users;
mod volumes;

pub use container::{Container, Notice};
pub use harness_histories::assertions::Assertions;
pub use mini_apiserver::cluster::api_certificate;
pub use runtime::Runtime;
pub use selector::Selector;
pub use services::Passage;
pub use shared::not_exact;
