//! Draws the causes as a graph that leads from factors and steps to each outage.

use serde::Serialize;

use super::axis::round;
use super::cause_links::{self, Cause};
use super::graph_layout::{Place, layout};
use super::{DRAWING_WIDTH, Report, cause_text};
use crate::storyline::leads;
use crate::terminal::wrap;

const PADDING: f64 = 10.0;
const LINE: f64 = 16.0;
const LINES_MAX: usize = 4;
/// The width of a character in a wide font.
const CHARACTER: f64 = 7.2;

/// The drawing.
#[derive(Serialize)]
pub struct Causes {
    pub width: f64,
    pub height: f64,
    pub nodes: Vec<Node>,
    /// The class and the SVG path of each edge.
    pub edges: Vec<(&'static str, String)>,
    /// Whether the nodes are causes; otherwise they are candidates.
    pub tested: bool,
    pub title: &'static str,
    /// How the nodes were found.
    pub method: String,
    /// The causes or candidates as text.
    pub lines: Vec<String>,
}

/// A cause, or the outage.
#[derive(Clone, Serialize)]
pub struct Node {
    /// `act`, `untested`, `bad`, `good`, `loop`, `note`, `outage` or `degraded`.
    pub class: &'static str,
    pub x: f64,
    pub y: f64,
    pub width: f64,
    pub height: f64,
    pub time: String,
    pub lines: Vec<String>,
    pub text: String,
    /// The numbers of the nodes that lead to it, from 1.
    pub after: Vec<usize>,
}

/// Returns the graph; none without an explanation and candidates, or if nothing failed.
pub fn causes(report: &Report) -> Option<Causes> {
    let (causes, edges) = cause_links::graph(report);
    let found = cause_text::explanation(report);
    if causes.is_empty() || (edges.is_empty() && found.is_none()) {
        return None;
    }
    let height = |n: usize, width| LINE * (lines(&causes[n], width).len() as f64 + 1.0) + PADDING;
    let (places, paths) = layout(causes.len(), &edges, height);
    let node = |(n, (cause, place)): (usize, (&Cause, &Place))| Node {
        class: cause.class,
        x: round(place.center - place.width / 2.0),
        y: place.y,
        width: round(place.width),
        height: place.height,
        time: cause.time.clone(),
        lines: lines(cause, place.width),
        text: format!("{} {}", cause.time, cause.text),
        after: edges.iter().filter(|it| it.1 == n).map(|it| it.0 + 1).collect(),
    };
    let class = |&(from, to): &(usize, usize)| match causes[from].class {
        "untested" => "untested",
        _ if leads(&edges, to, from) => "loop",
        _ => "link",
    };
    Some(Causes {
        width: DRAWING_WIDTH,
        height: places.iter().map(|it| it.y + it.height).fold(0.0, f64::max) + 1.0,
        nodes: causes.iter().zip(&places).enumerate().map(node).collect(),
        edges: edges.iter().map(class).zip(paths).collect(),
        tested: found.is_some(),
        title: cause_text::title(report),
        method: cause_text::method(report),
        lines: cause_text::lines(report),
    })
}

/// Formats a clock time, with the date if it is before the main act.
pub fn when(report: &Report, at: f64) -> String {
    let calendar = &report.scenario.calendar;
    match report.outcome.main_period() {
        Some(main) if at < main.start => format!("{}, {}", calendar.day(at), calendar.minute(at)),
        _ => calendar.minute(at),
    }
}

fn lines(cause: &Cause, width: f64) -> Vec<String> {
    let characters = ((width - 2.0 * PADDING) / CHARACTER) as usize;
    // Names of pods can be longer than a line.
    let words = cause.text.split(' ');
    let words =
        words.flat_map(|word| word.split_inclusive(move |c| c == '/' && word.len() > characters));
    let words = words.map(|word| match word.chars().count() > characters {
        true => word.chars().take(characters.saturating_sub(1)).chain(['…']).collect(),
        false => word.to_owned(),
    });
    let mut lines = wrap(&words.collect::<Vec<_>>().join(" "), characters);
    if lines.len() > LINES_MAX {
        lines.truncate(LINES_MAX);
        lines[LINES_MAX - 1].push('…');
    }
    lines
}
