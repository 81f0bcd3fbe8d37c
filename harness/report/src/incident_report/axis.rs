//! The horizontal time axis of drawings.
//!
//! Acts that are long before the last one are narrow strips. The last act and those directly before
//! it have the rest of the width and are drawn to scale, as one main act.

use std::ops::Range;

use serde::Serialize;

use harness_scenario::outcome::ActSpan;
use harness_scenario::{Outcome, Scenario};

/// The width of an act before the main act, and of the gap after it.
const STRIP: f64 = 56.0;
const GAP: f64 = 10.0;

/// The approximate distance between two ticks.
const BETWEEN_TICKS: f64 = 90.0;

/// A piecewise linear axis with one piece per act.
pub struct Axis {
    /// The acts, in order of time.
    pub pieces: Vec<Piece>,
}

/// An act on the axis.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Piece {
    /// The name of the act.
    pub name: String,
    /// Its date: `Fri 27 Oct 2017`.
    pub date: String,
    /// The left edge.
    pub x: f64,
    /// The width.
    pub width: f64,
    /// The start, in seconds from the scenario's zero.
    #[serde(skip)]
    pub from: f64,
    /// The end, which is later than `from`.
    #[serde(skip)]
    pub to: f64,
    /// Whether it is the main act.
    pub main: bool,
}

/// A tick with a clock time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Tick {
    /// The position.
    pub x: f64,
    /// The clock time: `14:10`.
    pub label: String,
}

impl Axis {
    /// Returns the axis of a run between `left` and `right`.
    pub fn of(scenario: &Scenario, outcome: &Outcome, left: f64, right: f64) -> Self {
        let main = outcome.main_period();
        let is_before = |act: &&ActSpan| main.as_ref().is_some_and(|main| act.start < main.start);
        let before = outcome.acts.iter().filter(is_before).cloned();
        Axis::of_acts(scenario, &before.chain(main.clone()).collect::<Vec<_>>(), left, right)
    }

    /// Returns the axis of the main act.
    pub fn of_main(scenario: &Scenario, outcome: &Outcome, left: f64, right: f64) -> Self {
        Axis::of_acts(scenario, outcome.main_period().as_slice(), left, right)
    }

    /// Returns an axis from 0 to `right` on which each period has the same width, and its own ticks.
    pub fn of_periods(scenario: &Scenario, periods: &[Range<i64>], right: f64) -> Self {
        let pitch = (right + GAP) / periods.len() as f64;
        let piece = |(n, period): (usize, &Range<i64>)| Piece {
            name: String::new(),
            date: scenario.calendar.date(period.start as f64),
            x: pitch * n as f64,
            width: pitch - GAP,
            from: period.start as f64,
            to: period.end.max(period.start + 1) as f64,
            main: true,
        };
        Axis { pieces: periods.iter().enumerate().map(piece).collect() }
    }

    /// Returns whether a piece covers this time.
    pub fn contains(&self, at: f64) -> bool {
        self.pieces.iter().any(|piece| (piece.from..piece.to).contains(&at))
    }

    /// Returns the axis of these acts. The last one is the main act.
    fn of_acts(scenario: &Scenario, acts: &[ActSpan], left: f64, right: f64) -> Self {
        let strips = acts.len().saturating_sub(1) as f64;
        let strip = STRIP.min((right - left) / 2.0 / strips.max(1.0));
        let mut x = left;
        let mut pieces = Vec::new();
        for (n, act) in acts.iter().enumerate() {
            let main = n + 1 == acts.len();
            let width = if main { right - x } else { strip - GAP };
            pieces.push(Piece {
                name: act.name.clone(),
                date: scenario.calendar.date(act.start),
                x,
                width,
                from: act.start,
                to: act.end.max(act.start + 1.0),
                main,
            });
            x += width + GAP;
        }
        Axis { pieces }
    }

    /// Returns the position of a time. Times between two acts are at the end of the earlier one.
    pub fn x(&self, at: f64) -> f64 {
        let piece = self.pieces.iter().rev().find(|piece| piece.from <= at);
        let Some(piece) = piece.or(self.pieces.first()) else { return 0.0 };
        let share = ((at - piece.from) / (piece.to - piece.from)).clamp(0.0, 1.0);
        piece.x + share * piece.width
    }

    /// Returns ticks at full minutes of the main act.
    pub fn ticks(&self, scenario: &Scenario) -> Vec<Tick> {
        let main = self.pieces.iter().filter(|piece| piece.main);
        let mut ticks = Vec::from_iter(main.flat_map(|piece| self.ticks_of(scenario, piece)));
        ticks.dedup_by(|next, one| next.x - one.x < BETWEEN_TICKS / 2.0);
        ticks
    }

    fn ticks_of(&self, scenario: &Scenario, main: &Piece) -> Vec<Tick> {
        let seconds = (main.to - main.from) * BETWEEN_TICKS / main.width.max(1.0);
        let steps = [1.0, 2.0, 5.0, 10.0, 15.0, 30.0, 60.0, 120.0, 360.0, 720.0, 1440.0];
        let minutes = steps.into_iter().find(|step| step * 60.0 >= seconds).unwrap_or(2880.0);
        let step = minutes * 60.0;
        let mut at = (main.from / step).ceil() * step;
        let mut ticks = Vec::new();
        while at <= main.to {
            ticks.push(Tick { x: round(self.x(at)), label: scenario.calendar.minute(at) });
            at += step;
        }
        ticks
    }
}

/// Rounds a coordinate to a tenth, which keeps the file small.
pub fn round(x: f64) -> f64 {
    (x * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::outcome::fixtures;

    fn axis() -> Axis {
        let span = |name: &str, start: f64, end: f64| ActSpan { name: name.into(), start, end };
        let acts = [span("before", -90_000.0, -89_000.0), span("day", -300.0, 5700.0)];
        Axis::of_acts(&fixtures::request().scenario, &acts, 100.0, 1000.0)
    }

    #[test]
    fn main_act_is_to_scale_and_earlier_acts_are_strips() {
        let axis = axis();
        assert_eq!(axis.x(-90_000.0), 100.0);
        assert!(axis.x(-89_000.0) < 160.0);
        let (from, to) = (axis.x(-300.0), axis.x(5700.0));
        assert!(from < 170.0 && to == 1000.0);
        assert!((axis.x(2700.0) - f64::midpoint(from, to)).abs() < 1e-6);
    }

    #[test]
    fn positions_on_the_axis_do_not_decrease() {
        let axis = axis();
        let places: Vec<f64> = (-95_000..6000).step_by(50).map(|s| axis.x(f64::from(s))).collect();
        assert!(places.is_sorted());
    }

    #[test]
    fn ticks_are_at_full_minutes() {
        let labels: Vec<_> =
            axis().ticks(&fixtures::request().scenario).into_iter().map(|t| t.label).collect();
        assert_eq!(labels.first().map(String::as_str), Some("14:10"));
        assert!(
            labels.len() > 5 && labels.iter().all(|label| label.ends_with(['0', '5'])),
            "{labels:?}"
        );
    }

    #[test]
    fn axis_without_acts_is_empty() {
        let axis = Axis::of_acts(&fixtures::request().scenario, &[], 0.0, 100.0);
        assert_eq!(axis.x(5.0), 0.0);
        assert!(axis.ticks(&fixtures::request().scenario).is_empty());
    }
}
