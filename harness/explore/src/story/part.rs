//! One outage in a story: its losses, its chains of causes, and concurrent events.

use super::chain::{self, concerns};
use super::words::{self, latency, thousands};
use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::removal::planned;
use crate::counterfactual::{Cause, Explanation, OutageCauses, Role};
use crate::runs::RunSummary;
use crate::wording::{Basis, Sentence, sentence};
use harness_scenario::internal::Calls;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::event_kind::{self as kinds, Tone};
use harness_scenario::outcome::{
    Account, EventKind, FailureCount, FailureReason, Link, OutagePeriod, Severity, StepOutcome,
    TimelineEntry,
};
use harness_scenario::{Scenario, describe_duration};

/// The number of events during an outage that a story names.
const EVENTS_MAX: usize = 4;

/// One outage of a story.
pub(super) struct Part<'a> {
    pub scenario: &'a Scenario,
    pub calls: &'a Calls,
    pub run: &'a RunSummary,
    pub outage: &'a OutagePeriod,
    /// Its name in a clause.
    pub subject: String,
    pub found: Option<&'a Explanation>,
    pub own: Option<&'a OutageCauses>,
    /// The established causes, if runs have searched for them.
    pub causes: Option<Vec<&'a Cause>>,
    /// The removals that make it shorter or milder.
    pub worsened_by: Vec<&'a ButFor>,
}

impl<'a> Part<'a> {
    pub fn of(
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
        let causes = all.map(|all| all.iter().filter(|it| is_sure(it)).collect());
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

    /// Returns the causes whose removal prevents the whole outage, and those that only reduce it.
    pub fn causes_by_effect(&self) -> (Vec<&'a Cause>, Vec<&'a Cause>) {
        self.causes.iter().flatten().copied().partition(|it| it.remaining.is_none())
    }

    pub fn account(&self) -> Option<&'a Account> {
        self.outage.account.as_ref()
    }

    pub fn time(&self, at: f64) -> String {
        self.scenario.calendar.time_and_day(at)
    }

    pub fn concerns(&self, entry: &TimelineEntry) -> bool {
        concerns(self.scenario, self.calls, &self.run.steps, entry, self.outage)
    }

    /// Says how most requests failed, and how they did at first if that was different.
    pub fn how(&self) -> String {
        let after = |FailureCount { failure, latency: seconds, .. }: &FailureCount| {
            let is_slow = matches!(failure.reason, FailureReason::Late | FailureReason::TimedOut);
            if is_slow { format!(", after {}", latency(*seconds)) } else { String::new() }
        };
        let describe = |it: &FailureCount| it.failure.describe_in(self.scenario) + &after(it);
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
                format!("; it {}{}", main.failure.describe_one_in(self.scenario), after(main))
            }
            None if main.requests == self.outage.failed => format!("; they {}", describe(main)),
            None => format!("; {count} of them {}", describe(main)),
        }
    }

    pub fn loss(&self) -> String {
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
    pub fn severity(&self, later: Option<&Part>) -> String {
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
    pub fn is_named<'n>(
        &self,
        step: &StepOutcome,
        mut names: impl Iterator<Item = &'n String>,
    ) -> bool {
        let planned = planned(self.scenario, step).filter(|_| step.taken);
        planned.is_some_and(|step| names.any(|name| step.is_switched_by(name)))
    }

    /// Returns its chains, without a second one that is among `told`.
    pub fn chains(&self, told: &[(Basis, Vec<Link>)]) -> Vec<(Basis, Vec<Link>)> {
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
    pub fn without_step(&self) -> Option<Sentence> {
        let has_none = chain::steps_before(self.scenario, self.run, self.outage).is_empty()
            && self.chains(&[]).iter().flat_map(|it| &it.1).all(|link| link.step.is_none());
        has_none.then(|| sentence(Basis::Observed, "no step with an effect precedes it".to_owned()))
    }

    /// Tells what else happens to its services while it lasts, without a claim about causes.
    pub fn meanwhile(&self) -> Option<Sentence> {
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

/// Whether the story may name a cause. A change before a rare event can prevent that by chance.
pub(super) fn is_sure(cause: &Cause) -> bool {
    cause.is_established() && !cause.rare_event_differs
}
