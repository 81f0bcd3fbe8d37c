//! The course of a run's outages. Every view takes its times and durations from here.
//!
//! The stored phases and outages have bucket boundaries, on which analyses compare runs. These
//! periods have the exact [`Edges`](super::Edges) instead.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Outcome;
use super::buckets::{MINUTE, Table, WIDTH};
use super::periods::{Span, spans};
use super::severity::{Failures, Severity};
use crate::Scenario;

/// A part of an outage with one severity. Times are seconds from the scenario's zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// `Total`, `Partial`, or `Degraded` while only journeys fail that are not critical.
    pub severity: Severity,
    /// The start.
    pub start: i64,
    /// The end.
    pub end: i64,
    /// Whether a later request shows that it ended.
    pub has_ended: bool,
    /// The seconds in which the condition of `Partial` did not hold.
    pub breaks: i64,
    /// The failures that follow its outage, if it is the last period of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aftermath: Option<Aftermath>,
}

/// The time after an outage in which a journey still misses its objective, with breaks of less than a minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aftermath {
    /// The end.
    pub end: i64,
    /// Whether a later request shows that it ended.
    pub has_ended: bool,
}

impl Period {
    /// Returns from when all objectives are met for a minute, or until the run ends.
    pub fn recovered_at(&self) -> Option<i64> {
        let Aftermath { end, has_ended } =
            self.aftermath.unwrap_or(Aftermath { end: self.end, has_ended: self.has_ended });
        has_ended.then_some(end)
    }

    /// Returns the duration in seconds.
    pub fn seconds(&self) -> f64 {
        (self.end - self.start) as f64
    }

    /// Returns whether it is a partial or total outage.
    pub fn is_severe(&self) -> bool {
        self.severity >= Severity::Partial
    }

    /// Joins each run of periods without a gap into one, with the highest of their severities.
    pub fn join(periods: impl IntoIterator<Item = Period>) -> Vec<Period> {
        let mut joined: Vec<Period> = Vec::new();
        for period in periods {
            match joined.last_mut() {
                Some(last) if last.end == period.start => last.append(period),
                _ => joined.push(period),
            }
        }
        joined
    }

    fn append(&mut self, next: Period) {
        let severity = self.severity.max(next.severity);
        *self = Period { severity, start: self.start, breaks: self.breaks + next.breaks, ..next };
    }
}

/// A time in which one condition of a severity held.
struct Layer {
    severity: Severity,
    span: Span,
}

impl Outcome {
    /// Returns the periods in which any outage lasted, in order and without overlaps.
    #[doc(hidden)]
    pub fn periods(&self, scenario: &Scenario) -> Vec<Period> {
        let layers = self.layers(scenario);
        let cuts = layers.iter().flat_map(|layer| [layer.span.times.start, layer.span.times.end]);
        let mut periods: Vec<Period> = Vec::new();
        for pair in Vec::from_iter(BTreeSet::from_iter(cuts)).windows(2) {
            let Some(period) = overlay(&layers, pair[0], pair[1]) else { continue };
            match periods.last_mut() {
                Some(last) if last.end == period.start && last.severity == period.severity => {
                    last.append(period);
                }
                _ => periods.push(period),
            }
        }
        let missed = self.missed_seconds(scenario);
        let last_bucket = self.table().starts.last().copied();
        for outage in periods.chunk_by_mut(|one, next| one.end == next.start) {
            let last = outage.last_mut().expect("a chunk is not empty");
            let mut end = last.end;
            while let Some(second) = missed.range(end..end + MINUTE as i64 * WIDTH).next_back() {
                end = second + 1;
            }
            let has_ended = last_bucket.is_some_and(|start| end < start + WIDTH);
            last.aftermath =
                (last.has_ended && end > last.end).then_some(Aftermath { end, has_ended });
        }
        periods
    }

    /// Returns the seconds in which any journey misses its objective.
    fn missed_seconds(&self, scenario: &Scenario) -> BTreeSet<i64> {
        let journeys = scenario.workload.journeys.iter().zip(&self.journeys);
        journeys
            .flat_map(|(journey, result)| {
                self.edges.missed_seconds(&result.buckets, journey.objective)
            })
            .collect()
    }

    pub(super) fn table(&self) -> Table {
        Table::of_buckets(self.journeys.iter().map(|journey| &journey.buckets[..]))
    }

    fn layers(&self, scenario: &Scenario) -> Vec<Layer> {
        let table = self.table();
        let Failures { total, recurring, critical } =
            Failures::of(&table, &scenario.workload.journeys);
        let mut layers = Vec::new();
        for (severity, marks) in [
            (Severity::Total, total),
            (Severity::Partial, recurring),
            (Severity::Partial, critical),
        ] {
            let own = spans(&table.starts, &marks, &self.edges);
            layers.extend(own.into_iter().map(|span| Layer { severity, span }));
        }
        for outage in self.outages() {
            let span =
                Span { times: outage.times(), breaks: Vec::new(), has_ended: outage.has_ended };
            layers.push(Layer { severity: Severity::Degraded, span });
        }
        layers
    }
}

/// Returns the period from `start` to `end`, within which no layer begins or ends.
fn overlay(layers: &[Layer], start: i64, end: i64) -> Option<Period> {
    let active = Vec::from_iter(layers.iter().filter(|layer| layer.span.times.contains(&start)));
    let severity = active.iter().map(|layer| layer.severity).max()?;
    let severe = Vec::from_iter(active.iter().filter(|layer| layer.severity >= Severity::Partial));
    let breaks = severe.first().into_iter().flat_map(|layer| &layer.span.breaks).filter(|at| {
        (start..end).contains(*at) && severe.iter().all(|layer| layer.span.breaks.contains(*at))
    });
    Some(Period {
        severity,
        start,
        end,
        has_ended: active.iter().all(|layer| layer.span.has_ended || layer.span.times.end > end),
        breaks: breaks.count() as i64 * WIDTH,
        aftermath: None,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::buckets::Bucket;
    use super::super::{Edge, Edges, RunRecord, fixtures};
    use super::*;

    /// Describes the periods of five minutes, and returns the first reason.
    fn course(edges: Edges, fails: impl Fn(&str, i64) -> bool) -> [String; 2] {
        let mut request = fixtures::request();
        Arc::make_mut(&mut request.scenario).workload.journeys = fixtures::journeys();
        let samples = fixtures::history(0..300, |journey, at| !fails(journey, at));
        let mut outcome = Outcome::of(&request, RunRecord { samples, ..RunRecord::default() });
        outcome.set_edges(&request.scenario, edges);
        let mut texts = Vec::new();
        for Period { severity, start, end, has_ended, breaks, aftermath } in
            outcome.periods(&request.scenario)
        {
            let open = if has_ended { "" } else { " open" };
            texts.push(format!("{} {start}..{end} -{breaks}{open}", severity.name()));
            texts.extend(aftermath.map(|it| format!("then until {} {}", it.end, it.has_ended)));
        }
        [texts.join(", "), outcome.reasons[0].clone()]
    }

    fn ends(boundary: i64, at: i64) -> Edges {
        Edges { ends: vec![Edge { boundary, at }], ..Edges::default() }
    }

    #[test]
    fn periods_and_reasons_have_the_exact_end() {
        let [periods, reason] = course(ends(170, 181), |journey, at| match journey {
            "pay" => (60..170).contains(&at),
            _ => (90..170).contains(&at),
        });
        assert_eq!(periods, "partial 60..90 -0, total 90..181 -0");
        assert!(reason.ends_with("for 1 min 31 s from 14:11:30 to 14:13:01"), "{reason}");
    }

    #[test]
    fn objective_is_missed_until_the_exact_end() {
        let buckets = [(50, 10), (60, 3), (70, 0), (80, 10)];
        let buckets = buckets.map(|(start, ok)| Bucket { start, requests: 10, ok });
        let edges = Edges { starts: vec![Edge { boundary: 60, at: 63 }], ..ends(80, 107) };
        assert_eq!(edges.missed_seconds(&buckets, 0.99), BTreeSet::from_iter(63..107));
        let buckets = [(70, 0), (80, 8)].map(|(start, ok)| Bucket { start, requests: 10, ok });
        assert_eq!(ends(80, 82).missed_seconds(&buckets, 0.99), BTreeSet::from_iter(70..82));
    }

    #[test]
    fn outage_that_lasts_until_the_next_one_begins_is_one_period() {
        let [periods, reason] = course(ends(70, 85), |_, at| at < 70 || (80..150).contains(&at));
        assert_eq!(periods, "total 0..150 -0");
        assert!(reason.ends_with("for 2 min 30 s from 14:10:00 to 14:12:30"), "{reason}");
    }

    #[test]
    fn recovery_needs_a_minute_without_a_missed_objective() {
        let after = |seconds: &[i64]| {
            let fails = |_: &str, at| at < 70 || seconds.contains(&at);
            course(Edges::default(), fails)[0].replace("total 0..70 -0", "")
        };
        assert_eq!(after(&[135]), "");
        assert_eq!(after(&[125, 185]), ", then until 190 true");
        assert_eq!(after(&[95, 145, 195, 245, 295]), ", then until 300 false");
    }

    #[test]
    fn breaks_and_uncritical_journeys_are_told_apart() {
        let [periods, _] = course(Edges::default(), |journey, at| match journey {
            "pay" => at < 100 && !(30..50).contains(&at),
            "feed" => at >= 100,
            _ => false,
        });
        assert_eq!(periods, "partial 0..100 -20, degraded 100..300 -0 open");
    }
}
