//! Internal to anatomy: etcd members that run on `harness-env`, and historical clients of the v3 API.
//!
//! A member has a Raft log, a multi-version store, leases and watches, and serves etcd's gRPC API
//! ([`server::run`]). A [`Profile`] selects the version: 3.1, 3.2 or 3.4, with the differences that
//! clients can observe.
//!
//! Not modelled: users and roles (authentication is off), TLS between members, the v2 API except a
//! member's attributes, and upgrades of the cluster version. TLS for clients needs an implementation
//! of [`tls::Handshake`]. The store is in memory and in Raft's snapshots.
//! A database file exists only for `etcdctl snapshot`; its reported size is an estimate.

pub mod client;
mod command_line;
pub mod defects;
pub mod environment;
pub mod flags;
pub mod lease;
pub mod logging;
pub mod mvcc;
mod profile;
pub mod raft;
pub mod server;
pub mod storage;
pub mod tls;

pub use profile::Profile;
