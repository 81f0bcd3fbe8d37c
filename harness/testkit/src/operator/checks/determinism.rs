//! Checks that the baseline run is repeatable.
//!
//! This concerns a whole search, so [`Plan`](crate::Plan) evaluates it.

use serde::{Deserialize, Serialize};

use super::check::Check;

pub(crate) const NAME: &str = crate::search::DETERMINISM;
pub(super) const RULE: &str = "Two baseline runs with the same seed are identical.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Determinism;

impl Check for Determinism {}
