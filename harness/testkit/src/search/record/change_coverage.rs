//! What a test has covered with spec changes and an upgrade.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::text::counted;

/// The number of fields with one result that a short summary names.
const LISTED_MAX: usize = 12;

/// Spec change and upgrade results, as part of a test's [`Coverage`](crate::Coverage).
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ChangeCoverage {
    /// The number of changes that ran. Each counts as a schedule with one fault in the [`Summary`](crate::Summary).
    pub executed: usize,
    /// The number of changes that an unlimited budget would run.
    pub possible: usize,
    /// The number of changes that validation or the operator refused.
    pub refused: usize,
    /// The result for each field, such as `.spec.replicas`. With several samples, `KIND/NAME` precedes the path.
    pub fields: BTreeMap<String, FieldResult>,
    /// Why changes were refused or skipped, by field.
    pub reasons: BTreeMap<String, BTreeSet<String>>,
    /// Whether the upgraded cluster equals a fresh installation, apart from the objects in the manifests. `None` if
    /// they were not compared.
    pub upgrade_passed: Option<bool>,
    #[serde(skip)]
    pub(crate) warnings: Vec<String>,
}

/// The result for a field. If its changes have different results, the variant listed last takes precedence.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FieldResult {
    /// The test ended before it changed the field.
    Untested,
    /// Fresh installations with the old and the new value are equal.
    NoEffect,
    /// The field is excluded, or no working value is known.
    Skipped,
    /// Validation or the operator refused the change.
    Refused,
    /// A change took effect, and ended like a fresh installation.
    Covered,
    /// A change has a finding.
    Failed,
}

impl ChangeCoverage {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn add_field(&mut self, field: &str, result: FieldResult, reason: Option<String>) {
        let known = self.fields.entry(field.to_owned()).or_insert(result);
        *known = result.max(*known);
        if let Some(reason) = reason {
            self.reasons.entry(field.to_owned()).or_default().insert(reason);
        }
    }

    pub(crate) fn merge(&mut self, run: ChangeCoverage) {
        self.executed += run.executed;
        self.refused += run.refused;
        self.upgrade_passed = self.upgrade_passed.or(run.upgrade_passed);
        run.fields.iter().for_each(|(field, result)| self.add_field(field, *result, None));
        run.reasons
            .into_iter()
            .for_each(|(field, all)| self.reasons.entry(field).or_default().extend(all));
    }

    pub(crate) fn has_effect(&self) -> bool {
        self.upgrade_passed.is_some() || self.fields.values().any(|it| *it >= FieldResult::Covered)
    }

    /// Returns whether the short summary leaves something out.
    pub(crate) fn has_lists(&self) -> bool {
        !self.reasons.is_empty() || self.fields.len() > LISTED_MAX
    }

    /// Returns the lines of a summary.
    pub(crate) fn describe(&self, is_verbose: bool) -> String {
        let mut lines = Vec::from_iter(self.upgrade_passed.map(|is_equal| {
            let verb = if is_equal { "equals" } else { "differs from" };
            format!("apart from the objects in the manifests, the upgraded cluster {verb} a fresh installation of the new version")
        }));
        for (result, label) in [
            (FieldResult::Failed, "with findings"),
            (FieldResult::Covered, "covered"),
            (FieldResult::Refused, "refused"),
            (FieldResult::NoEffect, "without effect"),
            (FieldResult::Skipped, "skipped"),
            (FieldResult::Untested, "not reached"),
        ] {
            let mut names = Vec::from_iter(
                self.fields.iter().filter(|it| *it.1 == result).map(|it| it.0.as_str()),
            );
            let count = names.len();
            if !is_verbose && count > LISTED_MAX {
                names.splice(LISTED_MAX.., ["…"]);
            }
            lines.extend(
                (count > 0)
                    .then(|| format!("{} {label}: {}", counted(count, "field"), names.join(", "))),
            );
        }
        if !self.reasons.is_empty() {
            let (fields, refused) =
                (counted(self.reasons.len(), "field"), counted(self.refused, "change"));
            lines.push(format!("{refused} refused; {fields} with refused or skipped changes"));
        }
        for (field, reasons) in self.reasons.iter().filter(|_| is_verbose) {
            lines.extend(reasons.iter().map(|it| format!("  {field}: {it}")));
        }
        lines.into_iter().map(|it| it + "\n").collect()
    }
}
