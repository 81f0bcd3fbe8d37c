//! Draws success ratios with one character per 10 s, or per longer interval if the run does not fit.

use std::fmt::Write as _;
use std::ops::Range;

use crate::success_series::{self, Series};
use crate::terminal::sparkline::BLOCKS;
use crate::terminal::text::{Paint, paint, paragraph, thousands};
use crate::terminal::width;
use crate::{phases, stand_in, storyline};
use harness_explore::runs::RunSummary;
use harness_scenario::outcome::Period;
use harness_scenario::outcome::buckets::Bucket;
use harness_scenario::{Scenario, escape};

/// The room for the count beside the curve: `  14,805 of 15,280`.
const COUNT_WIDTH: usize = 18;

/// The success curves of a run.
pub(super) struct Curve {
    series: Vec<Series>,
    name_width: usize,
    /// The period of each column. `None` separates two acts with a gap between them.
    columns: Vec<Option<Range<i64>>>,
}

impl Curve {
    pub fn of(scenario: &Scenario, run: &RunSummary) -> Self {
        let series = success_series::select(scenario, run);
        let periods = if series.is_empty() { Vec::new() } else { storyline::periods(run) };
        let name_width = series.iter().map(|it| it.name.chars().count()).max().unwrap_or(0).max(8);
        let room = width() - COUNT_WIDTH - name_width - 4;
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
        Curve { series, name_width, columns: columns(step).collect() }
    }

    /// Returns the column that contains a time.
    fn column_at(&self, at: i64) -> Option<usize> {
        self.columns.iter().position(|it| it.as_ref().is_some_and(|it| it.contains(&at)))
    }

    /// Labels the starts of the phases, and then other columns where there is room.
    fn axis(&self, scenario: &Scenario, run: &RunSummary, periods: &[Period]) -> String {
        let mut axis = vec![' '; self.columns.len() + 1];
        let starts = phases::starts(periods).into_iter().map(|start| start.at);
        for at in starts.chain(self.columns.iter().step_by(6).flatten().map(|it| it.start)) {
            let Some(column) = self.column_at(at) else { continue };
            let label =
                Vec::from_iter(format!("╷{}", storyline::clock(scenario, run, at as f64)).chars());
            let end = column + label.len();
            if column == 0 && axis.len() <= end {
                axis.resize(end + 1, ' ');
            }
            if axis
                .get(column.saturating_sub(1)..=end)
                .is_some_and(|it| it.iter().all(|c| *c == ' '))
            {
                axis[column..end].copy_from_slice(&label);
            }
        }
        String::from_iter(axis)
    }

    /// Renders the curves with the failed requests of the whole run. Empty if the run has no requests.
    pub fn render(&self, scenario: &Scenario, run: &RunSummary, periods: &[Period]) -> String {
        if self.columns.is_empty() {
            return String::new();
        }
        let width = self.name_width;
        let axis = self.axis(scenario, run, periods);
        let gap = " ".repeat(axis.chars().count() + 1 - self.columns.len());
        let mut page = paint(Paint::DIM, &format!("  {:width$}  {axis} failed", "success")) + "\n";
        let mut stand_in = stand_in::describe(&run.timeline);
        for series in &self.series {
            let cells = String::from_iter(self.columns.iter().map(|it| cell(series, it.as_ref())));
            let name = escape::terminal(&series.name);
            let sum = Bucket::sum(&series.buckets);
            let [failed, all] = [sum.failed(), sum.requests].map(thousands);
            let _ = writeln!(page, "  {name:width$}  {cells}{gap}{failed} of {all}");
            if let Some(text) = stand_in.take_if(|_| series.has_card_payments) {
                paragraph(&mut page, &format!("  {:width$}  └ ", ""), width + 6, &text);
            }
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
