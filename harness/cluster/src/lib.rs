//! A mini cluster in `cargo test`: etcd, Kubernetes and a service mesh beside your own code, with
//! fault injection, virtual time and replay from a seed.
//!
//! ```
//! use anatomy_cluster::{Etcd, sim, zone};
//!
//! let run = sim().etcd(Etcd::members(3).zones(3)).run(async |sim| {
//!     sim.etcd().put("greeting", "hello").await?;
//!     sim.power_off(zone("a"));
//!     sim.note("read", sim.etcd().get("greeting").await?);
//!     Ok(())
//! });
//! assert_eq!(run.to_string(), "power off zone a\nread: Some(\"hello\")\n");
//! ```
//!
//! [`sim()`] configures the cluster and runs one seed or many. The test receives a [`Sim`], with
//! which it starts [hosts](Sim::host) and injects faults. Your code reaches the simulated network
//! through [`listen`], [`connect`] and [`Connector`], and uses tokio's tasks and timers as usual.
//!
//! Build with `--cfg tokio_unstable`, which the simulator needs to seed tokio's scheduler.
//!
//! | feature | adds |
//! |---|---|
//! | none | the simulator, etcd, hosts, faults, and a connector for hyper |
//! | `kubernetes` | the control plane, nodes, and async functions as pods |
//! | `mesh` | a linkerd proxy on each node |
//! | `tonic` | `channel`, and [`listen`] for tonic servers |
//! | `axum` | [`listen`] for `axum::serve` |
//! | `kube` | `kube_client` |
//! | `turmoil` | etcd inside an existing `turmoil::Sim` |

mod builder;
mod clients;
mod error;
pub mod etcd;
mod faults;
mod hosts;
#[cfg(feature = "kubernetes")]
mod kubernetes;
#[cfg(feature = "mesh")]
mod mesh;
mod net;
mod report;
mod seeds;
mod simulation;
mod target;
#[cfg(feature = "turmoil")]
pub mod turmoil;

pub use builder::{Builder, sim};
pub use error::{Error, Result};
pub use etcd::Etcd;
pub use faults::{ActiveFault, Chaos};
pub use harness_env::Env;
pub use harness_env::disk::Open;
pub use harness_sim::{Digest, Event};
#[cfg(feature = "kubernetes")]
pub use kubernetes::Kubectl;
#[cfg(feature = "kube")]
pub use kubernetes::kube_client::kube_client;
#[cfg(feature = "mesh")]
pub use mesh::Mesh;
#[cfg(feature = "tonic")]
pub use net::channel;
pub use net::{Connector, Listener, Socket, connect, listen};
pub use report::{Failure, Run};
pub use simulation::Sim;
pub use target::{Target, zone};

/// The parts that the crate `anatomy` builds on. They can change in any release.
#[cfg(feature = "kubernetes")]
#[doc(hidden)]
pub mod internal {
    pub use crate::kubernetes::client_settings::*;
    #[cfg(feature = "kube")]
    pub use crate::kubernetes::kube_client::kube_client_with;
    pub use crate::kubernetes::layout::*;
    pub use crate::seeds::{ignored_flag, number_from_env};
}
