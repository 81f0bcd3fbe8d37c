//! Explains one run by counterfactuals: runs with the same seed in which one factor or step is
//! different.
//!
//! * [`opposite_level`]: the level at which a factor is absent
//! * [`but_for`]: the severity without each factor, and the first event that differs
//! * [`removal`]: the steps that can be left out one by one
//! * [`causes`], [`redundancy`]: the removals that prevent the severity, alone or together
//! * `outages`, `violations`: the same for each outage of the run, and for each checker that fails
//! * [`role`], [`findings`]: what each change shows
//! * `own_factor`: a step and its own factor, which are one cause
//! * [`pinned_steps`]: the same while operators repeat the steps of the run
//! * [`necessity`]: probabilities of necessity and sufficiency over many seeds
//! * [`step_order`]: pairs of steps whose order matters
//! * [`windows`]: the times at which a step leads to the same severity
//! * [`latent_timeline`], [`latent_kind`]: the start, first effect and end of latent conditions

pub mod but_for;
pub(crate) mod cause_search;
pub mod causes;
mod explanation;
mod findings;
pub(crate) mod latent_kind;
pub mod latent_timeline;
pub mod necessity;
pub mod opposite_level;
pub(crate) mod outages;
pub(crate) mod own_factor;
pub(crate) mod pinned_steps;
pub(crate) mod redundancy;
pub mod removal;
pub mod role;
pub mod step_order;
pub(crate) mod violations;
pub mod windows;

#[cfg(test)]
mod cause_tests;
#[cfg(test)]
pub(crate) mod tests;

pub use causes::Cause;
pub use explanation::Explanation;
pub(crate) use explanation::OutageCauses;
pub use role::Role;
