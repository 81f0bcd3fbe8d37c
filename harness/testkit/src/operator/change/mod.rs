//! Spec changes and upgrades: the state after a change has to equal a fresh installation with the final input.
//!
//! * [`input`] reduces a workload to its final input, and finds the custom resources in it.
//! * [`mutations`] derives the changes from a schema, with [`values`] for plain fields and [`known`] Kubernetes types.
//! * [`oracle`] compares the two states.
//! * [`signals`] recognises a refused change and a broken installation.
//!
//! Nothing here executes a run.

pub(crate) mod input;
pub(crate) mod known;
pub(crate) mod mutations;
pub(crate) mod oracle;
pub(crate) mod signals;
mod values;
