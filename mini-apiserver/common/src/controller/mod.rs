//! The parts from which the controllers of all releases and the scheduler are built.

pub mod claims;
pub mod events;
pub mod evictions;
pub mod expectations;
pub mod pod_limits;
pub mod pod_status;
pub mod queue;
pub mod tokens;

use crate::election::LeaseLost;

/// Why a controller-manager or scheduler stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It lost its lease.
    #[error(transparent)]
    LeaseLost(#[from] LeaseLost),
}
