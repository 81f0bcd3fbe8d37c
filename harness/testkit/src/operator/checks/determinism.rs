//! Checks that the baseline run is repeatable.
//!
//! This concerns a whole search, so [`Plan`](crate::Plan) evaluates it.

use serde::{Deserialize, Serialize};

use super::check::Check;

pub(crate) const NAME: &str = crate::search::DETERMINISM;
pub(super) const RULE: &str = "Two runs without faults are equal.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Determinism;

impl Check for Determinism {}
