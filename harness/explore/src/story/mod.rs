//! Tells a run in four to six sentences: what users lost, through which chain, what ended it, and what
//! would have prevented it.
//!
//! Each sentence says what it rests on. Without an explanation, the chain follows the failed requests
//! back through the events that can lead to them, which is no test.

mod chain;
mod end;
mod prevention;
mod violation;
mod words;

use serde::{Deserialize, Serialize};

use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::removal::planned;
use crate::counterfactual::{Cause, Explanation, OutageCauses, Role};
use crate::runs::RunSummary;
use crate::sweep::RunKey;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::event_kind::{self as kinds, Tone};
use harness_scenario::outcome::{
    EventKind, FailureCount, FailureReason, OutagePeriod, Severity, StepOutcome, TimelineEntry,
};
use harness_scenario::{Calls, Outcome, Request, Scenario, describe_duration};

#[doc(hidden)]
pub use chain::{can_lead_to, concerns, trace_back};
#[doc(hidden)]
pub use words::{clause, latency, phrase, thousands};

/// The number of events during an outage that a story names.
const EVENTS_MAX: usize = 4;

/// What a sentence rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Basis {
    /// The run itself shows it.
    Observed,
    /// Runs with and without its steps and settings show it.
    Tested,
    /// It follows only from the order and the kinds of events.
    Untested,
}

impl Basis {
    /// Returns its mark in the output.
    pub fn name(self) -> &'static str {
        match self {
            Basis::Observed => "observed",
            Basis::Tested => "tested",
            Basis::Untested => "not tested",
        }
    }
}

/// A sentence of a story.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sentence {
    /// The text, with its full stop.
    pub text: String,
    /// What it rests on.
    pub basis: Basis,
}

/// Names the target of an analysis: `total`, or `the outage of pay`.
pub(crate) fn name_target(severity: Severity, outage: Option<&OutagePeriod>) -> String {
    outage.map_or(severity.name().to_owned(), |one| {
        format!("the outage of {}", one.describe_journeys())
    })
}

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

/// Returns the steps that may have ended an outage, as indexes of those of the run.
#[doc(hidden)]
pub fn ending_steps(scenario: &Scenario, calls: &Calls, run: &RunSummary) -> Vec<usize> {
    let all = run.outages.iter().chain(&run.degradation);
    let moments =
        all.flat_map(|outage| Part::of(scenario, calls, run, None, outage).last_moments());
    moments.filter_map(|moment| moment.action_of).collect()
}

/// Returns the entries of the timeline that the story names as the untested chain of an outage.
#[doc(hidden)]
pub fn likely_chain(
    scenario: &Scenario,
    calls: &Calls,
    run: &RunSummary,
    outage: &OutagePeriod,
) -> Vec<usize> {
    Part::of(scenario, calls, run, None, outage).links().1
}

/// Says what users lost in the largest outage of a run, and where their requests failed.
pub(crate) fn largest_loss(scenario: &Scenario, run: &RunSummary) -> Option<String> {
    let (outage, calls) =
        (run.outages.first().or(run.degradation.as_ref())?, Calls::of(scenario, &run.key.settings));
    let part = Part::of(scenario, &calls, run, None, outage);
    let place = outage.main_failure.as_ref().map(|it| &it.failure.service);
    let single =
        scenario.services.iter().find(|it| Some(&it.name) == place && it.replicas == Some(1));
    let single = single.map(|it| format!(" The scenario gives {} only one pod.", it.name));
    Some(format!("{}{}.{}", part.loss(), part.how(), single.unwrap_or_default()))
}

fn of_outages(scenario: &Scenario, run: &RunSummary, found: Option<&Explanation>) -> Vec<Sentence> {
    let calls = Calls::of(scenario, &run.key.settings);
    let told = run.outages.iter().take(2).chain(&run.degradation);
    let mut parts: Vec<Part> =
        told.map(|outage| Part::of(scenario, &calls, run, found, outage)).collect();
    parts.sort_by_key(|part| part.outage.start);
    let Some((first, others)) = parts.split_first() else { return Vec::new() };
    // The verdict and `--outage` have the same numbers.
    let number = |part: &Part| {
        if others.is_empty() { String::new() } else { format!(" ({})", part.subject) }
    };
    let (basis, chain) = first.chain();
    let mut story = vec![
        sentence(Basis::Observed, first.loss() + &number(first) + &first.how()),
        sentence(basis, chain),
    ];
    for later in others {
        let (basis, chain) = later.chain();
        let loss = format!("{} too{}{}", later.loss(), number(later), later.how());
        story.extend([sentence(Basis::Observed, loss), sentence(basis, chain)]);
    }
    story.extend(first.meanwhile().filter(|_| others.is_empty()));
    let mut ends = ends(&parts);
    let more = match run.outages.len().saturating_sub(parts.len()) {
        0 => String::new(),
        1 => " (a third, smaller outage is left out here)".to_owned(),
        count => format!(" ({count} smaller outages are left out here)"),
    };
    ends.text.insert_str(ends.text.len() - 1, &more);
    story.extend([ends, prevention::tell(&parts)]);
    story
}

fn sentence(basis: Basis, mut text: String) -> Sentence {
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    Sentence { text: text + ".", basis }
}

/// Joins the clauses about several outages. The sentence is tested only if each of them is.
fn join(clauses: Vec<(Basis, String)>) -> Sentence {
    let has = |basis| clauses.iter().any(|(own, _)| *own == basis);
    let basis = [Basis::Untested, Basis::Tested].into_iter().find(|basis| has(*basis));
    let texts: Vec<String> = clauses.into_iter().map(|(_, text)| text).collect();
    sentence(basis.unwrap_or(Basis::Observed), texts.join("; "))
}

fn ends(parts: &[Part]) -> Sentence {
    let ends: Vec<_> = parts.iter().map(Part::end).collect();
    if let [one, other] = &ends[..]
        && one.1 == other.1
    {
        let basis = if one.0 == other.0 { one.0 } else { Basis::Untested };
        return sentence(basis, format!("each outage {}", one.1));
    }
    let clauses = ends.into_iter().zip(parts);
    join(clauses.map(|((basis, end), part)| (basis, format!("{} {end}", part.subject))).collect())
}

/// One outage of a story.
struct Part<'a> {
    scenario: &'a Scenario,
    calls: &'a Calls,
    run: &'a RunSummary,
    outage: &'a OutagePeriod,
    /// Its name in a clause.
    subject: String,
    found: Option<&'a Explanation>,
    own: Option<&'a OutageCauses>,
    /// The established causes, if runs have searched for them.
    causes: Option<Vec<&'a Cause>>,
    /// The removals that make it shorter or milder.
    worsened_by: Vec<&'a ButFor>,
}

impl<'a> Part<'a> {
    fn of(
        scenario: &'a Scenario,
        calls: &'a Calls,
        run: &'a RunSummary,
        found: Option<&'a Explanation>,
        outage: &'a OutagePeriod,
    ) -> Self {
        let is_same = |one: &&OutageCauses| one.outage.journeys == outage.journeys;
        let own = found.and_then(|found| found.outages.iter().find(is_same));
        // Without an outage of its own, the causes are those of the severity.
        let of_run = found
            .filter(|it| it.reaches && it.outages.is_empty() && it.target != Severity::DataLoss);
        let all = own.map(|own| &own.causes).or(of_run.map(|found| &found.causes));
        let causes = all.map(|all| all.iter().filter(|it| prevention::is_sure(it)).collect());
        let worsens = |it: &&ButFor| match own {
            Some(own) => own.worsened_by.contains(&it.factor),
            None => {
                let is_removal = it.from != "off" && !it.rare_event_differs;
                of_run.is_some()
                    && is_removal
                    && it.role == Role::Improves
                    && it.lost_seconds < run.lost_seconds()
            }
        };
        let worsened_by =
            found.into_iter().flat_map(Explanation::changes).filter(worsens).collect();
        let subject = match run.outages.iter().position(|one| one == outage) {
            None => "this".to_owned(),
            Some(_) if run.outages.len() == 1 => "the outage".to_owned(),
            Some(n) => format!("outage {}", n + 1),
        };
        Part { scenario, calls, run, outage, subject, found, own, causes, worsened_by }
    }

    fn time(&self, at: f64) -> String {
        self.scenario.calendar.time_and_day(at)
    }

    fn concerns(&self, entry: &TimelineEntry) -> bool {
        concerns(self.scenario, self.calls, &self.run.steps, entry, self.outage)
    }

    /// Says how most requests failed, and how they did at first if that was different.
    fn how(&self) -> String {
        let describe = |FailureCount { failure, latency: seconds, .. }: &FailureCount| {
            let is_slow = matches!(failure.reason, FailureReason::Late | FailureReason::TimedOut);
            let after = is_slow.then(|| format!(", after {}", latency(*seconds)));
            failure.describe_in(self.scenario) + &after.unwrap_or_default()
        };
        let Some(main) = &self.outage.main_failure else { return String::new() };
        let count = thousands(main.requests);
        // A single request says nothing about how an outage began.
        let differs = |first: &&FailureCount| first.failure != main.failure && first.requests > 1;
        match self.outage.first_failure.as_ref().filter(differs) {
            Some(first) => format!(
                "; {count} of them {}, but in the first 10 s, {} {}",
                describe(main),
                thousands(first.requests),
                describe(first)
            ),
            None if main.requests == self.outage.failed => format!("; they {}", describe(main)),
            None => format!("; {count} of them {}", describe(main)),
        }
    }

    fn loss(&self) -> String {
        let OutagePeriod { start, end, failed, requests, .. } = *self.outage;
        let until =
            if self.outage.has_ended { self.time(end as f64) } else { "the end".to_owned() };
        let breaks = if self.outage.resumed.is_some() { " with breaks" } else { "" };
        let share = match failed == requests {
            true => format!("all {}", words::thousands(failed)),
            false => format!("{} of {}", words::thousands(failed), words::thousands(requests)),
        };
        format!(
            "From {} to {until}, for {}{breaks}, {share} requests of {} failed",
            self.time(start as f64),
            describe_duration((end - start) as f64),
            self.outage.describe_journeys(),
        )
    }

    /// Whether one of `names` is the factor or the switch of a step.
    fn is_named<'n>(
        &self,
        step: &StepOutcome,
        mut names: impl Iterator<Item = &'n String>,
    ) -> bool {
        let planned = planned(self.scenario, step).filter(|_| step.taken);
        planned.is_some_and(|step| names.any(|name| step.is_switched_by(name)))
    }

    /// Returns the entries of its chain, and the number of earlier steps that an untested one leaves out.
    fn links(&self) -> (Basis, Vec<usize>, usize) {
        let (scenario, calls, run) = (self.scenario, self.calls, self.run);
        let mut events = trace_back(scenario, calls, run, self.outage);
        let before = chain::steps_before(scenario, run, self.outage);
        let (basis, steps, left_out) = match &self.causes {
            Some(causes) => {
                let names = || causes.iter().flat_map(|cause| &cause.conditions);
                let changes = self.found.into_iter().flat_map(Explanation::changes);
                let changes = changes.filter(|change| names().any(|name| *name == change.factor));
                let gone: Vec<&String> = changes.flat_map(|change| &change.gone).collect();
                let is_gone = |n: &usize| gone.contains(&&run.timeline[*n].kind);
                if events.iter().any(is_gone) {
                    events.retain(|n| is_gone(n) || run.timeline[*n].kind == kinds::PROGRAM_WROTE);
                }
                let is_cause = |n: &usize| {
                    run.timeline[*n]
                        .step
                        .is_some_and(|step| self.is_named(&run.steps[step], names()))
                };
                let worsens = |n: &usize| {
                    run.steps[*n].decided_at() < self.outage.end as f64
                        && self
                            .is_named(&run.steps[*n], self.worsened_by.iter().map(|it| &it.factor))
                };
                let worse = (0..run.steps.len())
                    .filter(worsens)
                    .filter_map(|n| chain::announcement(run, n));
                let is_tested = !causes.is_empty() && events.iter().all(is_gone);
                let basis = if is_tested { Basis::Tested } else { Basis::Untested };
                (basis, before.iter().copied().filter(is_cause).chain(worse).collect(), 0)
            }
            None => {
                // The repair of an earlier outage is no likely cause of this one.
                let earlier =
                    run.outages.iter().filter(|it| it.end + 2 * WIDTH < self.outage.start);
                let repairs =
                    earlier.flat_map(|it| Part::of(scenario, calls, run, None, it).last_moments());
                let repairs = Vec::from_iter(repairs.filter_map(|moment| moment.action_of));
                let is_other =
                    |n: &usize| run.timeline[*n].step.is_none_or(|it| !repairs.contains(&it));
                let others = Vec::from_iter(before.iter().copied().filter(is_other));
                let steps =
                    chain::likely_steps(scenario, calls, run, self.outage, &others, &events);
                let left_out = before.len() - steps.len();
                (Basis::Untested, steps, left_out)
            }
        };
        let mut links = [steps, events].concat();
        links.sort_unstable();
        links.dedup();
        (basis, links, left_out)
    }

    fn chain(&self) -> (Basis, String) {
        let (basis, links, left_out) = self.links();
        let text = words::sequence(self.scenario, self.run, &links, false);
        match left_out {
            _ if !links.is_empty() && left_out == 0 => (basis, text),
            1 if !links.is_empty() => (basis, text + "; one other step precedes it too"),
            count if !links.is_empty() => {
                (basis, format!("{text}; {count} other steps precede it too"))
            }
            _ if chain::steps_before(self.scenario, self.run, self.outage).is_empty() => {
                (Basis::Observed, "no step with an effect precedes it".to_owned())
            }
            _ if self.causes.is_some() => {
                (Basis::Tested, "no earlier step is shown to be a cause of it".to_owned())
            }
            _ => (Basis::Untested, "the run does not show what led to it".to_owned()),
        }
    }

    /// Tells what else happens to its services while it lasts, without a claim about causes.
    fn meanwhile(&self) -> Option<Sentence> {
        let (run, links) = (self.run, self.links().1);
        let (start, end) = (self.outage.start as f64, self.outage.end as f64);
        let repairs = Vec::from_iter(self.last_moments().into_iter().filter_map(|it| it.action_of));
        let is_told = |n: &usize| {
            let entry = &run.timeline[*n];
            let is_wanted = match entry.step {
                Some(_) if entry.kind == kinds::DRAIN_BLOCKED => true,
                // Runs have shown which steps matter.
                Some(_) if self.causes.is_some() => false,
                Some(step) => {
                    run.steps[step].result.may_matter()
                        && chain::announcement(run, step) == Some(*n)
                        && !repairs.contains(&step)
                }
                None => {
                    EventKind::find(&entry.kind)
                        .is_some_and(|it| it.is_link && it.tone == Tone::Bad)
                        || entry.kind == kinds::POD_AUTOSCALED
                        || chain::is_relevant_write(self.scenario, self.calls, entry, self.outage)
                }
            };
            is_wanted && !links.contains(n) && self.concerns(entry)
        };
        let during =
            (0..run.timeline.len()).filter(|n| (start..end).contains(&run.timeline[*n].at));
        let mut told: Vec<usize> = Vec::new();
        for n in during.filter(is_told) {
            let entry = &run.timeline[n];
            let is_same = |it: &&mut usize| {
                (&run.timeline[**it].kind, run.timeline[**it].step) == (&entry.kind, entry.step)
            };
            match told.iter_mut().find(is_same) {
                // The last change shows how far the autoscaler went.
                Some(known) if entry.kind == kinds::POD_AUTOSCALED => *known = n,
                Some(_) => {}
                None => told.push(n),
            }
        }
        told.sort_unstable();
        let more = if told.len() > EVENTS_MAX { "; the timeline has more" } else { "" };
        told.truncate(EVENTS_MAX);
        let text = words::sequence(self.scenario, run, &told, true);
        (!told.is_empty()).then(|| sentence(Basis::Observed, format!("meanwhile, {text}{more}")))
    }
}
