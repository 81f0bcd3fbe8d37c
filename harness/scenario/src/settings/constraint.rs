//! Forbidden combinations of levels.
//!
//! Some combinations make no sense, for example a step that needs something that another factor
//! removes. Analyses skip them, so that their results do not contain them.

use std::collections::BTreeMap;
use std::fmt;

use crate::settings::Settings;

/// A combination of levels that no run may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constraint {
    /// The factors, each with its level.
    pub forbid: BTreeMap<String, String>,
    /// The reason.
    pub doc: String,
}

impl Constraint {
    /// Whether `settings` contain the combination.
    pub fn forbids(&self, settings: &Settings) -> bool {
        self.forbid.iter().all(|(factor, level)| settings.level(factor) == level)
    }

    /// Describes it with its reason: `linkerd=1.0.0 and mesh-restart=forced together (no mesh)`.
    pub fn describe(&self) -> String {
        match self.doc.as_str() {
            "" => format!("{self} together"),
            doc => format!("{self} together ({doc})"),
        }
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let levels: Vec<_> =
            self.forbid.iter().map(|(factor, level)| format!("{factor}={level}")).collect();
        f.write_str(&levels.join(" and "))
    }
}
