//! Tells a run: what users lost, the steps and states behind it, and what would have prevented it.
//!
//! `timeline` words the cause graph as lines, and `prose` joins those lines into sentences. Each
//! statement has its evidence, and nothing is inferred here.

mod part;
mod prevention;
mod prose;
mod setting;
pub(crate) mod timeline;
mod violation;
mod words;

use crate::counterfactual::{Cause, Explanation};
use crate::runs::RunSummary;
use crate::sweep::RunKey;
use crate::wording::sentence;
use harness_scenario::outcome::OutagePeriod;
use harness_scenario::{Outcome, Request, Scenario};
use part::Part;

pub use crate::line::{Line, LineKind};
pub use crate::wording::phrase;
pub use crate::wording::{Basis, Sentence};
pub use words::{clause, fault_duration, latency, thousands};

/// Returns the summary of an outcome that belongs to no cache.
pub fn summarize(scenario: &Scenario, outcome: &Outcome) -> RunSummary {
    let request = Request::new(scenario.clone().into(), outcome.settings.clone(), outcome.seed);
    RunSummary::of(scenario, RunKey::of(&request, ""), outcome, None)
}

/// Returns the story of a run; none if every journey met its objective and no check failed. `found` must
/// explain this run.
pub fn story(scenario: &Scenario, run: &RunSummary, found: Option<&Explanation>) -> Vec<Sentence> {
    match found.and_then(Explanation::attribution) {
        Some(tested) => sentences(scenario, run, found, &tested.lines),
        None => sentences(scenario, run, found, &lines(scenario, run)),
    }
}

/// As [`story`], with these lines.
pub(crate) fn sentences(
    scenario: &Scenario,
    run: &RunSummary,
    found: Option<&Explanation>,
    lines: &[Line],
) -> Vec<Sentence> {
    let parts = parts(scenario, run, found);
    let violation = violation::worst(run).map(|(_, text)| sentence(Basis::Observed, text));
    let mut story = Vec::from_iter(violation);
    story.extend((0..parts.len()).map(|n| loss(&parts, n)));
    if story.is_empty() {
        return story;
    }
    story.extend(prose::tell(scenario, run, lines));
    let of_violation = found.and_then(|found| violation::prevention(scenario, run, found));
    let mut preventions = Vec::from_iter(of_violation.into_iter().chain(prevention::tell(&parts)));
    if preventions.is_empty() {
        let text = "no run has tested what would have prevented it";
        preventions.push(sentence(Basis::Untested, text.to_owned()));
    }
    [story, preventions].concat()
}

/// Returns what a run recorded about its failure, one link per line.
pub fn lines(scenario: &Scenario, run: &RunSummary) -> Vec<Line> {
    timeline::of_graph(scenario, run, &run.graph(scenario), |_, _| {})
}

/// Returns the line for the step with index `n`, or `None` if the step did not act.
pub fn step_line(scenario: &Scenario, run: &RunSummary, n: usize, basis: Basis) -> Option<Line> {
    let link = run.records().link(run.records().announcement(n)?);
    let text = words::link(scenario, run, &link);
    Some(Line { step: Some(n), ..Line::new(LineKind::Step, Some(link.at), 0, text, basis) })
}

/// Describes a tested change: `with linkerd 1.0.0`.
pub fn describe_change(
    scenario: &Scenario,
    run: &RunSummary,
    change: &crate::counterfactual::but_for::ButFor,
) -> String {
    words::change(scenario, run, change)
}

/// Returns the indexes of the steps that undid a state behind an outage.
pub fn ending_steps(run: &RunSummary) -> Vec<usize> {
    let accounts = run.outages.iter().chain(&run.degradation).filter_map(|it| it.account.as_ref());
    accounts
        .flat_map(|it| &it.end)
        .filter(|link| link.is_action())
        .filter_map(|link| link.step)
        .collect()
}

/// Returns the causes without which, according to the story, `outage` does not happen.
pub(crate) fn preventing_causes(
    scenario: &Scenario,
    run: &RunSummary,
    found: &Explanation,
    outage: &OutagePeriod,
) -> Vec<Cause> {
    let (whole, _) = Part::of(scenario, run, Some(found), outage).causes_by_effect();
    whole.into_iter().cloned().collect()
}

/// Says what users lost in the largest outage of a run, and where their requests failed.
pub(crate) fn largest_loss(scenario: &Scenario, run: &RunSummary) -> Option<String> {
    let outage = run.outages.first().or(run.degradation.as_ref())?;
    let part = Part::of(scenario, run, None, outage);
    let single = part.account().and_then(|it| it.single_pod.as_ref());
    let single = single.map(|it| format!(" The scenario gives {it} only one pod."));
    Some(format!("{}{}.{}", part.loss(), part.how(), single.unwrap_or_default()))
}

/// Returns the two largest outages in order of time, or else the degradation.
fn parts<'a>(
    scenario: &'a Scenario,
    run: &'a RunSummary,
    found: Option<&'a Explanation>,
) -> Vec<Part<'a>> {
    let told = run.records().told_outages().into_iter();
    let mut parts = Vec::from_iter(told.map(|outage| Part::of(scenario, run, found, outage)));
    if let [earlier, later] = &mut parts[..] {
        (earlier.subject, later.subject) =
            ("the earlier outage".to_owned(), "the later outage".to_owned());
    }
    parts
}

fn loss(parts: &[Part], n: usize) -> Sentence {
    let (part, too, later) = (&parts[n], if n > 0 { " too" } else { "" }, parts.get(n + 1));
    let more = match part.run.outages.len().saturating_sub(parts.len()) {
        1 if later.is_none() => " (a third, smaller outage is not shown)".to_owned(),
        count @ 2.. if later.is_none() => format!(" ({count} smaller outages are not shown)"),
        _ => String::new(),
    };
    let gap = match part.outage.has_ended && part.run.is_at_gap(part.outage.end) {
        true => "; it lasts until its act ends, and is over when the next begins",
        false => "",
    };
    let text = format!("{}{too}{}{}{gap}{more}", part.loss(), part.severity(), part.how());
    sentence(Basis::Observed, text)
}
