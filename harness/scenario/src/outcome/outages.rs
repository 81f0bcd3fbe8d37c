//! Divides the failures of a run into outages: periods, each with the journeys that fail in it.
//!
//! The severity is that of the worst minute, so it says nothing about a longer failure of one journey.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::buckets::{Bucket, MINUTE, WIDTH};
use super::failure::{Failure, FailureCount, FailurePlace, FailureReason, failure_totals};
use super::periods::Mark;
use super::severity::below_half;
use super::{Account, JourneyOutcome, Outage, Outcome, StepOutcome};
use crate::{Calendar, Scenario};

/// The seconds within which two journeys begin or cease to fail together.
const NEAR: i64 = 30;
/// So few failed requests can put a journey below 50 % for a minute by chance.
const FEW: u64 = 20;

/// The time in which one journey fails, in seconds from the scenario's zero.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingJourney {
    /// The journey.
    pub name: String,
    /// The start of its first failing bucket.
    pub start: i64,
    /// The end of the last one.
    pub end: i64,
}

/// An outage: journeys that begin and cease to fail together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OutagePeriod {
    /// The start, in seconds from the scenario's zero.
    pub start: i64,
    /// The end.
    pub end: i64,
    /// Whether a later request shows that it ended.
    pub has_ended: bool,
    /// The journeys, in the order in which they began to fail.
    pub journeys: Vec<FailingJourney>,
    /// Their requests while they failed.
    pub requests: u64,
    /// Those that failed.
    pub failed: u64,
    /// Their failed share, integrated over time.
    pub lost_seconds: f64,
    /// The most frequent failure in the first minute of each journey, if the run recorded any.
    pub failure: Option<Failure>,
    /// The median time until such a request ended, in seconds.
    pub latency: f64,
    /// The most frequent failure in its first ten seconds. Earlier releases did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_failure: Option<FailureCount>,
    /// The most frequent one in all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub main_failure: Option<FailureCount>,
    /// The start of the failures that last until its end, if a bucket without any comes before them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed: Option<i64>,
    /// Its times to the second, if they differ from the bucket boundaries `start` and `end`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exact: Option<Range<i64>>,
    /// Its counts for those times, if they differ from the ones above.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recount: Option<Tally>,
    /// The states behind its failed requests, if the run recorded them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<Account>,
}

/// The requests of an outage's journeys in the period that the views show.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tally {
    /// The failed ones.
    pub failed: u64,
    /// All that began in it. Buckets cannot tell this if the period begins or ends inside one.
    pub requests: Option<u64>,
    /// The most frequent failure.
    pub main_failure: Option<FailureCount>,
}

impl Outage {
    /// Returns the time from the beginning of the first outage to the end of the last. `severe` is that of
    /// [`Outcome::outage`], which leaves out the journeys that are not critical.
    pub fn spanning(severe: Option<Outage>, all: &[OutagePeriod]) -> Option<Outage> {
        let each = all.iter().map(|one| Outage {
            began: one.start,
            ended: one.has_ended.then_some(one.end),
            watched_until: one.end,
        });
        each.chain(severe).reduce(|one, other| Outage {
            began: one.began.min(other.began),
            ended: one.ended.zip(other.ended).map(|(one, other)| one.max(other)),
            watched_until: one.watched_until.max(other.watched_until),
        })
    }
}

impl OutagePeriod {
    /// Returns the times that every view shows.
    pub fn times(&self) -> Range<i64> {
        self.exact.clone().unwrap_or(self.start..self.end)
    }

    /// Returns the range of the starts of the buckets that overlap [`Self::times`].
    pub fn bucket_starts(&self) -> Range<i64> {
        let Range { start, end } = self.times();
        start - start.rem_euclid(WIDTH)..end
    }

    /// Returns the counts that every view shows.
    pub fn tally(&self) -> Tally {
        self.recount.clone().unwrap_or_else(|| Tally {
            failed: self.failed,
            requests: Some(self.requests),
            main_failure: self.main_failure.clone(),
        })
    }

    /// Returns the start of the journey that was the last to fail.
    pub fn last_start(&self) -> i64 {
        self.journeys.iter().map(|journey| journey.start).max().unwrap_or(self.start)
    }

    /// Returns the time from which a step comes too late to have caused it. A request counts when it
    /// begins, so a step can still make it fail until its user gives up.
    pub fn decided_at(&self, scenario: &Scenario) -> f64 {
        // If most of it follows a break, a step in that break can be its cause.
        let main = self.resumed.filter(|at| self.end - at > at - self.start);
        (self.last_start().max(main.unwrap_or(i64::MIN)) + WIDTH) as f64
            + scenario.workload.patience.as_secs_f64()
    }

    /// Returns whether a journey fails in it.
    pub fn has_journey(&self, name: &str) -> bool {
        self.journeys.iter().any(|journey| journey.name == name)
    }

    /// Names the journeys: `pay and browse`.
    pub fn describe_journeys(&self) -> String {
        let names: Vec<&str> = self.journeys.iter().map(|journey| journey.name.as_str()).collect();
        match &names[..] {
            [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
            _ => names.concat(),
        }
    }

    /// Names the journeys and the times: `pay from 12:00:10 to the end`.
    pub fn describe(&self, calendar: &Calendar) -> String {
        let Range { start, end } = self.times();
        let end = if self.has_ended { calendar.time(end as f64) } else { "the end".to_owned() };
        let start = calendar.time_and_day(start as f64);
        format!("{} from {start} to {end}", self.describe_journeys())
    }

    /// Whether it is only a few failures during a longer outage. With one request per bucket, a
    /// journey of which a third fails has such periods by chance.
    fn is_noise_in(&self, other: &OutagePeriod) -> bool {
        // A sign test: failures must outnumber successes by two standard deviations.
        let excess = 2.0 * self.failed as f64 - self.requests as f64;
        let mostly_fails = excess > 2.0 * (self.requests as f64).sqrt();
        let is_inside = other.start <= self.start && self.end <= other.end;
        is_inside && self.failed <= FEW && other.failed > FEW && !mostly_fails
    }

    /// Whether a journey that begins to fail at the same time or later belongs to this outage.
    fn includes(&self, next: &OutagePeriod, steps: &[StepOutcome]) -> bool {
        let (gap, length) = (next.start - self.last_start(), next.end - next.start);
        let between = (self.last_start() + WIDTH) as f64..(next.start + WIDTH) as f64;
        let is_between =
            |step: &StepOutcome| step.result.may_matter() && between.contains(&step.decided_at());
        let is_own = |failure: &&Failure| {
            failure.place == FailurePlace::Service && failure.reason != FailureReason::NoName
        };
        let services = self.failure.iter().chain(&next.failure).filter(is_own);
        gap <= NEAR.max(length / 4)
            && (next.end - self.end).abs() <= NEAR.max(length / 10)
            && (gap <= WIDTH || !steps.iter().any(is_between))
            && !matches!(services.collect::<Vec<_>>()[..], [one, other] if one.service != other.service)
    }
}

impl Outcome {
    /// Returns the outages, the largest loss first. A journey fails while it is below 50 % for one of
    /// two minutes, as a critical one in a partial outage.
    pub fn outages(&self) -> Vec<OutagePeriod> {
        let table = self.table();
        let mut failing: Vec<FailingJourney> = Vec::new();
        for (journey, buckets) in self.journeys.iter().zip(&table.journeys) {
            let marks = below_half(&table.starts, buckets);
            let inside = table.starts.iter().zip(marks).filter(|(_, mark)| *mark != Mark::Outside);
            let starts: Vec<i64> = inside.map(|(start, _)| *start).collect();
            for period in starts.chunk_by(|one, next| next - one <= MINUTE as i64 * WIDTH) {
                let (start, end) = (period[0], period[period.len() - 1] + WIDTH);
                failing.push(FailingJourney { name: journey.name.clone(), start, end });
            }
        }
        failing.sort_by_key(|journey| journey.start);
        let mut outages: Vec<OutagePeriod> = Vec::new();
        for alone in failing.into_iter().map(|journey| self.outage_of(vec![journey])) {
            match outages.iter_mut().find(|known| known.includes(&alone, &self.steps)) {
                Some(known) => {
                    *known = self.outage_of([&known.journeys[..], &alone.journeys].concat())
                }
                None => outages.push(alone),
            }
        }
        let all = outages.clone();
        outages.retain(|outage| !all.iter().any(|other| outage.is_noise_in(other)));
        outages.sort_by(|one, other| other.lost_seconds.total_cmp(&one.lost_seconds));
        outages
    }

    /// Returns all missed objectives as one period, for a run whose failures are too few for an outage.
    pub fn degradation(&self, scenario: &Scenario) -> Option<OutagePeriod> {
        let missed = self.missed_objectives(scenario)?;
        let (start, end) = (missed.from as i64, missed.to as i64);
        let journeys =
            missed.journeys.into_iter().map(|(name, _)| FailingJourney { name, start, end });
        Some(self.outage_of(journeys.collect()))
    }

    /// Returns the outages, the largest loss first, or else the degradation.
    #[doc(hidden)]
    pub fn outages_or_degradation(&self, scenario: &Scenario) -> Vec<OutagePeriod> {
        let outages = self.outages();
        if outages.is_empty() { Vec::from_iter(self.degradation(scenario)) } else { outages }
    }

    /// Returns the most frequent failure of journeys while they fail, before `until`.
    fn most_frequent(&self, journeys: &[FailingJourney], until: i64) -> Option<FailureCount> {
        let mut all: BTreeMap<&Failure, (u64, f64)> = BTreeMap::new();
        for one in journeys {
            let own = self.failures.iter().filter(|series| series.journey == one.name);
            for total in failure_totals(own, &(one.start..one.end.min(until))) {
                all.entry(total.failure).or_insert((0, total.latency)).0 += total.requests;
            }
        }
        let (failure, (requests, latency)) = all.into_iter().max_by_key(|(_, sum)| sum.0)?;
        Some(FailureCount { failure: failure.clone(), requests, latency })
    }

    fn outage_of(&self, journeys: Vec<FailingJourney>) -> OutagePeriod {
        let buckets = |failing: &FailingJourney| {
            let is_own = |journey: &&JourneyOutcome| journey.name == failing.name;
            self.journeys.iter().find(is_own).map_or(&[][..], |journey| &journey.buckets)
        };
        let during = journeys.iter().flat_map(|one| {
            buckets(one).iter().filter(|bucket| (one.start..one.end).contains(&bucket.start))
        });
        let is_over =
            |one: &FailingJourney| buckets(one).last().is_some_and(|it| it.start >= one.end);
        let first_minutes = journeys.iter().flat_map(|one| {
            let own = self.failures.iter().filter(|series| series.journey == one.name);
            failure_totals(own, &(one.start..one.start + MINUTE as i64 * WIDTH))
        });
        let main = first_minutes.min_by_key(|total| std::cmp::Reverse(total.requests));
        let sum = Bucket::sum(during.clone());
        let start = journeys.iter().map(|one| one.start).min().unwrap_or_default();
        let end = journeys.iter().map(|one| one.end).max().unwrap_or_default();
        let mut failed: BTreeMap<i64, u64> = BTreeMap::new();
        during.clone().for_each(|one| *failed.entry(one.start).or_default() += one.failed());
        let is_own = |it: &&Account| {
            it.start == start && journeys.first().is_some_and(|first| first.name == it.journey)
        };
        let outage = OutagePeriod {
            start,
            recount: None,
            account: self.accounts.iter().find(is_own).cloned(),
            first_failure: self.most_frequent(&journeys, start + WIDTH),
            main_failure: self.most_frequent(&journeys, i64::MAX),
            resumed: failed.iter().rfind(|(_, count)| **count == 0).map(|(at, _)| at + WIDTH),
            end,
            exact: Some(self.edges.refine(start..end)).filter(|exact| *exact != (start..end)),
            has_ended: journeys.iter().all(is_over),
            requests: sum.requests,
            failed: sum.failed(),
            lost_seconds: during.map(|one| (1.0 - one.ratio().unwrap_or(1.0)) * WIDTH as f64).sum(),
            latency: main.as_ref().map_or(0.0, |total| total.latency),
            failure: main.map(|total| total.failure.clone()),
            journeys,
        };
        let recount = Some(self.tally(&outage)).filter(|tally| *tally != outage.tally());
        OutagePeriod { recount, ..outage }
    }

    /// Counts each journey of an outage for the whole of it, also while it is above 50 %.
    fn tally(&self, outage: &OutagePeriod) -> Tally {
        let Range { start, end } = outage.bucket_starts();
        let widen = |own: &FailingJourney| FailingJourney { name: own.name.clone(), start, end };
        let whole = Vec::from_iter(outage.journeys.iter().map(widen));
        let own = self.journeys.iter().filter(|journey| outage.has_journey(&journey.name));
        let buckets = own.flat_map(|journey| &journey.buckets);
        let sum = Bucket::sum(buckets.filter(|bucket| (start..end).contains(&bucket.start)));
        Tally {
            failed: sum.failed(),
            requests: (outage.times().start == start && end % WIDTH == 0).then_some(sum.requests),
            main_failure: self.most_frequent(&whole, end),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::{Edge, Edges, RunRecord, StepResult, fixtures};
    use super::*;

    /// Returns the outages of ten minutes with a step at each of `steps`.
    fn outages(steps: &[f64], fails: impl Fn(&str, i64) -> bool) -> Vec<String> {
        let mut request = fixtures::request();
        Arc::make_mut(&mut request.scenario).workload.journeys = fixtures::journeys();
        let step =
            |due: &f64| StepOutcome { due: *due, result: StepResult::Effect, ..Default::default() };
        let record = RunRecord {
            samples: fixtures::history(0..600, |journey, at| !fails(journey, at)),
            steps: steps.iter().map(step).collect(),
            ..RunRecord::default()
        };
        let outages = Outcome::of(&request, record).outages();
        outages.iter().map(|outage| outage.describe(&request.scenario.calendar)).collect()
    }

    #[test]
    fn long_failure_of_one_journey_precedes_a_short_one_of_all() {
        let found =
            outages(&[], |journey, at| (120..190).contains(&at) || (journey == "pay" && at >= 10));
        assert_eq!(
            found,
            ["pay from 14:10:10 to the end", "feed and card from 14:12:00 to 14:13:10"]
        );
    }

    #[test]
    fn step_between_two_beginnings_divides_the_outage() {
        let fails =
            |journey: &str, at| (journey == "pay" && at >= 10) || (journey == "feed" && at >= 60);
        assert_eq!(outages(&[10.0], fails), ["pay and feed from 14:10:10 to the end"]);
        assert_eq!(outages(&[10.0, 60.0], fails).len(), 2);
    }

    #[test]
    fn span_lasts_while_a_journey_fails_that_is_not_critical() {
        let mut request = fixtures::request();
        Arc::make_mut(&mut request.scenario).workload.journeys = fixtures::journeys();
        let fails =
            |journey: &str, at| (journey == "pay" && at < 90) || (journey == "feed" && at >= 200);
        let samples = fixtures::history(0..300, |journey, at| !fails(journey, at));
        let outcome = Outcome::of(&request, RunRecord { samples, ..RunRecord::default() });
        let span = Outage::spanning(outcome.outage(), &outcome.outages()).expect("outages");
        assert_eq!((span.began, span.ended, span.seconds()), (0, None, 300.0));
    }

    #[test]
    fn tally_has_every_failure_of_the_period_and_a_total_only_for_whole_buckets() {
        let mut request = fixtures::request();
        Arc::make_mut(&mut request.scenario).workload.journeys = fixtures::journeys();
        let samples = fixtures::history(0..300, |journey, at| match journey {
            "pay" => !(60..172).contains(&at),
            "feed" => !(68..170).contains(&at),
            _ => true,
        });
        let mut outcome = Outcome::of(&request, RunRecord { samples, ..RunRecord::default() });
        for (at, requests) in [(180, Some(240)), (172, None)] {
            let ends = vec![Edge { boundary: 170, at }];
            outcome.set_edges(&request.scenario, Edges { ends, ..Edges::default() });
            let outage = &outcome.outages()[0];
            assert_eq!([outage.failed, outage.requests], [210, 210]);
            assert_eq!(outage.tally(), Tally { failed: 214, requests, main_failure: None });
        }
    }

    #[test]
    fn few_failures_are_an_outage_unless_they_may_be_chance_within_another() {
        // `feed` has a request every `gap` seconds. From 200 s on, `x` is a failing bucket.
        let count = |gap: i64, buckets: &str, pay: Range<i64>| {
            let mut request = fixtures::request();
            Arc::make_mut(&mut request.scenario).workload.journeys = fixtures::journeys();
            let fails =
                |at: i64| at >= 200 && buckets.chars().nth(at as usize / 10 - 20) == Some('x');
            let mut samples = fixtures::history(0..600, |journey, at| match journey {
                "pay" => !pay.contains(&at),
                "feed" => !fails(at),
                _ => true,
            });
            samples.retain(|sample| &*sample.journey != "feed" || sample.at as i64 % gap == 0);
            Outcome::of(&request, RunRecord { samples, ..RunRecord::default() }).outages().len()
        };
        assert_eq!(count(10, "xx.x.x..x.x", 10..590), 1);
        assert_eq!(count(5, "x.xx..x.x.xx", 10..590), 1);
        assert_eq!(count(10, "xxxxxxx", 10..590), 2, "every request fails");
        assert_eq!(count(1, "xx.x.x..x.x", 10..590), 2, "many requests fail");
        assert_eq!(count(10, "xx.x.x..x.x", 10..250), 2, "it outlasts the other");
    }

    #[test]
    fn journey_that_recovers_for_minutes_has_two_outages() {
        let found = outages(&[], |journey, at| journey == "pay" && at % 300 < 70);
        assert_eq!(found, ["pay from 14:10:00 to 14:11:10", "pay from 14:15:00 to 14:16:10"]);
    }
}
