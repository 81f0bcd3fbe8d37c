//! Tells a run in three to five sentences: what users lost, through which chain, what ended it, and what
//! would have prevented it.
//!
//! Each sentence says what it rests on. Without an explanation, the chain follows the failed requests
//! back through the events that can lead to them, which is no test.

mod chain;
mod violation;
mod words;

use serde::{Deserialize, Serialize};

use crate::counterfactual::removal::planned;
use crate::counterfactual::{Cause, Explanation, OutageCauses};
use crate::runs::RunSummary;
use crate::sweep::RunKey;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{ActSpan, FailureReason, OutagePeriod, Severity, StepOutcome};
use harness_scenario::{Action, Outcome, Request, Scenario, describe_duration};

#[doc(hidden)]
pub use chain::{can_lead_to, trace_back};
#[doc(hidden)]
pub use words::{latency, phrase, thousands};

/// The number of changes that a story names for one outage.
const CHANGES_MAX: usize = 4;
/// The seconds before the end of an outage in which a step may have ended it.
const RECOVERY_MAX: f64 = 120.0;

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

fn of_outages(scenario: &Scenario, run: &RunSummary, found: Option<&Explanation>) -> Vec<Sentence> {
    let mut told: Vec<&OutagePeriod> = run.outages.iter().take(2).chain(&run.degradation).collect();
    told.sort_by_key(|outage| outage.start);
    let parts: Vec<Part> =
        told.into_iter().map(|outage| Part::of(scenario, run, found, outage)).collect();
    let Some((first, others)) = parts.split_first() else { return Vec::new() };
    let mut story = vec![sentence(Basis::Observed, first.loss() + &first.how()), first.chain()];
    for later in others {
        let (basis, chain) = later.links();
        story.push(sentence(basis, format!("{} too: {chain}", later.loss())));
    }
    let mut ends = ends(&parts);
    let more = match run.outages.len().saturating_sub(parts.len()) {
        0 => String::new(),
        1 => " (a third, smaller outage is left out here)".to_owned(),
        count => format!(" ({count} smaller outages are left out here)"),
    };
    ends.text.insert_str(ends.text.len() - 1, &more);
    story.extend([ends, prevention(&parts)]);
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

/// Returns the subjects for the clauses about each outage.
fn subjects(parts: &[Part]) -> &'static [&'static str] {
    match parts {
        [only] if only.run.outages.is_empty() => &["this"],
        [_] => &["the outage"],
        _ => &["the first outage", "the second"],
    }
}

fn ends(parts: &[Part]) -> Sentence {
    let ends: Vec<_> = parts.iter().map(Part::end).collect();
    if let [one, other] = &ends[..]
        && one.1 == other.1
    {
        let basis = if one.0 == other.0 { one.0 } else { Basis::Untested };
        return sentence(basis, format!("each outage {}", one.1));
    }
    let clauses = ends.into_iter().zip(subjects(parts));
    join(clauses.map(|((basis, end), subject)| (basis, format!("{subject} {end}"))).collect())
}

fn prevention(parts: &[Part]) -> Sentence {
    if parts.iter().all(|part| part.causes.is_none()) {
        return sentence(
            Basis::Untested,
            "no run has tested what would have prevented it".to_owned(),
        );
    }
    let clause = |(part, subject): (&Part, &&str)| match part.changes() {
        changes if changes.is_empty() => {
            (Basis::Tested, format!("no tried change prevents {subject}"))
        }
        changes => (Basis::Tested, format!("{subject} does not happen {}", words::either(changes))),
    };
    join(parts.iter().zip(subjects(parts)).map(clause).collect())
}

/// One outage of a story.
struct Part<'a> {
    scenario: &'a Scenario,
    run: &'a RunSummary,
    outage: &'a OutagePeriod,
    found: Option<&'a Explanation>,
    own: Option<&'a OutageCauses>,
    /// The established causes, if runs have searched for them.
    causes: Option<Vec<&'a Cause>>,
}

impl<'a> Part<'a> {
    fn of(
        scenario: &'a Scenario,
        run: &'a RunSummary,
        found: Option<&'a Explanation>,
        outage: &'a OutagePeriod,
    ) -> Self {
        let is_same = |one: &&OutageCauses| one.outage.journeys == outage.journeys;
        let own = found.and_then(|found| found.outages.iter().find(is_same));
        // Without an outage of its own, the causes are those of the severity.
        let of_run = found.filter(|found| found.reaches && found.outages.is_empty());
        let all = own.map(|own| &own.causes).or(of_run.map(|found| &found.causes));
        // A change before a rare event can prevent that by chance.
        let is_sure = |cause: &&Cause| cause.is_established() && !cause.rare_event_differs;
        let causes = all.map(|all| all.iter().filter(is_sure).collect());
        Part { scenario, run, outage, found, own, causes }
    }

    fn time(&self, at: f64) -> String {
        self.scenario.calendar.time_and_day(at)
    }

    fn how(&self) -> String {
        self.outage.failure.as_ref().map_or(String::new(), |failure| {
            let is_slow = matches!(failure.reason, FailureReason::Late | FailureReason::TimedOut);
            let after = format!(", after {}", latency(self.outage.latency));
            let after = if is_slow { &after } else { "" };
            format!("; the first of them {}{after}", failure.describe())
        })
    }

    fn loss(&self) -> String {
        let OutagePeriod { start, end, failed, requests, .. } = *self.outage;
        let until =
            if self.outage.has_ended { self.time(end as f64) } else { "the end".to_owned() };
        let share = match failed == requests {
            true => format!("all {}", words::thousands(failed)),
            false => format!("{} of {}", words::thousands(failed), words::thousands(requests)),
        };
        format!(
            "From {} to {until}, for {}, {share} requests of {} failed",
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

    fn chain(&self) -> Sentence {
        let (basis, text) = self.links();
        sentence(basis, text)
    }

    fn links(&self) -> (Basis, String) {
        let (scenario, run) = (self.scenario, self.run);
        let mut events = trace_back(scenario, run, self.outage);
        let before = chain::steps_before(scenario, run, self.outage);
        let (basis, steps) = match &self.causes {
            Some(causes) => {
                let names = || causes.iter().flat_map(|cause| &cause.conditions);
                let changes = self.found.into_iter().flat_map(Explanation::changes);
                let changes = changes.filter(|change| names().any(|name| *name == change.factor));
                let gone: Vec<&String> = changes.flat_map(|change| &change.gone).collect();
                let is_gone = |n: &usize| gone.contains(&&run.timeline[*n].kind);
                if events.iter().any(is_gone) {
                    events.retain(is_gone);
                }
                let is_cause = |n: &usize| {
                    run.timeline[*n]
                        .step
                        .is_some_and(|step| self.is_named(&run.steps[step], names()))
                };
                let is_tested = !causes.is_empty() && events.iter().all(is_gone);
                let basis = if is_tested { Basis::Tested } else { Basis::Untested };
                (basis, before.iter().copied().filter(is_cause).collect())
            }
            None => {
                (Basis::Untested, chain::likely_steps(scenario, run, self.outage, &before, &events))
            }
        };
        let left_out = if self.causes.is_none() { before.len() - steps.len() } else { 0 };
        let mut links = [steps, events].concat();
        links.sort_unstable();
        let mut text = words::sequence(scenario, run, &links);
        match (links.is_empty(), left_out) {
            (true, _) if before.is_empty() => {
                return (Basis::Observed, "no step and no other failure precedes it".to_owned());
            }
            (true, _) => text = "no single earlier step is needed for it".to_owned(),
            (false, 0) => {}
            (false, 1) => text += "; one other step precedes it too",
            (false, count) => text += &format!("; {count} other steps precede it too"),
        }
        (basis, text)
    }

    /// Returns the predicate of a clause about its end.
    fn end(&self) -> (Basis, String) {
        let (scenario, run, end) = (self.scenario, self.run, self.outage.end as f64);
        if !self.outage.has_ended {
            return (Basis::Observed, "lasts until the run ends".to_owned());
        }
        let is_at_gap = |two: &[ActSpan]| {
            two[0].end < two[1].start && end > two[0].end - WIDTH as f64 && end <= two[1].start
        };
        if run.acts.windows(2).any(is_at_gap) {
            let text = "lasts until its act ends, and is over when the next begins";
            return (Basis::Observed, text.to_owned());
        }
        let decided = self.outage.decided_at(scenario).min(end);
        let latest = end + scenario.workload.patience.as_secs_f64();
        let is_tested = |step: &StepOutcome| {
            self.own.is_some_and(|own| self.is_named(step, own.ended_by.iter()))
        };
        let candidate = |(n, step): (usize, &StepOutcome)| {
            let entry = &run.timeline[chain::announcement(run, n)?];
            let is_timed =
                matches!(step.action_in(scenario)?, Action::Fault(_) | Action::Change(_))
                    && step.decided_at() < decided
                    && step.action_in(scenario)?.to_table().contains_key("duration");
            let (at, text) = match step.ended {
                Some(at) if is_timed => (at, format!("the {} is over", step.keyword())),
                _ if step.decided_at() < decided => return None,
                _ => (entry.at, words::step(scenario, run, entry)),
            };
            let is_near = at > end - RECOVERY_MAX && (is_timed || self.own.is_none());
            (at < latest && (is_tested(step) || is_near)).then_some((is_tested(step), at, text))
        };
        let steps = run.steps.iter().enumerate().filter(|(_, step)| step.result.may_matter());
        let last =
            steps.filter_map(candidate).max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        match last {
            Some((is_tested, at, text)) => {
                let basis = if is_tested { Basis::Tested } else { Basis::Untested };
                (basis, format!("ends after {text} at {}", self.time(at)))
            }
            None if self.own.is_some() => {
                (Basis::Tested, "ends without the help of any one step".to_owned())
            }
            None => (Basis::Observed, "ends with no step in the two minutes before".to_owned()),
        }
    }

    /// Describes the changes that prevent it, the settings first.
    fn changes(&self) -> Vec<String> {
        let Some(found) = self.found else { return Vec::new() };
        let barriers = self.own.map_or(&[][..], |own| &own.barriers);
        changes(
            self.scenario,
            self.run,
            found,
            self.causes.as_deref().unwrap_or_default(),
            barriers,
        )
    }
}

/// Describes the removal of each cause and the addition of each barrier, the settings first.
fn changes(
    scenario: &Scenario,
    run: &RunSummary,
    found: &Explanation,
    causes: &[&Cause],
    barriers: &[String],
) -> Vec<String> {
    let describe = |name: &String| {
        let change = found.changes().find(|change| change.factor == *name)?;
        Some(words::change(scenario, run, change))
    };
    let together = |cause: &&Cause| {
        cause.conditions.iter().filter_map(describe).collect::<Vec<_>>().join(" and ")
    };
    let barriers = barriers.iter().filter_map(describe);
    let mut all: Vec<String> = causes.iter().map(together).chain(barriers).collect();
    all.sort_by_key(|change| change.starts_with("without"));
    if all.len() > CHANGES_MAX {
        let more = all.split_off(CHANGES_MAX - 1).len();
        all.push(format!("with any of {more} other changes"));
    }
    all
}
