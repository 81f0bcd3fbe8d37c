//! Tells a run in four to six sentences: what users lost, through which chain, what ended it, and what
//! would have prevented it.
//!
//! Each sentence says what it rests on. The chain and the end come from the states that the run has recorded, and
//! the runs of an explanation confirm or remove their steps. Where neither has a link, the story has no sentence.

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
    Account, EventKind, FailureCount, FailureReason, Link, OutagePeriod, Severity, StepOutcome,
    TimelineEntry,
};
use harness_scenario::{Calls, Outcome, Request, Scenario, describe_duration};

#[doc(hidden)]
pub use chain::{concerns, trace_back};
#[doc(hidden)]
pub use words::{clause, fault_duration, latency, phrase, thousands};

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
    /// It is an inference that no other run has tested.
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

/// Whether so few requests fail in the period of an outage that it may be said not to happen.
pub(crate) fn is_gone(failed: u64, outage: &OutagePeriod) -> bool {
    failed * 10 <= outage.failed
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

fn ends(parts: &[Part]) -> Option<Sentence> {
    let ends = Vec::from_iter(parts.iter().filter_map(|part| Some((part.end()?, &part.subject))));
    if let [(one, _), (other, _)] = &ends[..]
        && one.1.split(", and ").next() == other.1.split(", and ").next()
    {
        let basis = if one.0 == other.0 { one.0 } else { Basis::Untested };
        return Some(sentence(basis, format!("each outage {}", other.1)));
    }
    let clauses = Vec::from_iter(
        ends.into_iter().map(|((basis, end), subject)| (basis, format!("{subject} {end}"))),
    );
    (!clauses.is_empty()).then(|| join(clauses))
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
        let subject = if run.outages.is_empty() { "this" } else { "the outage" }.to_owned();
        Part { scenario, calls, run, outage, subject, found, own, causes, worsened_by }
    }

    fn account(&self) -> Option<&'a Account> {
        self.outage.account.as_ref()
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
            None if self.outage.failed == 1 => {
                format!("; it {}", describe(main).replacen("were ", "was ", 1))
            }
            None if main.requests == self.outage.failed => format!("; they {}", describe(main)),
            None => format!("; {count} of them {}", describe(main)),
        }
    }

    fn loss(&self) -> String {
        let OutagePeriod { start, end, failed, requests, .. } = *self.outage;
        // The start is rounded down, and must not precede the step that has caused the first failure.
        let first =
            self.account().and_then(|it| it.chains.first()).into_iter().flat_map(|it| &it.links);
        let latest = (start + WIDTH) as f64 + self.scenario.workload.patience.as_secs_f64();
        let causes = first.filter(|it| it.is_action() && it.at < latest.min(end as f64 - 1.0));
        let start = causes.map(|it| it.at.floor() as i64).fold(start, i64::max);
        let until =
            if self.outage.has_ended { self.time(end as f64) } else { "the end".to_owned() };
        let breaks = if self.outage.resumed.is_some() { " with breaks" } else { "" };
        let share = match failed == requests {
            true => format!("all {}", words::thousands(failed)),
            false => format!("{} of {}", words::thousands(failed), words::thousands(requests)),
        };
        format!(
            "From {}{} to {until}, for {}{breaks}, {share} requests of {} failed",
            self.time(start as f64),
            if self.account().is_some_and(|it| it.is_from_warm_up) {
                ", as already in the warm-up,"
            } else {
                ""
            },
            describe_duration((end - start) as f64),
            self.outage.describe_journeys(),
        )
    }

    /// Names the highest severity that the run first reaches in this outage, and not in the `later` one.
    fn severity(&self, later: Option<&Part>) -> String {
        let period = self.outage.start - WIDTH
            ..later.map_or(i64::MAX, |it| it.outage.start - WIDTH).min(self.outage.end);
        let reached = self
            .run
            .reached
            .iter()
            .filter(|it| [Severity::Partial, Severity::Total].contains(&it.severity));
        match reached
            .filter_map(|it| Some((it.severity, it.at.filter(|at| period.contains(at))?)))
            .max()
        {
            Some((severity, at)) if at > self.outage.start + 3 * WIDTH => {
                format!(", a {} outage from {}", severity.name(), self.time(at as f64))
            }
            Some((severity, _)) => format!(", a {} outage", severity.name()),
            None => String::new(),
        }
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

    /// Returns its chains, without a second one that is among `told`.
    fn chains(&self, told: &[(Basis, Vec<Link>)]) -> Vec<(Basis, Vec<Link>)> {
        let mut all: Vec<(Basis, Vec<Link>)> = Vec::new();
        for chain in self.account().into_iter().flat_map(|it| &it.chains) {
            let is_in = |others: &[(Basis, Vec<Link>)], link: &Link| {
                others.iter().flat_map(|it| &it.1).any(|it| it.is_like(link))
            };
            let is_told = !all.is_empty()
                && chain
                    .links
                    .iter()
                    .filter(|it| it.is_action())
                    .all(|it| is_in(told, it) || is_in(&all, it));
            let links = Vec::from_iter(chain.links.iter().filter(|it| !is_in(&all, it)).cloned());
            if !is_told || told.is_empty() && links.iter().any(|it| !it.is_action()) {
                all.push((
                    if chain.is_inferred { Basis::Untested } else { Basis::Observed },
                    links,
                ));
            }
        }
        let Some(causes) = &self.causes else { return all };
        let (run, names) = (self.run, || causes.iter().flat_map(|cause| &cause.conditions));
        let is_cause = |n: usize| self.is_named(&run.steps[n], names());
        let worsens =
            |n: usize| self.is_named(&run.steps[n], self.worsened_by.iter().map(|it| &it.factor));
        let matters = |n: usize| is_cause(n) || worsens(n);
        // A step that runs have not confirmed stays only if a state proves its part.
        for (_, links) in all.iter_mut().filter(|it| it.0 == Basis::Untested && !causes.is_empty())
        {
            links.retain(|link| link.step.is_none_or(matters));
        }
        let earlier = chain::steps_before(self.scenario, run, self.outage).into_iter();
        let earlier = earlier.filter(|n| run.timeline[*n].step.is_some_and(is_cause));
        let worse = (0..run.steps.len())
            .filter(|n| worsens(*n) && run.steps[*n].decided_at() < self.outage.end as f64);
        let mut missing = Vec::from_iter(
            earlier
                .chain(worse.filter_map(|n| chain::announcement(run, n)))
                .map(|n| chain::link_of(run, n)),
        );
        missing.retain(|link| all.iter().flat_map(|it| &it.1).all(|known| known.step != link.step));
        match all.first_mut() {
            Some((_, links)) => links.append(&mut missing),
            None => all.push((Basis::Untested, missing)),
        }
        all.retain(|(_, links)| !links.is_empty());
        for (basis, links) in &mut all {
            links.sort_by(|one, other| one.at.total_cmp(&other.at));
            let mut steps = links.iter().filter_map(|link| link.step).peekable();
            if steps.peek().is_some() && steps.all(matters) {
                *basis = Basis::Tested;
            }
        }
        all
    }

    /// Says that no step can have caused it, if that is so.
    fn without_step(&self) -> Option<Sentence> {
        let has_none = chain::steps_before(self.scenario, self.run, self.outage).is_empty()
            && self.chains(&[]).iter().flat_map(|it| &it.1).all(|link| link.step.is_none());
        has_none.then(|| sentence(Basis::Observed, "no step with an effect precedes it".to_owned()))
    }

    /// Tells what else happens to its services while it lasts, without a claim about causes.
    fn meanwhile(&self) -> Option<Sentence> {
        let (run, chains) = (self.run, self.chains(&[]));
        let links = chains
            .iter()
            .flat_map(|it| &it.1)
            .chain(self.account().into_iter().flat_map(|it| &it.end));
        let links = Vec::from_iter(links.filter_map(|link| link.entry));
        let (start, end) = (self.outage.start as f64, self.outage.end as f64);
        let is_told = |n: &usize| {
            let entry = &run.timeline[*n];
            let is_wanted = match entry.step {
                // A step that matters is in a chain.
                Some(_) => entry.kind == kinds::DRAIN_BLOCKED,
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
