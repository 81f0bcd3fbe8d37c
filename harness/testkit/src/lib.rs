//! anatomy runs your unchanged services in a deterministic simulation, and finds the faults that break them.
//!
//! This library adds tests of Kubernetes operators to those of `anatomy-cluster`. They run in `cargo test`, without a cluster.
//!
//! # Inject faults yourself
//!
//! [`sim()`] starts etcd, Kubernetes and a service mesh beside your code, in virtual time:
//!
//! ```
//! use anatomy::{Etcd, sim};
//!
//! let run = sim().etcd(Etcd::members(3)).run(async |sim| {
//!     sim.kill(sim.etcd().leader().await?);
//!     sim.note("write", sim.etcd().put("key", "value").await);
//!     Ok(())
//! });
//! assert_eq!(run.to_string(), "kill the etcd leader\nwrite: Ok(())\n");
//! ```
//!
//! If that is all you need, depend on the smaller crate `anatomy-cluster` instead.
//!
//! # Search for a failing fault schedule
//!
//! A fault search runs your operator against a simulated cluster with watches, a network and virtual time. A
//! baseline run records the expected end state. Each later run injects a fault, such as a crash after the third
//! write, a lost response or an expired watch, and must converge to the same state.
//!
//! | To test | Use |
//! |---|---|
//! | a kube-rs operator | `operator`, with the `kube` feature |
//! | an operator that uses another `kube` version | [`operator_with`] |
//! | an unmodified binary in any language | [`executable()`] |
//! | a binary in the pods that its manifests deploy | [`deployed()`] |
//!
//! For services that are not operators, `sim().search` finds failing schedules.
//!
//! # Stability
//!
//! The public API is what the manual shows, with the types in its signatures: [`sim()`], `operator`,
//! [`operator_with`], [`executable()`], [`deployed()`], `scenario`, [`Manifests`], [`ClientSettings`], [`HttpService`]
//! and [`http`]. `CHANGELOG.md` has the upgrade step for each breaking change to these. Other items, including all
//! that are hidden from this documentation, can change in any release.

mod cluster;
mod deployed;
mod executable;
#[doc(hidden)]
pub mod internal;
mod kubernetes;
mod operator;
mod or_panic;
mod pods;
mod real_plane;
#[cfg(feature = "scenarios")]
mod scenario;
mod search;
mod service;
mod text;

/// The types used with [`sim()`], re-exported from `anatomy-cluster`.
pub use anatomy_cluster as sim;
pub use anatomy_cluster::{Digest, Env, Etcd, sim, zone};
pub use deployed::{Image, deployed};
pub use executable::{Executable, StandIn, executable};
pub use harness_env::WallTime;
/// Request and response types for stubs and webhooks.
pub use http;
/// Body types for stubs and webhooks (`Bytes`), and for [`HttpService`] (`Body`, `Incoming`).
pub use hyper::body;
#[cfg(feature = "kube")]
pub use operator::operator;
pub use operator::{Connections, Manifests, Objects, Operator, OperatorTest, operator_with};
#[cfg(feature = "scenarios")]
pub use scenario::{ScenarioOutcome, ScenarioTest, Severity, scenario};
pub use search::{
    ChangeCoverage, Coverage, Failure, FieldResult, Findings, Outcome, Passed, Plan, Remedy,
    ServiceGap, Summary,
};
pub use service::{ClientSettings, HttpService};
