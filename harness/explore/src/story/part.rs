//! One outage in a story: its losses and its tested causes.

use std::ops::Range;

use super::words::{latency, thousands};
use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::{Cause, Explanation, OutageCauses, Role};
use crate::runs::RunSummary;
use harness_scenario::lists::shorten;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{
    Account, FailureCount, FailureReason, OutagePeriod, Period, Severity, Tally,
};
use harness_scenario::{Scenario, describe_duration};

/// One outage of a story.
pub(super) struct Part<'a> {
    pub scenario: &'a Scenario,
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
        Part { scenario, run, outage, subject, found, own, causes, worsened_by }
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

    /// Says how most requests failed, and how they did at first if that was different.
    pub fn how(&self) -> String {
        let after = |FailureCount { failure, latency: seconds, .. }: &FailureCount| {
            let is_slow = matches!(failure.reason, FailureReason::Late | FailureReason::TimedOut);
            if is_slow { format!(", after {}", latency(*seconds)) } else { String::new() }
        };
        let describe = |it: &FailureCount| it.failure.describe_in(self.scenario) + &after(it);
        let tally = self.outage.tally();
        let Some(main) = &tally.main_failure else { return String::new() };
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
            None if tally.failed == 1 => {
                format!("; it {}{}", main.failure.describe_one_in(self.scenario), after(main))
            }
            None if main.requests == tally.failed => {
                let who = if self.has_waiting_requests() { "the failed ones" } else { "they" };
                format!("; {who} {}", describe(main))
            }
            None => format!("; {count} of them {}", describe(main)),
        }
    }

    fn has_waiting_requests(&self) -> bool {
        let Tally { failed, requests, .. } = self.outage.tally();
        self.outage.times().end >= self.outage.end + WIDTH
            && requests.is_some_and(|all| failed * 20 < all * 19)
    }

    pub fn loss(&self) -> String {
        let Tally { failed, requests, .. } = self.outage.tally();
        let Range { start, end } = self.outage.times();
        let until =
            if self.outage.has_ended { self.time(end as f64) } else { "the end".to_owned() };
        let breaks = if self.outage.resumed.is_some() { " with breaks" } else { "" };
        let share = match requests {
            Some(all) if all == failed => format!("all {}", thousands(failed)),
            Some(all) => format!("{} of {}", thousands(failed), thousands(all)),
            None => thousands(failed),
        };
        let noun = if failed == 1 && requests.is_none() { "request" } else { "requests" };
        // Otherwise their share would contradict the verdict, for which a waiting request is not served.
        let others =
            if self.has_waiting_requests() { " and others waited until its end" } else { "" };
        format!(
            "From {}{} to {until}, for {}{breaks}, {share} {noun} for {} failed{others}",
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

    /// Names the highest severity that its journeys contribute to while it lasts.
    pub fn severity(&self) -> String {
        let outage = self.outage.times();
        let known = &self.scenario.workload.journeys;
        let own = || known.iter().filter(|journey| self.outage.has_journey(&journey.name));
        let contributes = |period: &Period| match period.severity {
            Severity::Total => own().any(|journey| journey.mesh),
            Severity::Partial => {
                own().any(|journey| journey.critical)
                    || known.iter().all(|journey| !journey.critical)
            }
            _ => false,
        };
        let mut periods = self.run.periods.clone();
        periods.retain(|period| {
            period.start < outage.end && period.end > outage.start && contributes(period)
        });
        let Some(severity) = periods.iter().map(|period| period.severity).max() else {
            return String::new();
        };
        let mut times = Vec::new();
        for period in periods.iter().filter(|period| period.severity == severity) {
            let from = self.time(period.start as f64);
            let to = self.time(period.end as f64);
            times.push(match (period.start > outage.start, period.end < outage.end) {
                (true, true) => format!(" from {from} to {to}"),
                (true, false) => format!(" from {from}"),
                (false, true) => format!(" until {to}"),
                (false, false) => String::new(),
            });
        }
        shorten(&mut times, 3, |more| format!(" {more} more times"));
        format!(", {}{}", severity.noun(), times.join(" and"))
    }
}

/// Whether the story may name a cause. A change before a rare event can prevent that by chance.
pub(super) fn is_sure(cause: &Cause) -> bool {
    cause.is_established() && !cause.rare_event_differs
}
