//! Computes the severity of a run from the success ratios of its journeys.
//!
//! An outage needs a minute of failures, which is six buckets of ten seconds: without a break for
//! `total`, within two minutes for `partial`. `docs/outages/verdict.md` has the exact definition.

use serde::{Deserialize, Serialize};

use super::Edges;
use super::buckets::{Bucket, MINUTE, Table};
use super::periods::{self, Mark};
use crate::{Calendar, Journey, Scenario, describe_duration};

/// The severity of a run, from the lowest to the highest.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Every journey met its objective.
    #[default]
    Ok,
    /// A journey missed its objective.
    Degraded,
    /// For one of two minutes, a critical journey was below 50 %, or all journeys through the mesh
    /// below 5 %.
    Partial,
    /// All journeys through the mesh (without a bank: that need a quorum) were below 5 % for a
    /// minute without a break.
    Total,
    /// An acknowledged write or payment was lost or executed twice.
    DataLoss,
}

impl Severity {
    /// All severities, from the lowest to the highest.
    pub const ALL: [Severity; 5] =
        [Severity::Ok, Severity::Degraded, Severity::Partial, Severity::Total, Severity::DataLoss];

    /// Returns the severity as part of a sentence: `a partial outage`.
    #[doc(hidden)]
    pub fn noun(self) -> &'static str {
        match self {
            Severity::Ok => "a healthy run",
            Severity::Degraded => "degraded service",
            Severity::Partial => "a partial outage",
            Severity::Total => "a total outage",
            Severity::DataLoss => "data loss",
        }
    }

    /// Returns the name in output and options.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Ok => "ok",
            Severity::Degraded => "degraded",
            Severity::Partial => "partial",
            Severity::Total => "total",
            Severity::DataLoss => "data-loss",
        }
    }
}

/// The first time at which a run had a severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reached {
    /// The severity.
    pub severity: Severity,
    /// The start of the first bucket, in seconds from the scenario's zero. None for data loss,
    /// which the checkers find after the run.
    pub at: Option<i64>,
}

/// Returns the severity of an incomplete run: `ok`, `partial` or `total`.
pub fn reached(journeys: &[Journey], samples: &[super::Sample]) -> Severity {
    let severities = severity_by_bucket(&Table::of(journeys, samples), journeys);
    severities.into_iter().map(|(_, severity)| severity).max().unwrap_or_default()
}

/// Returns the first time of each severity above `ok`.
pub(super) fn first_reached(
    table: &Table,
    journeys: &[Journey],
    severities: &[BucketSeverity],
    lost: bool,
) -> Vec<Reached> {
    let missed = |n: &usize| {
        journeys.iter().zip(&table.journeys).any(|(journey, buckets)| {
            buckets[*n].ratio().is_some_and(|ratio| ratio < journey.objective)
        })
    };
    let degraded = (0..table.starts.len()).find(missed).map(|n| table.starts[n]);
    let since = |severity: Severity| {
        severities.iter().find(|(_, other)| *other >= severity).map(|(start, _)| *start)
    };
    let times = [
        (Severity::Degraded, degraded),
        (Severity::Partial, since(Severity::Partial)),
        (Severity::Total, since(Severity::Total)),
    ];
    let timed = times.into_iter().filter(|(_, at)| at.is_some());
    let mut reached: Vec<_> = timed.map(|(severity, at)| Reached { severity, at }).collect();
    if lost {
        reached.push(Reached { severity: Severity::DataLoss, at: None });
    }
    reached
}

/// The start of a bucket and its severity: `Ok`, `Partial` or `Total`.
pub(super) type BucketSeverity = (i64, Severity);

/// The periods of each kind of failure, with a mark for every bucket.
pub(super) struct Failures {
    /// All journeys through the mesh were below 5 % without a break.
    pub total: Vec<Mark>,
    /// The same with breaks.
    pub recurring: Vec<Mark>,
    /// A critical journey was below 50 %, with or without breaks.
    pub critical: Vec<Mark>,
}

impl Failures {
    pub fn of(table: &Table, journeys: &[Journey]) -> Self {
        let mark = |bad: &[Option<bool>], window| periods::mark(&table.starts, bad, window);
        let mut critical = vec![Mark::Outside; table.starts.len()];
        for (_, buckets) in journeys.iter().zip(&table.journeys).filter(|(one, _)| one.critical) {
            for (all, own) in critical.iter_mut().zip(below_half(&table.starts, buckets)) {
                *all = own.max(*all);
            }
        }
        let down = all_down(table, journeys);
        Failures { total: mark(&down, MINUTE), recurring: mark(&down, 2 * MINUTE), critical }
    }

    fn severity(&self, bucket: usize) -> Severity {
        match (self.total[bucket], self.recurring[bucket].max(self.critical[bucket])) {
            (Mark::Outside, Mark::Outside) => Severity::Ok,
            (Mark::Outside, _) => Severity::Partial,
            _ => Severity::Total,
        }
    }
}

/// Marks the periods in which a journey was below 50 % for one of two minutes.
pub(super) fn below_half(starts: &[i64], buckets: &[Bucket]) -> Vec<Mark> {
    let bad: Vec<_> = buckets.iter().map(|bucket| Some(bucket.ratio()? < 0.5)).collect();
    periods::mark(starts, &bad, 2 * MINUTE)
}

/// Names the critical journeys that have such a period.
fn name_critical(table: &Table, journeys: &[Journey]) -> String {
    let fails = |(journey, buckets): &(&Journey, &Vec<Bucket>)| {
        journey.critical && below_half(&table.starts, buckets).contains(&Mark::Down)
    };
    let failing = journeys.iter().zip(&table.journeys).filter(fails);
    let names: Vec<&str> = failing.map(|(journey, _)| journey.name.as_str()).collect();
    match names[..] {
        [only] => format!("the critical journey {only}"),
        _ => format!("a critical journey ({})", names.join(", ")),
    }
}

/// Returns the severity of every bucket. Only failures that add up to a minute count.
pub(super) fn severity_by_bucket(table: &Table, journeys: &[Journey]) -> Vec<BucketSeverity> {
    let failures = Failures::of(table, journeys);
    table.starts.iter().enumerate().map(|(n, start)| (*start, failures.severity(n))).collect()
}

/// As [`severity_by_bucket`], but `Ok` for the breaks within a period.
pub(super) fn failing_buckets(table: &Table, journeys: &[Journey]) -> Vec<BucketSeverity> {
    let failures = Failures::of(table, journeys);
    let severity = |n: usize| match failures.recurring[n].max(failures.critical[n]) {
        Mark::Down => failures.severity(n),
        Mark::Break | Mark::Outside => Severity::Ok,
    };
    table.starts.iter().enumerate().map(|(n, start)| (*start, severity(n))).collect()
}

/// Returns for each bucket whether every journey through the mesh was below 5 %; none without
/// requests.
fn all_down(table: &Table, journeys: &[Journey]) -> Vec<Option<bool>> {
    let mesh: Vec<_> =
        journeys.iter().zip(&table.journeys).filter(|(journey, _)| journey.mesh).collect();
    let down = |n: usize| {
        let ratios: Vec<f64> = mesh.iter().filter_map(|(_, buckets)| buckets[n].ratio()).collect();
        (!ratios.is_empty()).then(|| ratios.iter().all(|ratio| *ratio < 0.05))
    };
    (0..table.starts.len()).map(down).collect()
}

impl Scenario {
    /// Names the journeys that all fail in a total outage: `every journey through the mesh`.
    pub fn every_journey(&self) -> String {
        let is_plain = self.manifests.is_given || !self.has_etcd();
        match is_plain {
            true if self.workload.journeys.iter().all(|journey| journey.mesh) => {
                "every journey".to_owned()
            }
            true if self.manifests.is_given => "every journey to a service".to_owned(),
            _ => format!("every journey {}", self.world.shared_path()),
        }
    }
}

/// Returns the severity of a run and its reasons. `lost` names the kind of lost data, such as `write`.
pub(super) fn judge(
    table: &Table,
    journeys: &[Journey],
    edges: &Edges,
    lost: Option<&str>,
    every_journey: &str,
    calendar: &Calendar,
) -> (Severity, Vec<String>) {
    let mut reasons = Vec::new();
    let mut severity = Severity::Ok;
    if let Some(what) = lost {
        severity = Severity::DataLoss;
        reasons.push(format!("an acknowledged {what} was lost or executed twice"));
    }
    let failures = Failures::of(table, journeys);
    severity = (0..table.starts.len()).map(|n| failures.severity(n)).fold(severity, Severity::max);
    let Failures { total, recurring, critical } = failures;
    let mut give = |what: &str, marks: &[Mark]| {
        let when = periods::describe(&periods::spans(&table.starts, marks, edges), calendar);
        reasons.extend(when.map(|when| format!("{what} {when}")));
    };
    let all_down = format!("{every_journey} served < 5 %");
    give(&all_down, &total);
    // A lower severity is a reason only if it adds a bucket to those before it.
    let adds = |marks: &[Mark], known: &[&[Mark]]| {
        let is_new = |n: usize| known.iter().all(|known| known[n] == Mark::Outside);
        (0..marks.len()).any(|n| marks[n] != Mark::Outside && is_new(n))
    };
    if adds(&critical, &[&total]) {
        give(&format!("{} served < 50 %", name_critical(table, journeys)), &critical);
    }
    if adds(&recurring, &[&total, &critical]) {
        give(&all_down, &recurring);
    }
    let mut missed = Vec::new();
    for (journey, buckets) in journeys.iter().zip(&table.journeys) {
        let below = edges.missed_seconds(buckets, journey.objective).len();
        if below > 0 {
            severity = severity.max(Severity::Degraded);
            missed.push(format!("{} for {}", journey.name, describe_duration(below as f64)));
        }
    }
    if !missed.is_empty() {
        reasons.push(format!("below the objective, in all: {}", missed.join(", ")));
    }
    (severity, reasons)
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{history, journeys};
    use super::*;

    fn judgement(samples: &[super::super::Sample], lost: bool) -> (Severity, Vec<String>) {
        let journeys = journeys();
        let table = Table::of(&journeys, samples);
        let calendar = Calendar::new("2017-10-27T14:10:00+01:00").expect("a calendar");
        let lost = lost.then_some("write");
        judge(
            &table,
            &journeys,
            &Edges::default(),
            lost,
            "every journey through the mesh",
            &calendar,
        )
    }

    fn judged(samples: &[super::super::Sample], lost: bool) -> Severity {
        judgement(samples, lost).0
    }

    #[test]
    fn failures_with_breaks_are_an_outage_if_they_fill_one_of_two_minutes() {
        let flapping =
            |down: i64| history(0..300, |journey, at| journey != "pay" || at % 60 >= down);
        assert_eq!(judged(&flapping(20), false), Severity::Degraded);
        assert_eq!(judged(&flapping(30), false), Severity::Partial);
        let reasons = [
            "the critical journey pay served < 50 % with breaks, for 4 min 10 s in all, between 14:10:00 and \
             14:14:50",
            "below the objective, in all: pay for 4 min 10 s",
        ];
        assert_eq!(judgement(&flapping(50), false).1, reasons);
    }

    #[test]
    fn recurring_failure_of_all_journeys_is_partial_even_if_none_is_critical() {
        let uncritical = &journeys()[..1];
        assert_eq!(reached(uncritical, &history(0..300, |_, at| at % 60 >= 50)), Severity::Partial);
    }

    #[test]
    fn each_period_has_its_own_duration_and_times() {
        let samples = history(0..600, |journey, at| match journey {
            "pay" => !(0..120).contains(&at) && !(330..420).contains(&at),
            "feed" => !(30..120).contains(&at) && !(330..420).contains(&at),
            _ => true,
        });
        let later = "and for 1 min 30 s from 14:15:30 to 14:17:00";
        let total = "every journey through the mesh served < 5 % for 1 min 30 s from 14:10:30";
        let reasons = [
            format!("{total} to 14:12:00, {later}"),
            format!(
                "the critical journey pay served < 50 % for 2 min from 14:10:00 to 14:12:00, {later}"
            ),
        ];
        assert_eq!(judgement(&samples, false).1[..2], reasons);
    }

    #[test]
    fn run_without_failures_is_ok() {
        assert_eq!(judged(&history(0..300, |_, _| true), false), Severity::Ok);
        assert_eq!(judged(&[], false), Severity::Ok);
    }

    #[test]
    fn single_failure_is_degraded() {
        let samples = history(0..300, |journey, at| !(journey == "feed" && at == 100));
        assert_eq!(judged(&samples, false), Severity::Degraded);
    }

    #[test]
    fn critical_journey_below_half_for_a_minute_is_partial() {
        let down = |until: i64| {
            history(0..300, move |journey, at| journey != "pay" || !(100..until).contains(&at))
        };
        assert_eq!(judged(&down(150), false), Severity::Degraded);
        assert_eq!(judged(&down(160), false), Severity::Partial);
    }

    #[test]
    fn failure_of_an_uncritical_journey_is_degraded() {
        let samples = history(0..300, |journey, _| journey != "feed");
        assert_eq!(judged(&samples, false), Severity::Degraded);
    }

    #[test]
    fn failure_of_all_journeys_through_the_mesh_is_total() {
        let mesh_down = history(0..300, |journey, at| journey == "card" || at < 100);
        assert_eq!(judged(&mesh_down, false), Severity::Total);
        let one_up = history(0..300, |journey, at| journey == "feed" || at < 100);
        assert_eq!(judged(&one_up, false), Severity::Partial);
    }

    #[test]
    fn data_loss_is_the_highest_severity() {
        assert_eq!(judged(&history(0..300, |_, _| true), true), Severity::DataLoss);
        assert!(Severity::ALL.is_sorted());
    }

    #[test]
    fn bucket_without_requests_does_not_change_an_outage() {
        let quiet = |at: &i64| !(120..130).contains(at);
        let samples = history((0..300).filter(quiet), |journey, at| {
            journey != "pay" || !(100..170).contains(&at)
        });
        assert_eq!(judged(&samples, false), Severity::Partial);
        let samples = history((0..300).filter(quiet), |journey, at| {
            journey != "pay" || !(100..160).contains(&at)
        });
        assert_eq!(judged(&samples, false), Severity::Degraded);
    }

    #[test]
    fn first_time_of_each_severity_is_found() {
        let samples = history(0..600, |journey, at| match journey {
            "feed" => at < 300,
            "pay" => at != 40 && at < 150,
            _ => true,
        });
        let journeys = journeys();
        let table = Table::of(&journeys, &samples);
        let found = first_reached(&table, &journeys, &severity_by_bucket(&table, &journeys), true);
        let found: Vec<_> = found.into_iter().map(|one| (one.severity, one.at)).collect();
        let expected = [
            (Severity::Degraded, Some(40)),
            (Severity::Partial, Some(150)),
            (Severity::Total, Some(300)),
            (Severity::DataLoss, None),
        ];
        assert_eq!(found, expected);
        assert_eq!(reached(&journeys, &samples), Severity::Total);
    }

    #[test]
    fn gap_between_acts_ends_an_outage() {
        let samples = history((0..30).chain(5000..5030), |journey, _| journey != "pay");
        assert_eq!(judged(&samples, false), Severity::Degraded);
    }
}
