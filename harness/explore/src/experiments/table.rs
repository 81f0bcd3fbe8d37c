//! Lists the changes that prevent or reduce the failures of a run.

use super::Experiments;
use super::failure::{Failure, usable};
use crate::attribution::ChangeRow;
use crate::counterfactual::Cause;
use crate::counterfactual::but_for::ButFor;
use crate::runs::RunSummary;
use crate::story::describe_change;
use harness_scenario::lists;
use harness_scenario::outcome::Severity;

/// Returns the failed requests of a whole run.
pub(super) fn failed(run: &RunSummary) -> u64 {
    run.impact.iter().map(|it| it.failed).sum()
}

/// Returns one row for each change, with its strongest effect.
pub(super) fn rows(on: &Experiments, failures: &[Failure]) -> Result<Vec<ChangeRow>, String> {
    let of_cause = |cause: &Cause, effect: String| {
        let seeds = (cause.necessity.hits, cause.necessity.runs);
        let row = row(on, &on.found.changes_named(&cause.conditions), effect)?;
        Ok::<_, String>(ChangeRow { seeds: (!cause.seeds.is_empty()).then_some(seeds), ..row })
    };
    let name = |failure: &Failure| if failures.len() > 1 { failure.name } else { "it" };
    let mut all = Vec::new();
    for failure in failures {
        for cause in &failure.causes {
            let is_partial = cause.remaining.is_some() && failure.outage.is_some();
            let verb = if is_partial { "reduces" } else { "prevents" };
            all.push(of_cause(cause, format!("{verb} {}", name(failure)))?);
        }
        for change in &failure.barriers {
            all.push(row(on, &[change], format!("prevents {}", name(failure)))?);
        }
    }
    let preventing = all.len();
    for cause in usable(&on.found.causes) {
        all.push(of_cause(cause, format!("prevents {}", on.found.target.noun()))?);
    }
    for failure in failures {
        for change in &failure.worsened_by {
            all.push(row(on, &[change], format!("reduces {}", name(failure)))?);
        }
    }
    let merge = |same: Vec<(usize, ChangeRow)>| {
        let mut row = same[0].1.clone();
        let more = same[1..].iter().filter(|(n, it)| *n < preventing && it.seeds == row.seeds);
        row.effect.extend(more.map(|(_, it)| format!(" and {}", it.effect)));
        row
    };
    let groups = lists::group_by(all.into_iter().enumerate(), |a, b| a.1.set == b.1.set);
    let mut rows = Vec::from_iter(groups.into_iter().map(merge));
    for cause in failures.iter().flat_map(|it| &it.causes).filter(|it| it.same_as.is_some()) {
        let twin = settings(&on.found.changes_named(&cause.conditions));
        rows.retain(|row| row.set != twin);
    }
    // With several outages, the severity says more than a list of them.
    for row in rows.iter_mut().filter(|it| failures.len() > 1 && it.seeds.is_none()) {
        if let Some(effect) = effect_on_severity(on, row.severity) {
            row.effect = effect;
        }
    }
    for retest in &on.retests.helpful {
        let effect = effect_on_severity(on, retest.run.severity).unwrap_or("reduces it".to_owned());
        let new = row_of(on, &[&retest.change], &retest.run, effect);
        rows.retain(|it| it.set != new.set);
        rows.push(ChangeRow { directed: true, ..new });
    }
    rows.sort_by_key(|row| (row.seeds.is_some_and(|(hits, all)| hits < all), row.failed));
    Ok(rows)
}

fn effect_on_severity(on: &Experiments, severity: Severity) -> Option<String> {
    (severity < on.base.severity && on.base.violations.is_empty()).then(|| match severity {
        Severity::Ok => "prevents it".to_owned(),
        _ => format!("prevents {}", on.base.severity.noun()),
    })
}

fn settings(changes: &[&ButFor]) -> Vec<String> {
    changes.iter().map(|it| it.setting()).collect()
}

fn row(on: &Experiments, changes: &[&ButFor], effect: String) -> Result<ChangeRow, String> {
    Ok(row_of(on, changes, &*on.run_with(changes)?, effect))
}

fn row_of(on: &Experiments, changes: &[&ButFor], run: &RunSummary, effect: String) -> ChangeRow {
    let texts = changes.iter().map(|it| describe_change(&on.scenario, on.base, it));
    ChangeRow {
        text: Vec::from_iter(texts).join(" and "),
        set: settings(changes),
        failed: failed(run),
        severity: run.severity,
        effect,
        seeds: None,
        directed: false,
    }
}
