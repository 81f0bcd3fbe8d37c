//! Turns the baseline's history into schedules: the [`opening`] first, and then the [`order`] of the rest.
//!
//! These are pure functions of the history and the seed, so every shard and worker computes the same plan.

pub(crate) mod opening;
pub(crate) mod order;
