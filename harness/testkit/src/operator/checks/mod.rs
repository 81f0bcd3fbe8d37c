//! The general checks of an operator test.
//!
//! Each check is a module with a `NAME`, a `RULE` for the manual and a type that implements [`Check`], and has a line
//! in `register!` below. The other modules support them: [`evidence`] has their inputs, [`violations`] builds their
//! results, [`evaluation`] combines those, and [`doubts`] finds the signs that only merit a warning.
//! [`gaps`] measures how long Services have no ready endpoint.

pub(crate) mod assertions;
mod assignments;
mod availability;
mod check;
mod commands;
mod crashes;
mod deletions;
mod determinism;
pub(crate) mod doubts;
mod effects;
mod egress;
pub(crate) mod end_state;
mod evaluation;
pub(crate) mod evidence;
pub(crate) mod exits;
mod gaps;
mod health;
pub(crate) mod leases;
mod missing_code;
pub(crate) mod permissions;
pub(crate) mod races;
mod reaction;
pub(crate) mod rejected_writes;
pub(crate) mod relations;
mod replacements;
mod requests;
pub(crate) mod rest;
mod storm;
mod violations;
mod worker_crashes;
pub(crate) mod written_once;

use serde::{Deserialize, Serialize};

use check::Check;

macro_rules! register {
    ($($module:ident::$check:ident,)*) => {
        /// The name of each general check, and its rule for the manual.
        pub const GENERAL: &[(&str, &str)] = &[$(($module::NAME, $module::RULE),)*];

        /// All general checks, with what they learned from the baseline.
        #[derive(Clone, Default, Deserialize, Serialize)]
        #[serde(default)]
        pub(crate) struct Checks {
            $(pub $module: $module::$check,)*
        }

        impl Checks {
            fn all(&self) -> [(&'static str, &dyn Check); GENERAL.len()] {
                [$(($module::NAME, &self.$module as &dyn Check),)*]
            }

            pub fn learn(&mut self, baseline: &evidence::Baseline<'_>) {
                $(self.$module.learn(baseline);)*
            }
        }
    };
}

// Reports list the violations of one phase in this order.
register! {
    rest::SteadyState,
    storm::Storm,
    end_state::Convergence,
    relations::Relations,
    deletions::Deletions,
    written_once::WrittenOnce,
    assignments::Assignments,
    replacements::Replacements,
    commands::Commands,
    leases::Leases,
    availability::Availability,
    rejected_writes::RejectedWrites,
    permissions::Permissions,
    exits::Exits,
    assertions::ProgramAssertions,
    crashes::Crashes,
    worker_crashes::WorkerCrashes,
    requests::Requests,
    reaction::Reaction,
    health::Health,
    races::Races,
    effects::Effects,
    determinism::Determinism,
    egress::Egress,
    missing_code::MissingCode,
}
