//! Items that only other crates in this workspace use. They are not part of the public API.
//!
//! * `calls`: the call graph between journeys and services.
//! * `causes`: the cause graph of a run.
//! * `commands`: the machines, clients and checks that run real binaries.
//! * `manifests`: a scenario's Kubernetes objects.
//! * `reference`: JSON Schemas, generated from the types that read TOML files.
//! * `lists`: order-preserving list helpers.

mod calls;
pub mod causes;
pub mod commands;
pub mod lists;
pub mod manifests;
pub mod reference;

pub use self::calls::{Calls, Hop};
pub use crate::action::fault::FaultEffect;
pub use crate::action::kind::{ActionClass, ActionKind, Requirement};
pub use crate::action::object::describe_object;
pub use crate::action::placement::Placement;
pub use crate::action::target::USERS_LOAD_BALANCER;
pub use crate::recorded_incident::NamedCause;
pub use crate::request::RunError;
pub use crate::rule::RULE_VARIABLES;
pub use crate::settings::given_programs;
pub use crate::stop::{ViolationDetail, stop_options};
