//! The latency, queue and memory of services over time.

use std::fmt::Write as _;

use serde::Serialize;

use super::Report;
use super::axis::{Axis, round};
use harness_explore::story::{latency, thousands};
use harness_scenario::outcome::ServiceFigures;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::platform::describe_size;

/// The number of services with a row for one figure.
const SERVICES_MAX: usize = 4;

/// A figure of one service over time.
#[derive(Serialize)]
pub struct Gauge {
    pub name: String,
    /// The peak and its time.
    pub text: String,
    pub y: f64,
    /// The outline of the area, as an SVG path.
    pub path: String,
}

/// The name of a figure, its value, and the text for a value.
type Figure = (&'static str, fn(&ServiceFigures) -> f64, fn(f64) -> String);

const FIGURES: [Figure; 3] = [
    ("p95 latency", |one| one.latency_p95, latency),
    ("queue", |one| one.queue as f64, |count| thousands(count as u64)),
    ("memory", |one| one.memory as f64, |bytes| describe_size(bytes as u64)),
];

/// Returns the rows of the services with the highest peaks. The first begins at `top`, and each has
/// the height `row`.
pub fn gauges(report: &Report, axis: &Axis, top: f64, row: f64) -> Vec<Gauge> {
    let from = axis.pieces.first().map_or(0.0, |main| main.from);
    let mut gauges = Vec::new();
    for (figure, value, describe) in FIGURES {
        let mut all = Vec::new();
        for service in &report.outcome.services {
            let later = service.buckets.iter().filter(|one| one.start as f64 >= from);
            let values: Vec<(f64, f64)> = later.map(|one| (one.start as f64, value(one))).collect();
            let peak = values.iter().rev().copied().max_by(|a, b| a.1.total_cmp(&b.1));
            all.extend(peak.filter(|peak| peak.1 > 0.0).map(|peak| (&service.name, peak, values)));
        }
        all.sort_by(|one, other| other.1.1.total_cmp(&one.1.1));
        for (service, (at, peak), values) in all.into_iter().take(SERVICES_MAX) {
            let y = top + row * gauges.len() as f64;
            let (base, mut path) = (y + row - 8.0, String::new());
            for (start, value) in values {
                let (x, end) = (round(axis.x(start)), round(axis.x(start + WIDTH as f64)));
                let top = round(base - (row - 14.0) * value / peak);
                if top < base {
                    let _ = write!(path, "M{x} {base}V{top}H{end}V{base}Z");
                }
            }
            let text =
                format!("peak {} at {}", describe(peak), report.scenario.calendar.minute(at));
            gauges.push(Gauge { name: format!("{service}: {figure}"), text, y, path });
        }
    }
    gauges
}
