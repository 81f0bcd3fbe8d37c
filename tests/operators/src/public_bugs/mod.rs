//! Bugs of public operators, rebuilt from their descriptions. The custom resource of each is a
//! [`Database`](crate::databases::Database) or, where its kind does not matter, a ConfigMap with a label.
//!
//! Each module has a function `faulty` and a function `fixed`.

pub mod blocked_start;
pub mod endless_wait;
pub mod endless_writes;
pub mod foreign_owner;
pub mod former_leader;
pub mod ignored_error;
pub mod late_event;
pub mod missed_deletion;
pub mod orphaned_server;
pub mod paid_twice;
pub mod repeated_create;
pub mod successor;
pub mod surplus_pods;
pub mod volume_growth;
