//! Plain data, which needs no running simulation.

pub(crate) mod config;
pub(crate) mod error;
pub(crate) mod inputs;
pub(crate) mod kinds;
pub(crate) mod member;
pub(crate) mod naming;
pub(crate) mod observed;
pub(crate) mod outcome;
pub(crate) mod place;
pub(crate) mod pod;
pub(crate) mod schedule;
pub(crate) mod steps;
pub(crate) mod suite;
pub(crate) mod suite_tally;
pub(crate) mod symptom;
pub(crate) mod wording;
