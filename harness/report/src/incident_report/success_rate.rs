//! The success ratio per 10 s, of all journeys together and of each critical journey.

use std::fmt::Write as _;

use serde::Serialize;

use super::Report;
use super::axis::{Axis, round};
use crate::success_series;
use harness_scenario::outcome::JourneyOutcome;
use harness_scenario::outcome::buckets::{Bucket, WIDTH};

/// A line breaks after more seconds than this without a request.
const SILENCE_MAX: i64 = 60;

/// The success ratio over time.
#[derive(Serialize)]
pub struct Line {
    pub name: String,
    pub y: f64,
    /// The line as an SVG path, with one step per bucket.
    pub path: String,
    /// The height of a ratio of 1.
    pub top: f64,
    /// The height of a ratio of 0.
    pub base: f64,
    /// The height of the objective.
    pub objective: Option<f64>,
    pub text: String,
}

/// Returns the lines. The first begins at `top`, and each has the height `row`.
pub fn lines(report: &Report, axis: &Axis, top: f64, row: f64) -> Vec<Line> {
    let Report { scenario, outcome, .. } = report;
    let planned = &scenario.workload.journeys;
    let all: Vec<&JourneyOutcome> = outcome.journeys.iter().collect();
    let mut drawn = vec![("all requests", None, all)];
    for journey in &outcome.journeys {
        let known = planned.iter().find(|known| known.name == journey.name);
        if let Some(known) = known.filter(|known| known.critical) {
            drawn.push((journey.name.as_str(), Some(known.objective), vec![journey]));
        }
    }
    let from = axis.pieces.first().map_or(0.0, |main| main.from);
    let counted = drawn.into_iter().map(|(name, objective, journeys)| {
        let all = journeys.iter().flat_map(|journey| &journey.buckets);
        (name, objective, success_series::sum(all.filter(|it| it.start as f64 >= from)))
    });
    let used = counted.filter(|(_, _, buckets)| !buckets.is_empty());
    let line = |(n, (name, objective, buckets)): (usize, (&str, Option<f64>, Vec<Bucket>))| {
        let y = top + row * n as f64;
        let (top, base) = (y + 6.0, y + row - 8.0);
        let path = strokes(axis, &buckets, top, base).into_iter().map(|it| it.1).collect();
        let objective = objective.map(|share| round(base - share * (base - top)));
        let text = format!("success ratio, {}", minimum(&buckets));
        Line { name: name.to_owned(), y, path, top, base, objective, text }
    };
    used.enumerate().map(line).collect()
}

/// Describes the worst bucket.
pub fn minimum(buckets: &[Bucket]) -> String {
    format!("minimum {:.1} %", buckets.iter().filter_map(Bucket::ratio).fold(1.0, f64::min) * 100.0)
}

/// Returns the left end and the SVG path of each unbroken part of a line.
pub fn strokes(axis: &Axis, buckets: &[Bucket], top: f64, base: f64) -> Vec<(f64, String)> {
    let x = |at: i64| round(axis.x(at as f64));
    let stroke = |part: &[Bucket]| {
        let mut path = String::new();
        for level in part.chunk_by(|one, next| one.ratio() == next.ratio()) {
            let Some(ratio) = level[0].ratio() else { continue };
            let (verb, y) =
                (if path.is_empty() { 'M' } else { 'L' }, round(base - ratio * (base - top)));
            let _ = write!(
                path,
                "{verb}{} {y}H{}",
                x(level[0].start),
                x(level[level.len() - 1].start + WIDTH)
            );
        }
        (x(part[0].start), path)
    };
    buckets.chunk_by(|one, next| next.start - one.start <= SILENCE_MAX).map(stroke).collect()
}
