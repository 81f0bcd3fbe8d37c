//! The network of a cluster without a mesh.
//!
//! * `directory`: what all workers know about the scenario's services
//! * `called_ports`: the ports that a caller's settings name
//! * `kube_proxy`: the watches that fill a worker's tables; `routes`: routes a call with those tables
//! * `endpoints`: kube-proxy's rules for choosing endpoints
//! * `policy`: NetworkPolicy rules; `pod_index`: finds the pod that has an address
//! * `streams`: routes that come from another service instead of kube-proxy
//! * `node_ports`: forwards users' requests from the load balancer to a pod
//! * `assumptions`: what the model assumes where clusters differ; `warnings`: finds those cases before a run
//! * `unmodelled`: warns about what the model ignores, in each of the `revisions` that steps write

mod assumptions;
pub mod called_ports;
pub mod directory;
mod endpoints;
pub mod kube_proxy;
mod node_ports;
mod pod_index;
mod policy;
mod revisions;
pub mod routes;
pub mod streams;
mod unmodelled;
pub mod warnings;

#[cfg(test)]
mod tests;
