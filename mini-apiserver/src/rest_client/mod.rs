//! The client of the apiserver's HTTP API, for controllers, scheduler, kubelets and operators.
//!
//! Objects are plain JSON values, because the wire format is where the releases of Kubernetes
//! differ; [`accessors`] reads their fields.
//!
//! Real clients share one HTTP/2 connection and therefore stay on one apiserver. This client speaks
//! HTTP/1.1 and approximates that: it reuses the oldest idle connection and opens a new one only if
//! all are busy.

pub mod accessors;
mod client;
mod error;
pub mod informer;
mod limiter;
mod lines;
pub mod reflector;
mod store;
pub mod throttle;
pub mod watch;

#[cfg(test)]
mod fake;
#[cfg(test)]
mod tests;

pub use client::{Client, Identity};
pub use error::Error;
pub use error::ignore_not_found;
pub use watch::{EventType, WatchStream};
