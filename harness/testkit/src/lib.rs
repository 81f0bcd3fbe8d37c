//! Tests Rust services and Kubernetes operators under faults, in `cargo test` and without a cluster.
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
//! | etcd clients, and HTTP or gRPC services | [`programs`] |
//!
//! [`ClusterConfig`], [`run()`] and [`World`] are the lower-level interface to the simulator.

mod cluster;
mod deployed;
mod executable;
mod former_paths;
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "kube")]
mod kube_client;
mod kubernetes;
mod operator;
mod or_panic;
mod pods;
mod program;
mod real_plane;
#[cfg(feature = "scenarios")]
mod scenario;
mod search;
mod service;
mod text;

/// The types used with [`sim()`], re-exported from `anatomy-cluster`.
pub use anatomy_cluster as sim;
#[cfg(feature = "tonic")]
pub use anatomy_cluster::channel;
pub use anatomy_cluster::{Connector, Etcd, Socket, connect, listen, sim, zone};
/// The messages and clients of etcd's gRPC API.
pub use anatomy_proto as proto;
pub use cluster::{Cluster, ClusterConfig, run};
pub use deployed::{Image, deployed};
pub use executable::{Executable, StandIn, executable};
#[doc(hidden)]
pub use former_paths::*;
pub use harness_env::tasks::Executor;
pub use harness_env::{
    Disk, Env, File, Host, Identity, Listener, Preemption, Rng, Stream, Task, Tasks, WallTime,
};
pub use harness_sim::{
    ComponentState, Config, Digest, Event, EventSink, Exit, Fault, FaultId, FaultReport,
    LeftoverSocket, Link, MachineSpec, Process, ProgressSink, Report, Side, StateChange, Step,
    StepDescription, World,
};
/// Request and response types for stubs and webhooks.
pub use http;
/// Body types for stubs and webhooks (`Bytes`), and for [`HttpService`] (`Body`, `Incoming`).
pub use hyper::body;
#[cfg(feature = "kube")]
pub use kube_client::kube_client;
#[cfg(feature = "kube")]
pub use operator::operator;
pub use operator::{Connections, Manifests, Objects, Operator, OperatorTest, operator_with};
pub use program::{ProgramTest, Programs, Servers, programs};
#[cfg(feature = "scenarios")]
pub use scenario::{ScenarioOutcome, ScenarioTest, Severity, scenario};
pub use search::{
    ChangeCoverage, Coverage, Failure, FieldResult, Findings, Outcome, Passed, Plan, Remedy,
    ServiceGap, Subject, Summary, Test,
};
pub use service::{ClientSettings, HttpService};
