//! What the optional keys of a service do in its pods.
//!
//! * `container`, `memory`: CPU and memory with their limits
//! * `retries`, `breaker`, `outliers`, `channels`, `resolver`: the client side of a call
//! * `certificates`: a pod's certificate, its renewal and the handshakes
//! * `api_use`: requests to the apiservers
//! * `dns`, `webhook`: the programs of these roles
//! * `model`, `modelled`, `registry`: the containers of manifests, and their images
//! * `attachments`: which worker can mount a single-writer volume
//! * `real_pods`, `occupants`, `real_call`, `name_query`: calls and look-ups at pods with real programs
//! * `mechanisms`: which optional cluster mechanisms a scenario needs
//! * `template`: how the keys reach a pod

pub mod api_use;
pub mod attachments;
pub mod breaker;
pub mod certificates;
pub mod channels;
pub mod container;
pub mod dns;
mod lookup_error;
pub mod mechanisms;
pub mod memory;
pub mod model;
pub mod modelled;
mod name_query;
pub mod occupants;
pub mod outliers;
pub mod real_call;
pub mod real_pods;
pub mod registry;
pub mod resolver;
pub mod retries;
pub(super) mod start;
pub mod template;
pub mod webhook;

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::Lock;
use harness_sim::Process;

/// The last run of each container, by the name of its process.
pub(crate) type StartedPods = Arc<Lock<BTreeMap<String, StartedPod>>>;

pub(crate) struct StartedPod {
    pub machine: String,
    pub pod: String,
    /// Empty for a proxy of the mesh.
    pub service: String,
    pub process: Process,
}
