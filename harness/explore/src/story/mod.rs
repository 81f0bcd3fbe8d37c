//! Tells a run in four to six sentences: what users lost, through which chain, what ended it, and what
//! would have prevented it.
//!
//! Each sentence says what it rests on. The chain and the end come from the states that the run has recorded, and
//! the runs of an explanation confirm or remove their steps. Where neither has a link, the story has no sentence.

mod chain;
mod end;
mod line;
mod part;
mod prevention;
mod violation;
mod words;

use crate::counterfactual::{Cause, Explanation};
use crate::runs::RunSummary;
use crate::sweep::RunKey;
use crate::wording::sentence;
use harness_scenario::internal::Calls;
use harness_scenario::outcome::{Link, OutagePeriod};
use harness_scenario::{Outcome, Request, Scenario};
use part::Part;

#[doc(hidden)]
pub use crate::wording::phrase;
pub use crate::wording::{Basis, Sentence};
#[doc(hidden)]
pub use chain::{concerns, trace_back};
#[doc(hidden)]
pub use line::{Line, LineKind};
#[doc(hidden)]
pub use words::{clause, fault_duration, latency, short_clause, thousands};

/// Returns the summary of an outcome that belongs to no cache.
#[doc(hidden)]
pub fn summarize(scenario: &Scenario, outcome: &Outcome) -> RunSummary {
    let request = Request::new(scenario.clone().into(), outcome.settings.clone(), outcome.seed);
    RunSummary::of(scenario, RunKey::of(&request, ""), outcome, None)
}

/// Returns the story of a run; none if every journey met its objective and no check failed. `found` must
/// explain this run.
pub fn story(scenario: &Scenario, run: &RunSummary, found: Option<&Explanation>) -> Vec<Sentence> {
    let outages = of_outages(scenario, run, found);
    [violation::tell(scenario, run, found, outages.is_empty()), outages].concat()
}

/// Returns what a run recorded about its failure, one link per line.
#[doc(hidden)]
pub fn lines(scenario: &Scenario, run: &RunSummary) -> Vec<Line> {
    let line = |it: Sentence| Line::new(LineKind::Note, None, 0, it.text, it.basis);
    story(scenario, run, None).into_iter().map(line).collect()
}

/// Returns the line for the step with index `n`, or `None` if the step did not act.
#[doc(hidden)]
pub fn step_line(scenario: &Scenario, run: &RunSummary, n: usize, basis: Basis) -> Option<Line> {
    let link = chain::link_of(run, chain::announcement(run, n)?);
    let text = words::link(scenario, run, &link);
    Some(Line { step: Some(n), ..Line::new(LineKind::Step, Some(link.at), 0, text, basis) })
}

/// Describes a tested change: `with linkerd 1.0.0`.
#[doc(hidden)]
pub fn describe_change(
    scenario: &Scenario,
    run: &RunSummary,
    change: &crate::counterfactual::but_for::ButFor,
) -> String {
    words::change(scenario, run, change)
}

/// Returns the steps that may have ended an outage, as indexes of those of the run.
#[doc(hidden)]
pub fn ending_steps(run: &RunSummary) -> Vec<usize> {
    let accounts = run.outages.iter().chain(&run.degradation).filter_map(|it| it.account.as_ref());
    accounts
        .flat_map(|it| &it.end)
        .filter(|link| link.is_action())
        .filter_map(|link| link.step)
        .collect()
}

/// Returns the entries of the timeline in the chain of an outage. If its states lead to no step, these are the earlier
/// steps that concern it.
#[doc(hidden)]
pub fn likely_chain(
    scenario: &Scenario,
    calls: &Calls,
    run: &RunSummary,
    outage: &OutagePeriod,
) -> Vec<usize> {
    let part = Part::of(scenario, calls, run, None, outage);
    let links = Vec::from_iter(part.chains(&[]).into_iter().flat_map(|it| it.1));
    let earlier = chain::steps_before(scenario, run, outage).into_iter();
    let earlier =
        earlier.filter(|n| !links.iter().any(Link::is_action) && part.concerns(&run.timeline[*n]));
    links.iter().filter_map(|link| link.entry).chain(earlier).collect()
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
    let account = part.account();
    let single = account
        .and_then(|it| it.single_pod.as_ref())
        .map(|it| format!(" The scenario gives {it} only one pod."));
    let waits = account.is_some_and(|it| it.end.last().is_some_and(|link| link.kind == "ready"));
    let waits = if waits {
        " It lasts until a pod is ready, so its start and its readiness probe decide how long."
    } else {
        ""
    };
    Some(format!("{}{}.{}{waits}", part.loss(), part.how(), single.unwrap_or_default()))
}

fn of_outages(scenario: &Scenario, run: &RunSummary, found: Option<&Explanation>) -> Vec<Sentence> {
    let calls = Calls::of(scenario, &run.key.settings);
    let told = run.outages.iter().take(2).chain(&run.degradation);
    let mut parts: Vec<Part> =
        told.map(|outage| Part::of(scenario, &calls, run, found, outage)).collect();
    parts.sort_by_key(|part| part.outage.start);
    if let [earlier, later] = &mut parts[..] {
        (earlier.subject, later.subject) =
            ("the earlier outage".to_owned(), "the later outage".to_owned());
    }
    let mut story = Vec::new();
    for (n, part) in parts.iter().enumerate() {
        let (too, later) = (if n > 0 { " too" } else { "" }, parts.get(n + 1));
        story.push(sentence(
            Basis::Observed,
            format!("{}{too}{}{}", part.loss(), part.severity(later), part.how()),
        ));
        let told_later = later.map(|it| it.chains(&[])).unwrap_or_default();
        let mut chains = part.chains(&told_later);
        let earlier = parts[..n].iter().flat_map(|it| {
            it.chains(&[]).into_iter().take(1).map(|chain| (it.outage.start, chain.1))
        });
        for (start, told) in earlier {
            // What has led to the earlier outage is told once.
            let is_told =
                |link: &Link| link.at < start as f64 && told.iter().any(|it| it.is_like(link));
            let has_more = |links: &[Link]| links.iter().any(|it| it.is_action() && !is_told(it));
            chains
                .iter_mut()
                .filter(|it| has_more(&it.1))
                .for_each(|(_, links)| links.retain(|it| !is_told(it)));
        }
        let chains = chains.into_iter();
        story.extend(
            chains.map(|(basis, links)| sentence(basis, words::tell(scenario, run, &links, false))),
        );
        story.extend(part.without_step());
    }
    if let [only] = &parts[..] {
        story.extend(only.meanwhile());
    }
    story.extend(ends(&parts));
    let more = match run.outages.len().saturating_sub(parts.len()) {
        0 => String::new(),
        1 => " (a third, smaller outage is left out here)".to_owned(),
        count => format!(" ({count} smaller outages are left out here)"),
    };
    if let Some(last) = story.last_mut() {
        last.text.insert_str(last.text.len() - 1, &more);
        story.push(prevention::tell(&parts));
    }
    story
}

/// Joins the clauses about several outages. The sentence is tested only if each of them is.
fn join(clauses: Vec<(Basis, String)>) -> Sentence {
    let has = |basis| clauses.iter().any(|(own, _)| *own == basis);
    let basis = [Basis::Untested, Basis::Tested].into_iter().find(|basis| has(*basis));
    let texts: Vec<String> = clauses.into_iter().map(|(_, text)| text).collect();
    sentence(basis.unwrap_or(Basis::Observed), texts.join("; "))
}

fn ends(parts: &[Part]) -> Option<Sentence> {
    let ends = Vec::from_iter(parts.iter().filter_map(|part| Some((part.end()?, &part.subject))));
    if let [(one, _), (other, _)] = &ends[..]
        && one.1.first() == other.1.first()
    {
        let basis = if one.0 == other.0 { one.0 } else { Basis::Untested };
        return Some(sentence(basis, format!("each outage {}", other.1.join(", and "))));
    }
    let clauses = Vec::from_iter(
        ends.into_iter()
            .map(|((basis, end), subject)| (basis, format!("{subject} {}", end.join(", and ")))),
    );
    (!clauses.is_empty()).then(|| join(clauses))
}
