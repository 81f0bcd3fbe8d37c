//! Tells what would have prevented the outages of a run, and what made them worse.

use super::part::{Part, is_sure};
use super::words;
use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::{Cause, Explanation};
use crate::runs::RunSummary;
use crate::wording::{Basis, Sentence, sentence};
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, describe_duration, lists};

/// The number of changes that one clause names.
const CHANGES_MAX: usize = 4;

/// The order in which a clause lists changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Setting,
    StepRemoval,
    Combination,
}

/// Returns `None` unless runs have searched for the causes of an outage.
pub(super) fn tell(parts: &[Part]) -> Option<Sentence> {
    let found = parts.iter().find(|part| part.causes.is_some())?.found?;
    let (scenario, run) = (parts[0].scenario, parts[0].run);
    let clause = |part: &Part| {
        let barriers = part.own.map_or(&[][..], |own| &own.barriers);
        let ((whole, partly), subject) = (part.causes_by_effect(), &part.subject);
        let fewer = partly.iter().filter(|cause| cause.same_as.is_none()).map(|cause| {
            let change = changes(scenario, run, found, &[cause], &[]).concat();
            format!("{} {change}", words::thousands(cause.remaining.unwrap_or_default()))
        });
        let (failed, fewer) = (
            words::thousands(part.outage.tally().failed),
            shorten(fewer.collect(), "other counts with"),
        );
        let fewer = (!fewer.is_empty()).then(|| {
            format!(
                "failed requests in {} period fall from {failed} to {}",
                if parts.len() > 1 { "its" } else { "that" },
                words::either(fewer)
            )
        });
        match (changes(scenario, run, found, &whole, barriers), fewer) {
            (all, None) if all.is_empty() => {
                format!("no tested change was shown to prevent {subject}")
            }
            (all, Some(fewer)) if all.is_empty() => {
                format!("no tested change prevents all of {subject}; {fewer}")
            }
            (all, fewer) => format!(
                "{subject} does not happen {}{}",
                words::either(all),
                fewer.map_or_default(|it| format!("; {it}"))
            ),
        }
    };
    let mut clauses: Vec<String> = parts.iter().map(clause).collect();

    let causes = parts.iter().flat_map(|part| part.causes.iter().flatten());
    let mut told: Vec<&String> = causes.flat_map(|cause| &cause.conditions).collect();
    let mut worse: Vec<&ButFor> = Vec::new();
    for change in parts.iter().flat_map(|part| &part.worsened_by) {
        if !told.contains(&&change.factor) {
            told.push(&change.factor);
            worse.push(change);
        }
    }
    worse.sort_by(|one, other| one.lost_seconds.total_cmp(&other.lost_seconds));
    if !worse.is_empty() {
        let loss = |it: &&ButFor| {
            format!("{} {}", describe_duration(it.lost_seconds), words::change(scenario, run, it))
        };
        let losses = shorten(worse.iter().map(loss).collect(), "other values with");
        let lost = describe_duration(run.lost_seconds());
        clauses.push(format!("the run's lost time falls from {lost} to {}", words::either(losses)));
    }

    let is_untold =
        |cause: &&Cause| is_sure(cause) && cause.conditions.iter().any(|it| !told.contains(&it));
    let others: Vec<&Cause> =
        found.causes.iter().filter(|it| it.same_as.is_none()).filter(is_untold).collect();
    if !others.is_empty() && found.target != Severity::DataLoss {
        let all = words::either(changes(scenario, run, found, &others, &[]));
        clauses.push(format!("the severity stays below {} {all}", found.target.name()));
    }
    let mut causes = parts.iter().flat_map(|part| part.causes.iter().flatten());
    let is_one_seed = causes.any(|cause| cause.seeds.is_empty());
    let limit = if is_one_seed { " (tested with this seed only)" } else { "" };
    Some(sentence(Basis::Tested, clauses.join("; ") + limit))
}

/// Describes the removal of each cause and the addition of each barrier, the settings first and
/// combinations last.
pub(super) fn changes(
    scenario: &Scenario,
    run: &RunSummary,
    found: &Explanation,
    causes: &[&Cause],
    barriers: &[String],
) -> Vec<String> {
    let describe = |name: &String| {
        let change = found.changes().find(|change| change.factor == *name)?;
        let rank = if words::removes_step(scenario, run, change) {
            Rank::StepRemoval
        } else {
            Rank::Setting
        };
        Some((rank, words::change(scenario, run, change)))
    };
    let together = |cause: &&Cause| {
        let (ranks, all): (Vec<Rank>, Vec<String>) =
            cause.conditions.iter().filter_map(describe).unzip();
        let but = cause.failing_seeds().map(|seeds| format!(" (but {seeds} still fail)"));
        let but = but.unwrap_or_default();
        match all.len() {
            ..2 => (ranks.first().copied().unwrap_or(Rank::Setting), all.concat() + &but),
            count => (
                Rank::Combination,
                format!("after {count} changes together ({}){but}", all.join(" and ")),
            ),
        }
    };
    let barriers = barriers.iter().filter_map(describe);
    let barriers = barriers.map(|(rank, text)| (rank, text + " with this seed"));
    let distinct = causes.iter().filter(|cause| cause.same_as.is_none());
    let mut all = Vec::from_iter(distinct.map(together).chain(barriers));
    all.sort_by_key(|(rank, _)| *rank);
    shorten(all.into_iter().map(|(_, text)| text).collect(), "with any of")
}

/// Replaces the end of a long list by its number, after the words `before`.
fn shorten(mut all: Vec<String>, before: &str) -> Vec<String> {
    lists::shorten(&mut all, CHANGES_MAX, |more| format!("{before} {more} other changes"));
    all
}
