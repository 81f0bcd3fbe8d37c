//! Items that are public only for the `anatomy` binary. They can change in any release.

pub use crate::kubernetes::Kubernetes;
pub use crate::operator::GENERAL as CHECKS;
pub use crate::search::{Accepted, accept_for_search, accepted_for_search};
pub use crate::search::{Confirmation, ConfirmationResult, Rounds, Task as RoundTask, Tried};

/// Returns the names and the description of each fault.
pub fn faults() -> impl Iterator<Item = (&'static [&'static str], &'static str)> {
    crate::search::Fault::ALL.iter().map(|fault| (fault.names(), fault.description()))
}
