//! One outage in a story: its losses and its tested causes.

use std::ops::Range;

use super::words::{self, latency, thousands};
use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::removal::planned;
use crate::counterfactual::{Cause, Explanation, OutageCauses, Role};
use crate::runs::RunSummary;
use harness_scenario::internal::Calls;
use harness_scenario::internal::causes::recorded::Recorded;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{
    Account, FailureCount, FailureReason, Link, OutagePeriod, Period, Severity, StepOutcome,
};
use harness_scenario::{Scenario, describe_duration};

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

    pub fn recorded(&self) -> Recorded<'a> {
        Recorded {
            scenario: self.scenario,
            calls: self.calls,
            run: self.run.records(),
            outage: self.outage,
        }
    }

    pub fn account(&self) -> Option<&'a Account> {
        self.outage.account.as_ref()
    }

    pub fn time(&self, at: f64) -> String {
        self.scenario.calendar.time_and_day(at)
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
        let OutagePeriod { failed, requests, .. } = *self.outage;
        let Range { start, end } = self.outage.times();
        let until =
            if self.outage.has_ended { self.time(end as f64) } else { "the end".to_owned() };
        let breaks = if self.outage.resumed.is_some() { " with breaks" } else { "" };
        let share = match failed == requests {
            true => format!("all {}", words::thousands(failed)),
            false => format!("{} of {}", words::thousands(failed), words::thousands(requests)),
        };
        format!(
            "From {}{} to {until}, for {}{breaks}, {share} requests for {} failed",
            self.time(start as f64),
            if self.account().is_some_and(|it| it.is_from_warm_up) {
                " (and during the warm-up)"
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
        let reached =
            reached.filter_map(|it| Some((it.severity, it.at.filter(|at| period.contains(at))?)));
        let Some((severity, at)) = reached.max() else { return String::new() };
        let own = self.run.periods.iter().copied().filter(|period| period.severity >= severity);
        let own = Period::join(own).into_iter().find(|period| period.end > at);
        let outage = self.outage.times();
        let times = own.map_or(at..outage.end, |period| period.start..period.end);
        let from = self.time(times.start as f64);
        let to = self.time(times.end as f64);
        let when = match (times.start > outage.start, times.end < outage.end) {
            (true, true) => format!(" from {from} to {to}"),
            (true, false) => format!(" from {from}"),
            (false, true) => format!(" until {to}"),
            (false, false) => String::new(),
        };
        format!(", a {} outage{when}", severity.name())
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

    /// Returns the steps without which it does not happen, or is smaller.
    pub fn tested_steps(&self) -> Vec<Link> {
        let causes = || self.causes.iter().flatten().flat_map(|cause| &cause.conditions);
        self.named_steps(|| causes().chain(self.worsened_by.iter().map(|it| &it.factor)))
    }

    /// Returns the steps up to its end that are switched by one of `names`.
    pub fn named_steps<'n, I: Iterator<Item = &'n String>>(
        &self,
        names: impl Fn() -> I,
    ) -> Vec<Link> {
        let until =
            (self.outage.end + WIDTH) as f64 + self.scenario.workload.patience.as_secs_f64();
        let all =
            self.run.records().steps_before(until).into_iter().map(|n| self.run.records().link(n));
        all.filter(|it| it.step.is_some_and(|n| self.is_named(&self.run.steps[n], names())))
            .collect()
    }
}

/// Whether the story may name a cause. A change before a rare event can prevent that by chance.
pub(super) fn is_sure(cause: &Cause) -> bool {
    cause.is_established() && !cause.rare_event_differs
}
