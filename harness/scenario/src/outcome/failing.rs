//! The times at which requests failed, as the reasons of the verdict count them.
//!
//! Phases are coarser: they last a minute or more, and they span the time between acts.

use super::buckets::{Bucket, MINUTE, WIDTH};
use super::phases::Phase;
use super::severity::{self, Severity};
use super::{ActSpan, Outcome};
use crate::Scenario;

impl Outcome {
    /// Returns the periods of partial and total outage, without breaks and without the time between acts.
    pub fn outage_periods(&self, scenario: &Scenario) -> Vec<Phase> {
        let journeys = &scenario.workload.journeys;
        let table = self.table();
        let mut periods: Vec<Phase> = Vec::new();
        let mut follows: Option<Severity> = None;
        for (start, severity) in severity::failing_buckets(&table, journeys) {
            let is_near = |last: &Phase| start - last.end < MINUTE as i64 * WIDTH;
            match periods.last_mut() {
                _ if severity == Severity::Ok => {}
                Some(last) if follows == Some(severity) && is_near(last) => {
                    last.end = start + WIDTH
                }
                _ => {
                    let name = severity.name().to_owned();
                    periods.push(Phase { name, start, end: start + WIDTH });
                }
            }
            follows = Some(severity);
        }
        periods
    }

    /// Returns the pairs of acts between which more than a minute is not simulated.
    pub fn gaps(&self) -> impl Iterator<Item = (&ActSpan, &ActSpan)> {
        let pairs = self.acts.iter().zip(self.acts.iter().skip(1));
        pairs.filter(|(act, next)| next.start - act.end > (MINUTE as i64 * WIDTH) as f64)
    }

    /// Describes the gaps between acts before and after which a critical journey was below 50 %.
    pub fn failing_gaps(&self, scenario: &Scenario) -> Vec<String> {
        let fails_around = |(_, next): &(&ActSpan, &ActSpan)| {
            let critical = scenario.workload.journeys.iter().zip(&self.journeys);
            critical.filter(|(known, _)| known.critical).any(|(_, journey)| {
                let is_before = |bucket: &Bucket| ((bucket.start + WIDTH) as f64) <= next.start;
                let (before, after) =
                    journey.buckets.split_at(journey.buckets.partition_point(is_before));
                let mut ends = [before.last(), after.first()].into_iter();
                ends.all(|end| end.and_then(Bucket::ratio).is_some_and(|ratio| ratio < 0.5))
            })
        };
        let describe = |(act, next): (&ActSpan, &ActSpan)| {
            format!(
                "requests failed both at the end of the act {} and at the beginning of {}; the {} \
                 between them are not simulated and do not count",
                act.name,
                next.name,
                crate::describe_duration(next.start - act.end)
            )
        };
        self.gaps().filter(fails_around).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::buckets::missed_buckets;
    use super::super::{RunRecord, Sample, fixtures};
    use super::*;

    /// The outcome of acts that begin an hour apart. Each character is a bucket: `x` fails, `.` succeeds.
    fn outcome(acts: &[&str]) -> (Outcome, Vec<(i64, i64)>) {
        let (request, mut record) = (fixtures::request(), RunRecord::default());
        for (n, buckets) in acts.iter().enumerate() {
            let start = 3600.0 * n as f64;
            let end = start + 10.0 * buckets.len() as f64;
            record.acts.push(ActSpan { name: format!("act-{n}"), start, end });
            for (k, bucket) in buckets.chars().enumerate() {
                let (at, ok) = (start + 10.0 * k as f64, bucket == '.');
                let names = request.scenario.workload.journeys.iter().map(|one| one.name.as_str());
                record.samples.extend(names.map(|name| Sample { journey: name.into(), at, ok }));
            }
        }
        let outcome = Outcome::of(&request, record);
        let periods = outcome.outage_periods(&request.scenario);
        (outcome, periods.iter().map(|period| (period.start, period.end)).collect())
    }

    #[test]
    fn periods_leave_out_breaks_and_the_time_between_acts() {
        assert_eq!(outcome(&[".xxxxxx....xxxxxx."]).1, [(10, 70), (110, 170)]);
        assert_eq!(outcome(&[".xxxxxx", "xxxxxx."]).1, [(10, 70), (3600, 3660)]);
    }

    #[test]
    fn outage_does_not_last_until_the_next_act_begins() {
        let (outcome, _) = outcome(&[".xxxxxx", "......"]);
        assert_eq!(outcome.outage().map(|outage| outage.seconds()), Some(60.0));
    }

    #[test]
    fn failures_on_both_sides_of_a_gap_are_a_reason() {
        let names_gap = |acts| outcome(acts).0.reasons.iter().any(|one| one.contains("both at"));
        assert!(names_gap(&["..xxx", "xxx.."]) && !names_gap(&["..xxx", ".xx.."]));
    }

    #[test]
    fn time_without_requests_counts_only_between_failures() {
        let bucket = |(start, ok)| Bucket { start, requests: 1, ok };
        let buckets = [(0, 0), (30, 0), (50, 1), (70, 0), (3600, 0)].map(bucket);
        assert_eq!(missed_buckets(&buckets, 0.99), [0, 10, 20, 30, 70, 3600]);
    }
}
