//! Injects the faults of one schedule, and records what the tested programs do.
//!
//! Their requests pass the [`gateway`], which knows each server by its [`protocol`]. The [`injector`] disturbs the cluster
//! and the [`replicas`].
//!
//! This code runs inside the simulation and has to be deterministic. Only the [`deadline`] in the [`settings`] reads the
//! real clock, and only between runs.

pub(crate) mod any_http;
pub(crate) mod deadline;
pub(crate) mod gateway;
pub(crate) mod injector;
pub(crate) mod protocol;
pub(crate) mod replicas;
pub(crate) mod settings;
pub(crate) mod user;
