//! The causes of the violations of a run, which need not make any request fail.

use serde::{Deserialize, Serialize};

use super::but_for::ButFor;
use super::causes::Cause;
use super::explain::{Explanation, find_causes, run_without};
use crate::runs::{RunSummary, Runs, Subject};
use harness_scenario::outcome::{Severity, Violation};

/// The violations of one checker, with their causes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ViolationCauses {
    /// The first violation that the checker found.
    #[serde(flatten)]
    pub first: Violation,
    /// The removals after which the checker finds none, and the steps that could not be removed.
    pub causes: Vec<Cause>,
    /// Whether the search for redundant causes was complete.
    pub redundancy_searched: bool,
}

impl ViolationCauses {
    /// Returns the sentences that limit the list of causes, or explain why it is empty.
    pub fn describe_limits(&self) -> impl Iterator<Item = &'static str> {
        let none = "No tested removal of steps or factors prevents this violation.";
        let none = self.causes.iter().all(|cause| !cause.tested).then_some(none);
        none.into_iter().chain((!self.redundancy_searched).then_some(super::REDUNDANCY_OPEN))
    }
}

/// Explains the violations of each checker, unless they are the lost data that `found` explains.
pub(super) fn explain_violations(
    runs: &Runs,
    base: &RunSummary,
    found: &Explanation,
) -> Result<Vec<ViolationCauses>, String> {
    let mut all: Vec<ViolationCauses> = Vec::new();
    for first in &base.violations {
        let is_target = first.data_loss && found.target == Severity::DataLoss;
        if is_target || all.iter().any(|known| known.first.checker == first.checker) {
            continue;
        }
        let subject = Subject::Violation(first.checker.clone());
        let judged = |change: &ButFor| {
            let reaches = subject.since_in(&*run_without(runs, base, &[change])?).is_some();
            Ok(ButFor { reaches, ..change.clone() })
        };
        let changes: Vec<ButFor> = found.changes().map(judged).collect::<Result<_, String>>()?;
        let changes: Vec<&ButFor> = changes.iter().collect();
        let (causes, redundancy_searched) =
            runs.with_subject(subject, || find_causes(runs, base, found, &changes, usize::MAX))?;
        all.push(ViolationCauses { first: first.clone(), causes, redundancy_searched });
    }
    Ok(all)
}
