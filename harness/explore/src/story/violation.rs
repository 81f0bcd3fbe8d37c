//! Tells the worst violation of a run: lost data before any other.

use super::prevention::changes;
use super::words;
use crate::counterfactual::Explanation;
use crate::runs::RunSummary;
use crate::wording::{Basis, Sentence, sentence};
use harness_scenario::Scenario;
use harness_scenario::outcome::Violation;

/// Returns the worst violation with its description.
pub(super) fn worst(run: &RunSummary) -> Option<(&Violation, String)> {
    let worst = run.violations.iter().min_by_key(|it| !it.data_loss)?;
    let what = if worst.data_loss { "finds data loss" } else { "fails" };
    let text = worst.text.lines().next().unwrap_or_default().trim_end_matches(['.', ':']);
    let more = match run.violations.len() {
        1 => String::new(),
        count => format!(" (one of {count} violations)"),
    };
    Some((worst, format!("the “{}” check {what}: {text}{more}", worst.checker)))
}

/// Tells what would have prevented the worst violation.
pub(super) fn prevention(
    scenario: &Scenario,
    run: &RunSummary,
    found: &Explanation,
) -> Option<Sentence> {
    let (worst, _) = worst(run)?;
    let own = found.violations.iter().find(|one| one.first.checker == worst.checker);
    let of_target = if worst.data_loss { &found.causes[..] } else { &[] };
    let causes = own.map_or(of_target, |own| &own.causes).iter();
    let causes = Vec::from_iter(causes.filter(|cause| cause.is_established()));
    let text = match changes(scenario, run, found, &causes, &[]) {
        all if all.is_empty() => "no tested change prevents the violation with every seed".into(),
        all => format!("the violation does not happen {}", words::either(all)),
    };
    Some(sentence(Basis::Tested, text))
}
