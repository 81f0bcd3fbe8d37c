//! Tells a run as lines or as sentences: what users lost, the recorded links, and the untested steps.
//!
//! Each statement has its evidence. Links come only from the run's accounts, and a step is called a
//! cause or a repair only after the runs of an explanation. Nothing is inferred here.

mod end;
mod part;
mod prevention;
mod setting;
pub(crate) mod timeline;
mod violation;
mod words;

use crate::counterfactual::{Cause, Explanation};
use crate::runs::RunSummary;
use crate::sweep::RunKey;
use crate::wording::sentence;
use harness_scenario::causes::recorded;
use harness_scenario::outcome::{Link, OutagePeriod, StateClass, StateKind};
use harness_scenario::{Calls, Outcome, Request, Scenario};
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

/// As [`story`]. `lines` decide which links the sentences have, and in which order.
pub(crate) fn sentences(
    scenario: &Scenario,
    run: &RunSummary,
    found: Option<&Explanation>,
    lines: &[Line],
) -> Vec<Sentence> {
    let calls = Calls::of(scenario, &run.key.settings);
    let mut story = violation::tell(scenario, run, found);
    let parts = parts(scenario, &calls, run, found);
    if story.is_empty() || found.is_some() {
        story.extend(of_outages(scenario, run, &parts, lines));
    } else {
        story.splice(1..1, (0..parts.len()).map(|n| loss(&parts, n)));
    }
    story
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
    let calls = Calls::of(scenario, &run.key.settings);
    let (whole, _) = Part::of(scenario, &calls, run, Some(found), outage).causes_by_effect();
    whole.into_iter().cloned().collect()
}

/// Says what users lost in the largest outage of a run, and where their requests failed.
pub(crate) fn largest_loss(scenario: &Scenario, run: &RunSummary) -> Option<String> {
    let (outage, calls) =
        (run.outages.first().or(run.degradation.as_ref())?, Calls::of(scenario, &run.key.settings));
    let part = Part::of(scenario, &calls, run, None, outage);
    let single = part.account().and_then(|it| it.single_pod.as_ref());
    let single = single.map(|it| format!(" The scenario gives {it} only one pod."));
    Some(format!("{}{}.{}", part.loss(), part.how(), single.unwrap_or_default()))
}

/// Returns the two largest outages in order of time, or else the degradation.
fn parts<'a>(
    scenario: &'a Scenario,
    calls: &'a Calls,
    run: &'a RunSummary,
    found: Option<&'a Explanation>,
) -> Vec<Part<'a>> {
    let told = recorded::outages(scenario, calls, run.records()).into_iter();
    let mut parts = Vec::from_iter(told.map(|it| Part::of(scenario, calls, run, found, it.outage)));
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
    sentence(
        Basis::Observed,
        format!("{}{too}{}{}{more}", part.loss(), part.severity(), part.how()),
    )
}

fn of_outages(
    scenario: &Scenario,
    run: &RunSummary,
    parts: &[Part],
    lines: &[Line],
) -> Vec<Sentence> {
    let Some(first) = parts.first() else { return Vec::new() };
    let refuted = first.found.map(|it| it.refuted_steps(scenario, run)).unwrap_or_default();
    let tell = |basis, lead: &str, links: &[Link]| {
        let links = &arrange(run, links, lines, &refuted);
        (!links.is_empty())
            .then(|| sentence(basis, lead.to_owned() + &words::tell(scenario, run, links)))
    };
    let mut told: Vec<Link> = Vec::new();
    let mut tell_once = |links: &[Link]| {
        // The loss already says how requests fail.
        let is_symptom = |it: &Link| {
            StateKind::named(&it.kind).map(StateKind::class) == Some(StateClass::Symptom)
        };
        let is_new = |it: &&Link| !is_symptom(it) && !told.iter().any(|known| known.is_like(it));
        let new = Vec::from_iter(links.iter().filter(is_new).cloned());
        told.extend_from_slice(&new);
        tell(Basis::Observed, "", &new)
    };
    let mut story = Vec::new();
    for (n, part) in parts.iter().enumerate() {
        story.push(loss(parts, n));
        story.extend(part.recorded().chains().filter_map(|it| tell_once(&it.links)));
        let lead = "experiments show that these steps cause or worsen the failures: ";
        story.extend(tell(Basis::Tested, lead, &part.tested_steps()));
        if run.records().steps_before(part.outage.decided_at(scenario)).is_empty() {
            story.push(sentence(Basis::Observed, "no step took effect before it".to_owned()));
        }
    }
    if let [only] = parts {
        story.extend(tell(Basis::Observed, "meanwhile, ", &only.recorded().other_states()));
    }
    for part in parts {
        story.extend(tell_once(part.recorded().recorded_ends()).into_iter().chain(part.end()));
    }
    if first.found.is_none() {
        story.extend(tell(
            Basis::Untested,
            "no record links these steps to the failures: ",
            &recorded::untested(&Vec::from_iter(parts.iter().map(Part::recorded))),
        ));
    }
    story.push(prevention::tell(parts));
    story
}

/// Puts links in the order of their lines, without the refuted steps and their states.
fn arrange(run: &RunSummary, links: &[Link], lines: &[Line], refuted: &[usize]) -> Vec<Link> {
    let mut links = links.to_vec();
    links.retain(|it| match it.step {
        Some(step) => !refuted.contains(&step),
        // The lines of a violation do not have the outage's states.
        None => line_of(it, lines).is_some() || !run.violations.is_empty(),
    });
    if links.iter().all(|it| line_of(it, lines).is_some()) {
        links.sort_by_key(|it| line_of(it, lines));
    }
    links
}

/// Returns the line with a link's step or state that is nearest in time.
fn line_of(link: &Link, lines: &[Line]) -> Option<usize> {
    let own =
        (0..lines.len()).filter(|n| lines[*n].step == link.step && lines[*n].state == link.state);
    own.min_by_key(|n| lines[*n].at.map_or(u64::MAX, |at| ((at - link.at).abs() * 1e3) as u64))
}
