//! Internal to anatomy: the parts of `mini-apiserver` that serve all releases. Use them through that crate.

pub mod controller;
pub mod election;
pub mod footprint;
pub mod kubelet;
pub mod rest_client;
pub mod scheduler;
pub mod server;
pub mod storage;
pub mod tls;
pub mod version;
