//! What runs beside the user's functions: our simulated servers, and real programs. Each has a feature.

#[cfg(feature = "etcd")]
pub mod etcd;
#[cfg(feature = "kubernetes")]
pub(crate) mod kubernetes;
#[cfg(feature = "mesh")]
pub(crate) mod mesh;
#[cfg(feature = "programs")]
pub(crate) mod programs;
#[cfg(feature = "turmoil")]
pub mod turmoil;
