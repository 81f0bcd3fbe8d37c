//! Compares reactions of operators to an incident.
//!
//! [`mod@compare`] runs whole [`policy`] sets with the same seeds. [`mod@variants`] changes one
//! step at a time in the four ways in which STPA calls a control action unsafe: not done, with a
//! wrong target, at a wrong time or in a wrong order, too short or too long (Leveson and Thomas,
//! "STPA Handbook", 2018, chapter 2). [`mod@evaluate_variants`] runs these variants.

pub(crate) mod action_variants;
pub mod compare;
pub mod evaluate_variants;
pub mod policy;
pub(crate) mod unsafe_action;
pub mod variants;
mod wrong_target;

#[cfg(test)]
pub(crate) mod tests;

pub use compare::{PolicyComparison, PolicyResult, compare_policies};
pub use evaluate_variants::{VariantResult, evaluate_variants};
pub use policy::Policy;
pub use variants::{Variant, variants};
