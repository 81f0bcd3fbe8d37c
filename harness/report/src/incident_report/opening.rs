//! The report's first screen: the losses, the success curve, the story, and the helpful changes.

use serde::Serialize;

use super::axis::{Axis, Tick};
use super::{Report, cause_text, success_rate};
use crate::{headline, storyline, success_series};
use harness_explore::story::summarize;
use harness_scenario::internal::lists::distinct;

/// The width of the curves' view box, which the page stretches to the window.
const WIDTH: f64 = 1000.0;
/// Steps that are closer than this share a marker.
const MARKER_WIDTH: i64 = 20;

/// The content of `opening.html`.
#[derive(Serialize)]
pub struct Opening {
    pub losses: Vec<String>,
    pub curves: Vec<Curve>,
    pub ticks: Vec<Tick>,
    /// The label and position of each marker.
    pub markers: Vec<(char, i64)>,
    pub links: Vec<Link>,
    pub changes: Vec<[String; 3]>,
}

/// A success ratio over time, from 100 % at `y = 0` to 0 % at `y = 100`.
#[derive(Serialize)]
pub struct Curve {
    pub name: String,
    pub minimum: String,
    pub line: String,
    /// The area above the line.
    pub failed: String,
}

/// A story line.
#[derive(Serialize)]
pub struct Link {
    pub marker: Option<char>,
    pub time: String,
    pub depth: usize,
    pub text: String,
    pub basis: &'static str,
    pub in_loop: bool,
}

/// Returns the first screen.
pub fn opening(report: &Report) -> Opening {
    let Report { scenario, outcome, .. } = report;
    let (run, found) = (summarize(scenario, outcome), cause_text::explanation(report));
    let axis = Axis::of_periods(scenario, &storyline::periods(&run), WIDTH);
    let curve = |mut series: success_series::Series| {
        series.buckets.retain(|it| axis.contains(it.start as f64));
        let strokes = success_rate::strokes(&axis, &series.buckets, 0.0, 100.0);
        let areas = Vec::from_iter(strokes.iter().map(|(x, path)| format!("{path}V0H{x}Z")));
        Curve {
            minimum: success_rate::minimum(&series.buckets),
            name: series.name,
            failed: areas.concat(),
            line: strokes.into_iter().map(|it| it.1).collect(),
        }
    };
    let curves = Vec::from_iter(success_series::select(scenario, &run).into_iter().map(curve));
    let position =
        |at| (!curves.is_empty() && axis.contains(at)).then(|| axis.x(at).round() as i64);
    let lines = storyline::lines(scenario, &run, found);
    let rows = storyline::rows(scenario, &run, &lines, MARKER_WIDTH, position);
    let link = |row: &storyline::Row| Link {
        marker: row.marker.map(|it| it.0),
        time: row.time.clone(),
        depth: row.line.depth,
        text: row.line.text.clone(),
        basis: row.line.basis.name(),
        in_loop: row.line.in_loop,
    };
    Opening {
        losses: headline::losses(scenario, &run),
        ticks: axis.ticks(scenario),
        markers: distinct(rows.iter().filter_map(|it| it.marker)),
        links: rows.iter().map(link).collect(),
        changes: found.map(storyline::changes).unwrap_or_default(),
        curves,
    }
}
