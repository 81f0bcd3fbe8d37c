//! What the optional keys of a service do in its pods.
//!
//! * `container`, `memory`: CPU and memory with their limits
//! * `retries`, `resolver`: the client side of a call
//! * `api_use`: requests to the apiservers
//! * `dns`, `webhook`: the programs of these roles
//! * `template`: how the keys reach a pod

pub mod api_use;
pub mod container;
pub mod dns;
pub mod memory;
pub mod resolver;
pub mod retries;
pub mod template;
pub mod webhook;
