//! Draws success ratios with one character per 10 s, or per longer interval if the run does not fit.

use std::fmt::Write as _;
use std::ops::Range;

use crate::storyline::{self, Row};
use crate::success_series::{self, Series};
use crate::terminal::WIDTH;
use crate::terminal::sparkline::BLOCKS;
use crate::terminal::text::{Paint, duration, paint};
use harness_explore::runs::RunSummary;
use harness_scenario::outcome::buckets::Bucket;
use harness_scenario::{Calendar, Scenario, escape};

/// The room for the scale beside the curve: `  10 min each from 12:00:00`.
const SCALE_WIDTH: usize = 27;

/// The success curves of a run.
pub(super) struct Curve {
    series: Vec<Series>,
    name_width: usize,
    /// The seconds per column.
    step: i64,
    /// The period of each column. `None` separates two acts with a gap between them.
    columns: Vec<Option<Range<i64>>>,
}

impl Curve {
    pub fn of(scenario: &Scenario, run: &RunSummary) -> Self {
        let series = success_series::select(scenario, run);
        let periods = if series.is_empty() { Vec::new() } else { storyline::periods(run) };
        let name_width = series.iter().map(|it| it.name.chars().count()).max().unwrap_or(0).max(8);
        let room = WIDTH - SCALE_WIDTH - name_width - 4;
        let columns = |step: i64| {
            let all = periods.iter().flat_map(move |period| {
                let starts = period.clone().step_by(step as usize);
                [None].into_iter().chain(starts.map(move |at| Some(at..period.end.min(at + step))))
            });
            all.skip(1)
        };
        let mut steps =
            [10, 20, 30, 60, 120, 300, 600, 1800].into_iter().chain((0..40).map(|n| 3600 << n));
        let step = steps
            .find(|step| columns(*step).nth(room).is_none())
            .expect("one column per period fits");
        Curve { series, name_width, step, columns: columns(step).collect() }
    }

    /// Returns the column that contains a time.
    pub fn column_at(&self, at: f64) -> Option<i64> {
        let contains = |it: &Range<i64>| it.contains(&(at.floor() as i64));
        self.columns.iter().position(|it| it.as_ref().is_some_and(contains)).map(|n| n as i64)
    }

    /// Renders the curves above the markers of `rows`. Empty if the run has no requests.
    pub fn render(&self, calendar: &Calendar, rows: &[Row]) -> String {
        let (mut page, width) = (String::new(), self.name_width);
        let Some(first) = self.columns.iter().flatten().next() else { return page };
        let (step, from) = (duration(self.step as f64), calendar.time(first.start as f64));
        let mut scale = paint(Paint::DIM, &format!("  {step} each from {from}"));
        for series in &self.series {
            let cells = String::from_iter(self.columns.iter().map(|it| cell(series, it.as_ref())));
            let name = escape::terminal(&series.name);
            let _ = writeln!(page, "  {name:width$}  {cells}{}", std::mem::take(&mut scale));
        }
        let label =
            |n| rows.iter().filter_map(|it| it.marker).find(|it| it.1 == n).map_or(' ', |it| it.0);
        let markers = String::from_iter((0..self.columns.len() as i64).map(label));
        if !markers.trim().is_empty() {
            let _ = writeln!(page, "  {:width$}  {}", "", paint(Paint::ACTOR, markers.trim_end()));
        }
        page
    }
}

fn cell(series: &Series, column: Option<&Range<i64>>) -> String {
    let Some(column) = column else { return paint(Paint::DIM, "┊") };
    let inside = series.buckets.iter().filter(|it| column.contains(&it.start));
    let Some(ratio) = Bucket::sum(inside).ratio() else { return " ".to_owned() };
    // The full block means that the objective was met, so that a short dip stays visible.
    let (style, top) = match series.missed.iter().any(|at| column.contains(at)) {
        false => (Paint::GOOD, 7),
        true if ratio >= 0.5 => (Paint::WARN, 6),
        true => (Paint::BAD, 6),
    };
    paint(style, &BLOCKS[((ratio * 8.0) as usize).min(top)].to_string())
}
