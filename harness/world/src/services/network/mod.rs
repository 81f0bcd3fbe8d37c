//! The network of a cluster without a mesh: kube-proxy (`routes`) and NetworkPolicies (`policy`).

mod policy;
pub mod routes;
