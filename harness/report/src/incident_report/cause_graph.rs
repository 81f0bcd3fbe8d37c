//! Draws the causes as a graph that leads from factors and steps to each outage.

use std::collections::BTreeMap;

use serde::Serialize;

use super::axis::round;
use super::cause_links::{self, Cause};
use super::{DRAWING_WIDTH, Report, cause_text};
use crate::terminal::wrap;

/// The space for edges between two columns.
const GAP: f64 = 40.0;
/// The space between two nodes of a column.
const MARGIN: f64 = 12.0;
const NODE_WIDTH_MAX: f64 = 320.0;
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
    /// The edges as SVG paths.
    pub edges: Vec<String>,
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
    /// `act`, `bad`, `note`, `outage` or `degraded`.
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
    let (height, nodes, edges) = place(&causes, &edges);
    Some(Causes {
        width: DRAWING_WIDTH,
        height,
        nodes,
        edges,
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

/// Places each node in the column before its first effect, near the rows of its effects. Returns
/// the height, the nodes and the paths of the edges.
fn place(causes: &[Cause], edges: &[(usize, usize)]) -> (f64, Vec<Node>, Vec<String>) {
    let effects = |n: usize| edges.iter().filter(move |(from, _)| *from == n).map(|(_, to)| *to);
    let mut distances = vec![0_usize; causes.len()];
    for n in (0..causes.len()).rev() {
        distances[n] = effects(n).map(|to| distances[to] + 1).max().unwrap_or(0);
    }
    // An outage stands right behind its causes, so that no arrow to it passes behind other nodes.
    let before = |n: usize| edges.iter().filter(move |(_, to)| *to == n).map(|(from, _)| *from);
    for n in (0..causes.len()).filter(|n| effects(*n).next().is_none()) {
        distances[n] = before(n).map(|from| distances[from] - 1).min().unwrap_or(0);
    }
    let columns = distances.iter().max().map_or(1, |most| most + 1);
    let width = ((DRAWING_WIDTH + GAP) / columns as f64 - GAP).min(NODE_WIDTH_MAX);
    let mut placed: BTreeMap<usize, Node> = BTreeMap::new();
    for distance in 0..columns {
        let middle = |n: &usize| {
            let rows: Vec<f64> = effects(*n)
                .filter_map(|to| placed.get(&to))
                .map(|node| node.y + node.height / 2.0)
                .collect();
            rows.iter().sum::<f64>() / rows.len().max(1) as f64
        };
        let mut column: Vec<(f64, usize)> = (0..causes.len())
            .filter(|n| distances[*n] == distance)
            .map(|n| (middle(&n), n))
            .collect();
        column.sort_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)));
        let x = (width + GAP) * (columns - 1 - distance) as f64;
        let mut nodes: Vec<(usize, Node)> = column
            .iter()
            .map(|(_, n)| {
                (
                    *n,
                    Node {
                        after: before(*n).map(|from| from + 1).collect(),
                        ..node(&causes[*n], x, width)
                    },
                )
            })
            .collect();
        let height: f64 = nodes.iter().map(|(_, node)| node.height + MARGIN).sum();
        let mut y = -height / 2.0;
        for (_, node) in &mut nodes {
            node.y = y;
            y += node.height + MARGIN;
        }
        placed.extend(nodes);
    }
    let top = placed.values().map(|node| node.y).fold(0.0, f64::min);
    placed.values_mut().for_each(|node| node.y = round(node.y - top + 1.0));
    let height = placed.values().map(|node| node.y + node.height).fold(0.0, f64::max) + 1.0;
    let edge = |(from, to): &(usize, usize)| {
        let (from, to) = (&placed[from], &placed[to]);
        let (x, y) = (from.x + from.width, from.y + from.height / 2.0);
        let (to_x, to_y) = (to.x - 4.0, to.y + to.height / 2.0);
        let turn = to_x - GAP;
        let middle = f64::midpoint(turn, to_x);
        format!(
            "M{x:.0} {y:.0}H{turn:.0}C{middle:.0} {y:.0} {middle:.0} {to_y:.0} {to_x:.0} {to_y:.0}"
        )
    };
    let edges = edges.iter().map(edge).collect();
    (height, placed.into_values().collect(), edges)
}

fn node(cause: &Cause, x: f64, width: f64) -> Node {
    let characters = ((width - 2.0 * PADDING) / CHARACTER) as usize;
    // Names of pods can be longer than a line.
    let words = cause.label.as_ref().unwrap_or(&cause.text).split(' ');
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
    Node {
        class: cause.class,
        x: round(x + 1.0),
        y: 0.0,
        width: round(width - 2.0),
        height: LINE * (lines.len() as f64 + 1.0) + PADDING,
        time: cause.time.clone(),
        lines,
        text: format!("{} {}", cause.time, cause.text),
        after: Vec::new(),
    }
}
