//! The definition of a test ([`case`]), and everything that a run sets up around the operator.
//!
//! * [`host`] and [`connections`]: how the operator runs, and which servers it can reach
//! * [`manifests`], [`installer`] and [`api`]: read objects and apply them as an administrator
//! * [`definitions`], [`certificates`], [`webhooks`] and [`workloads`]: kinds that need special handling
//! * [`outside`]: stubs of external systems
//! * [`readiness`]: what a workload step waits for

pub(crate) mod api;
pub(crate) mod case;
pub(crate) mod certificates;
pub(crate) mod connections;
pub(crate) mod definitions;
pub(crate) mod host;
pub(crate) mod installer;
pub(crate) mod manifests;
pub(crate) mod outside;
pub(crate) mod readiness;
pub(crate) mod webhooks;
pub(crate) mod workloads;
