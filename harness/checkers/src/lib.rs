//! Internal to anatomy, without a stable API: checkers of histories.
//!
//! Each module checks one invariant of what clients sent and received, or of what members of a cluster
//! saved and sent.
//!
//! A checker takes a recorded history and returns every [`Violation`]. It depends on no scenario
//! and on no simulator.

pub mod durability;
pub mod linearizability;
pub mod lock;
pub mod payments;
pub mod raft;
pub mod revisions;
pub mod set;
pub mod transfers;
pub mod watch;

/// A broken invariant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violation {
    /// The name of the checker.
    pub checker: String,
    /// The operations that break the invariant.
    pub text: String,
    /// Whether an acknowledged write or payment is lost or doubled.
    pub data_loss: bool,
}
