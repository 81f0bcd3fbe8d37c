//! The client of the apiserver's HTTP API, for controllers, scheduler, kubelets and operators.
//!
//! Objects are plain JSON values, because the wire format is where the releases of Kubernetes
//! differ; [`accessors`] reads their fields.
//!
//! A client speaks HTTP/1.1 by default. The components of 1.35 use HTTP/2 with client-go's health check.
//! Older kubelets use [`Client::with_http2`], because they reach the apiservers through a load
//! balancer: there, one lost connection must stop all their requests.

pub mod accessors;
mod client;
mod error;
pub mod informer;
mod limiter;
mod lines;
pub mod reflector;
mod shared;
mod store;
pub mod throttle;
mod transport;
pub(crate) mod watch;

#[cfg(test)]
mod fake;
#[cfg(test)]
mod tests;

pub use client::{Client, Identity};
pub use error::{Error, ignore_not_found};
pub use watch::{EventType, WatchStream};
