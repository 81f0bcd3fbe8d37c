//! The parts that serve all releases. They import neither `current` nor `legacy`.

pub mod controller;
pub mod election;
pub(crate) mod footprint;
pub mod kubelet;
pub mod rest_client;
pub mod scheduler;
pub mod server;
pub mod storage;
pub mod tls;
pub mod version;
