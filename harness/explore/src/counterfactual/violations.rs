//! The causes of the violations of a run, which need not make any request fail.

use super::but_for::ButFor;
use super::cause_search::{find_causes, run_without};
use super::explanation::{Explanation, ViolationCauses};
use crate::runs::{RunSummary, Runs, Subject};
use harness_scenario::outcome::Severity;

/// Explains the violations of each checker, unless they are the lost data that `found` explains.
pub(crate) fn explain_violations(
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
            let run = run_without(runs, base, &[change])?;
            Ok(change.with_verdict(runs.judge_by(&run, subject.since_in(&run).is_some())))
        };
        let changes: Vec<ButFor> = found.changes().map(judged).collect::<Result<_, String>>()?;
        let changes: Vec<&ButFor> = changes.iter().collect();
        let (causes, redundancy_searched) =
            runs.with_subject(subject, || find_causes(runs, base, found, &changes, usize::MAX))?;
        all.push(ViolationCauses { first: first.clone(), causes, redundancy_searched });
    }
    Ok(all)
}
