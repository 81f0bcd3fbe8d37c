//! The Kubernetes control plane and its nodes.
//!
//! | module | content |
//! |---|---|
//! | `layout`, `client_settings`, `kube_client` | also used by operator tests |
//! | `cluster`, `start` | the state of a run's cluster, and its start |
//! | `dns`, `routes`, `proxy`, `access` | how the user's code reaches Services and the apiserver |
//! | `deploy`, `runtime` | functions as the pods of a generated Deployment |
//! | `image`, `engine`, `container` | functions and programs as the images of the user's manifests |
//! | `policies` | refuses NetworkPolicies |
//! | `kubectl`, `diagnosis` | the test's client, and the state of pods in a failure report |

mod access;
pub(crate) mod client_settings;
pub(crate) mod cluster;
mod container;
pub(crate) mod deploy;
pub(crate) mod diagnosis;
mod dns;
mod engine;
pub(crate) mod image;
#[cfg(feature = "kube")]
pub(crate) mod kube_client;
pub(crate) mod kubectl;
pub(crate) mod layout;
mod policies;
mod proxy;
mod routes;
mod runtime;
pub(crate) mod start;
