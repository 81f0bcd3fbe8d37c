//! The report's first screen: the losses, the success curve, the story, and the helpful changes.

use serde::Serialize;

use super::axis::{Axis, Tick};
use super::{Report, cause_text, success_rate};
use crate::story_rows::{self, Item};
use crate::{headline, stand_in, storyline, success_series};
use harness_explore::story::{LineKind, summarize};

/// The width of the curves' view box, which the page stretches to the window.
const WIDTH: f64 = 1000.0;
/// Steps that are closer than this share a marker.
const MARKER_WIDTH: i64 = 20;

/// The content of `opening.html`.
#[derive(Serialize)]
pub struct Opening {
    pub losses: Vec<String>,
    /// The title and the text of each cause that the author names.
    pub causes: Vec<[String; 2]>,
    pub causes_note: &'static str,
    pub legend: String,
    pub curves: Vec<Curve>,
    pub ticks: Vec<Tick>,
    /// The label and position of each marker.
    pub markers: Vec<(char, i64)>,
    pub links: Vec<Link>,
    pub changes: Vec<[String; 4]>,
    pub undecided: Option<String>,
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

/// A story line, or the heading of a phase.
#[derive(Default, Serialize)]
pub struct Link {
    pub phase: String,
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
    let timeline = story_rows::timeline(scenario, &run, &lines, headline::periods(&run));
    let mut markers = Vec::new();
    let mut links = Vec::new();
    for item in timeline.items {
        links.push(match item {
            Item::Phase(phase) => Link { phase, ..Link::default() },
            Item::Row(story_rows::Row { line, day, time, .. }) => {
                let is_marked =
                    matches!(line.kind, LineKind::Step | LineKind::InForce | LineKind::End);
                let x = line.at.filter(|_| is_marked).and_then(position);
                Link {
                    phase: String::new(),
                    marker: x.and_then(|x| marker(&mut markers, x)),
                    time: format!("{day} {time}").trim().to_owned(),
                    depth: line.depth,
                    basis: line.mark(),
                    text: line.text,
                    in_loop: line.in_loop,
                }
            }
        });
    }
    let mut losses = headline::summary(scenario, &run);
    losses.extend(stand_in::describe(&run.timeline));
    let causes = headline::causes(scenario, &run).into_iter();
    Opening {
        losses,
        causes: causes.map(|cause| [cause.title, cause.text]).collect(),
        causes_note: headline::CAUSES_NOTE,
        legend: timeline.legend,
        ticks: axis.ticks(scenario),
        markers,
        links,
        changes: found.map_or_default(storyline::changes),
        undecided: found.and_then(storyline::undecided),
        curves,
    }
}

/// Returns the label of the marker near `x`, and adds one if there is none.
fn marker(markers: &mut Vec<(char, i64)>, x: i64) -> Option<char> {
    if let Some((label, _)) = markers.iter().find(|(_, known)| (x - known).abs() < MARKER_WIDTH) {
        return Some(*label);
    }
    let label = ('1'..='9').chain('a'..='z').nth(markers.len())?;
    markers.push((label, x));
    Some(label)
}
