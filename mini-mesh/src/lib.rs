//! Internal to anatomy: linkerd 0.9.1 or 1.0.0, an HTTP proxy that finds services through the Kubernetes API.
//!
//! ```text
//!  request ─ proxy ─ router ─ binding ─ balancer ─ endpoint ─ connection pool
//!                      │         └ retry budget      └ failure accrual
//!                      └ namer ─ namespace cache ─ watch ─ apiserver
//! ```
//!
//! No code fails a request on purpose: requests fail by linkerd's own mechanisms. Like linkerd, the
//! crate has its own parser for Endpoints, which finds incompatible responses only at run time.

mod backoff;
mod balance;
mod config;
mod dtab;
mod k8s;
mod namer;
mod proxy;
mod router;

pub use config::{Config, Error, Retries, UnknownVersion, Version};
pub use proxy::{Server, run};
