//! The parts from which the controllers of all releases and the scheduler are built.

pub(crate) mod claims;
pub(crate) mod events;
pub(crate) mod evictions;
pub(crate) mod expectations;
pub(crate) mod pod_limits;
pub(crate) mod pod_status;
pub mod queue;
pub(crate) mod tokens;

use crate::common::election::LeaseLost;

/// Why a controller-manager or scheduler stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It lost its lease.
    #[error(transparent)]
    LeaseLost(#[from] LeaseLost),
}
