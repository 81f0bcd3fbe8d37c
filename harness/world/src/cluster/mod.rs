//! The infrastructure of a run: etcd, the control plane, the workers and the cloud provider.

pub mod cloud;
pub mod control_plane;
pub mod downtimes;
pub(crate) mod edge_balancer;
pub mod etcd;
pub mod etcd_clients;
pub(crate) mod leases;
pub mod nodes;
pub(crate) mod real_masters;
