//! The paths that items had up to release 0.3.0. Only other programs use them.

#[doc(hidden)]
pub use crate::internal::{Confirmation, ConfirmationResult, Kubernetes, RoundTask, Rounds, Tried};

#[doc(hidden)]
pub mod reference {
    pub use crate::internal::{CHECKS, faults};
}
