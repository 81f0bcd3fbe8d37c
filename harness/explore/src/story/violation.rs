//! Tells the worst violation of a run: lost data before any other.

use super::prevention::changes;
use super::words;
use crate::counterfactual::removal::planned;
use crate::counterfactual::{Cause, Explanation};
use crate::runs::RunSummary;
use crate::wording::{Basis, Sentence, sentence};
use harness_scenario::Scenario;
use harness_scenario::outcome::Violation;

/// The number of steps that the story lists without a test.
const STEPS_MAX: usize = 4;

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

pub(super) fn tell(
    scenario: &Scenario,
    run: &RunSummary,
    found: Option<&Explanation>,
) -> Vec<Sentence> {
    let Some((worst, text)) = worst(run) else { return Vec::new() };
    let causes: Option<Vec<&Cause>> = found.map(|found| {
        let own = found.violations.iter().find(|one| one.first.checker == worst.checker);
        let of_target = if worst.data_loss { &found.causes[..] } else { &[] };
        own.map_or(of_target, |own| &own.causes).iter().filter(|it| it.is_established()).collect()
    });
    let prevention = match found.zip(causes.as_deref()) {
        Some((found, causes)) => {
            let text = match changes(scenario, run, found, causes, &[]) {
                all if all.is_empty() => {
                    "no tested change prevents this with every seed".to_owned()
                }
                all => format!("this does not happen {}", words::either(all)),
            };
            sentence(Basis::Tested, text)
        }
        None => {
            sentence(Basis::Untested, "no run has tested what would have prevented it".to_owned())
        }
    };
    vec![sentence(Basis::Observed, text), steps(scenario, run, causes.as_deref()), prevention]
}

/// Tells the steps that are causes, or else the first that may have mattered.
fn steps(scenario: &Scenario, run: &RunSummary, causes: Option<&[&Cause]>) -> Sentence {
    let names: Vec<&String> = causes.into_iter().flatten().flat_map(|it| &it.conditions).collect();
    let is_cause = |n: &usize| {
        let step = planned(scenario, &run.steps[*n]);
        step.is_some_and(|step| names.iter().any(|name| step.is_switched_by(name)))
    };
    let all = (0..run.steps.len()).filter(|n| run.steps[*n].result.may_matter());
    let is_tested = all.clone().any(|n| is_cause(&n));
    let told = all.filter(|n| !is_tested || is_cause(n));
    let mut entries: Vec<usize> = told.filter_map(|n| run.records().announcement(n)).collect();
    entries.sort_unstable();
    let more = match entries.len().saturating_sub(STEPS_MAX) {
        0 => String::new(),
        1 => "; one more step follows".to_owned(),
        count => format!("; {count} more steps follow"),
    };
    entries.truncate(STEPS_MAX);
    let links = Vec::from_iter(entries.iter().map(|n| run.records().link(*n)));
    let text = words::tell(scenario, run, &links) + &more;
    match (entries.is_empty(), is_tested) {
        (true, _) => sentence(Basis::Observed, "no step took effect before it".to_owned()),
        (false, true) => sentence(Basis::Tested, text),
        (false, false) => sentence(Basis::Untested, text),
    }
}
