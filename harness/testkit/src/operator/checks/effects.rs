//! Checks that at least one fault had an effect.
//!
//! This concerns a whole search, so [`Plan`](crate::Plan) evaluates it.

use serde::{Deserialize, Serialize};

use super::check::Check;

pub(crate) const NAME: &str = crate::search::EFFECTS;
pub(super) const RULE: &str = "At least one fault has an effect.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Effects;

impl Check for Effects {}
