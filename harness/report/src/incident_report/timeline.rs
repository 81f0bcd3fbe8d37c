//! The timeline in swim lanes, with operators at the top and the system below.
//!
//! Each timeline entry is a mark in the lane of its kind. Marks that would overlap are stacked.
//! Faults and actions that take longer are shaded until their end. Arrows show causal links
//! ([`causal_links`]).

use serde::Serialize;

use super::axis::{Axis, Piece, Tick, round};
use super::recorded_incident::{self, RecordedMoment};
use super::timeline_arrows::{self, CausalLink};
use super::{DRAWING_WIDTH, Report, latent_bands};
use crate::terminal::duration;
use harness_scenario::FaultAction;
use harness_scenario::outcome::event_kind::{self, Tone};
use harness_scenario::outcome::{EventKind, TimelineEntry};

/// The left edge of the marks.
pub(super) const LEFT: f64 = 110.0;
pub(super) const RIGHT: f64 = DRAWING_WIDTH - 18.0;
const TOP: f64 = 56.0;
/// The height of a row of marks.
const ROW: f64 = 16.0;
/// The height of a band with its label.
const BAND: f64 = 22.0;
/// The minimum distance between two marks in a row.
const DISTANCE_MIN: f64 = 13.0;
/// The number of rows per lane. Further marks overlap.
const ROWS_MAX: usize = 6;
/// Shorter activities are not shaded.
const ACTIVITY_MIN: f64 = 8.0;
/// The bend of an arrow between two marks in the same row.
const BEND: f64 = 22.0;

/// The lanes, from the top, with their names.
const LANES: &[(event_kind::Lane, &str)] = &[
    (event_kind::Lane::Faults, "faults"),
    (event_kind::Lane::Operators, "staff"),
    (event_kind::Lane::Monitoring, "monitoring"),
    (event_kind::Lane::StandIn, "stand-in"),
    (event_kind::Lane::Mesh, "mesh"),
    (event_kind::Lane::Nodes, "nodes"),
    (event_kind::Lane::ControlPlane, "control plane"),
    (event_kind::Lane::Etcd, "etcd"),
    (event_kind::Lane::Clients, "clients"),
    (event_kind::Lane::Other, "other"),
];

/// The drawing.
#[derive(Serialize)]
pub struct Timeline {
    pub width: f64,
    pub height: f64,
    pub pieces: Vec<Piece>,
    pub ticks: Vec<Tick>,
    /// Latent conditions and time windows, above the lanes.
    pub bands: Vec<PlacedBand>,
    pub lanes: Vec<Lane>,
    pub marks: Vec<Mark>,
    pub arrows: Vec<Arrow>,
    /// Faults and actions that took longer.
    pub activities: Vec<ActivitySpan>,
    pub phases: Vec<Band>,
    pub recorded: Vec<RecordedMoment>,
    pub recorded_x: Vec<f64>,
}

/// A lane.
#[derive(Serialize)]
pub struct Lane {
    pub name: &'static str,
    pub y: f64,
    pub height: f64,
}

/// A timeline entry.
#[derive(Serialize)]
pub struct Mark {
    /// Its index in the timeline.
    pub id: usize,
    pub x: f64,
    pub y: f64,
    /// The shape and color: `act`, `bad`, `good` or `note`.
    pub class: &'static str,
    pub at: String,
    pub actor: String,
    pub kind: String,
    pub text: String,
    pub because: Vec<String>,
    /// Whether it is a link of the causal chain.
    pub link: bool,
    /// Its causes.
    pub causes: Vec<String>,
}

/// An arrow between two marks.
#[derive(Serialize)]
pub struct Arrow {
    /// The SVG path.
    pub path: String,
    /// `cause`, or `evidence` of an operator.
    pub class: &'static str,
    /// See [`CausalLink::necessary`].
    pub necessary: bool,
    /// The two entries.
    pub text: String,
}

/// A fault or action over time.
#[derive(Serialize)]
pub struct ActivitySpan {
    pub x: f64,
    pub y: f64,
    pub width: f64,
    pub text: String,
}

/// A band with its position.
#[derive(Serialize)]
pub struct PlacedBand {
    pub y: f64,
    #[serde(flatten)]
    pub band: latent_bands::Band,
}

/// A phase of the run.
#[derive(Serialize)]
pub struct Band {
    pub name: String,
    pub x: f64,
    pub width: f64,
}

/// Returns the drawing.
pub fn timeline(report: &Report) -> Timeline {
    let Report { scenario, outcome, .. } = report;
    let axis = Axis::of(scenario, outcome, LEFT, RIGHT);
    let lane_of: Vec<event_kind::Lane> = outcome.timeline.iter().map(lane).collect();
    let mut lanes = Vec::new();
    let mut marks: Vec<Mark> = Vec::new();
    let bands = latent_bands::bands(report, &axis);
    let rows = bands.iter().map(|band| band.row + 1).max().unwrap_or(0);
    let mut y = TOP + BAND * rows as f64 + if rows > 0 { ROW / 2.0 } else { 0.0 };
    let placed = bands.into_iter().map(|band| PlacedBand { y: TOP + BAND * band.row as f64, band });
    for (lane, name) in LANES {
        let inside = lane_of.iter().enumerate().filter(|(_, other)| *other == lane);
        let mut rows: Vec<f64> = Vec::new();
        for (id, _) in inside {
            let entry = &outcome.timeline[id];
            let x = round(axis.x(entry.at));
            let free = rows.iter().position(|last| x - last >= DISTANCE_MIN);
            let row = free.unwrap_or_else(|| {
                if rows.len() < ROWS_MAX {
                    rows.push(x);
                }
                rows.len() - 1
            });
            rows[row] = x;
            marks.push(Mark {
                id,
                x,
                y: y + ROW * (row as f64 + 0.75),
                class: class(&entry.kind),
                at: format!(
                    "{}, {}",
                    scenario.calendar.date(entry.at),
                    scenario.calendar.time(entry.at)
                ),
                actor: entry.actor.clone(),
                kind: entry.kind.clone(),
                text: if entry.text.is_empty() { entry.kind.clone() } else { entry.text.clone() },
                because: entry.because.clone(),
                link: false,
                causes: Vec::new(),
            });
        }
        if !rows.is_empty() {
            let height = ROW * (rows.len() as f64 + 0.5);
            let has_only_services = *lane == event_kind::Lane::Mesh && !scenario.has_mesh();
            lanes.push(Lane { name: if has_only_services { "services" } else { name }, y, height });
            y += height;
        }
    }
    marks.sort_by_key(|mark| mark.id);
    for entry in timeline_arrows::story_chain(report).links.iter().filter_map(|it| it.entry) {
        marks[entry].link = true;
    }
    let links = timeline_arrows::causal_links(report);
    for link in &links {
        let from = &marks[link.from];
        let cause = format!("{} {}: {}", from.at, from.actor, from.text);
        marks[link.to].causes.push(cause);
    }
    let arrows: Vec<Arrow> = links.iter().map(|link| arrow(&marks, link)).collect();
    let taken = outcome.steps.iter().enumerate().filter(|(_, step)| step.taken);
    let activities = taken.filter_map(|(n, step)| {
        let lasted = step.ended? - step.due;
        let mark = marks.get(timeline_arrows::announcement(outcome, n)?)?;
        let width = round(axis.x(step.due + lasted) - mark.x);
        let text = format!("{}, duration {}", mark.text, duration(lasted));
        (width > ACTIVITY_MIN).then_some(ActivitySpan { x: mark.x, y: mark.y, width, text })
    });
    let recorded = recorded_incident::recorded_moments(report);
    let periods = outcome.periods(scenario);
    let phases = periods.iter().map(|phase| {
        let (x, end) = (axis.x(phase.start as f64), axis.x(phase.end as f64));
        Band { name: super::impact::band_name(phase), x: round(x), width: round(end - x) }
    });
    Timeline {
        width: DRAWING_WIDTH,
        height: y + 8.0,
        ticks: axis.ticks(scenario),
        bands: placed.collect(),
        lanes,
        arrows,
        activities: activities.collect(),
        phases: phases.collect(),
        recorded_x: recorded.iter().map(|moment| round(axis.x(moment.at))).collect(),
        recorded,
        marks,
        pieces: axis.pieces,
    }
}

fn lane(entry: &TimelineEntry) -> event_kind::Lane {
    if FaultAction::is_injected_by(&entry.kind) {
        return event_kind::Lane::Faults;
    }
    EventKind::find(&entry.kind).map_or(event_kind::Lane::Other, |kind| kind.lane)
}

fn class(kind: &str) -> &'static str {
    match EventKind::find(kind).map(|kind| kind.tone) {
        Some(Tone::Action) => "act",
        Some(Tone::Bad) => "bad",
        Some(Tone::Good) => "good",
        Some(Tone::Neutral) | None => "note",
    }
}

/// Returns the arrow of a causal link. It bends between marks in the same row, so that it does not
/// cover others.
fn arrow(marks: &[Mark], link: &CausalLink) -> Arrow {
    let (from, to) = (&marks[link.from], &marks[link.to]);
    let (middle, level) = (f64::midpoint(from.x, to.x), f64::midpoint(from.y, to.y));
    let bent = if (from.y - to.y).abs() < ROW { level - BEND } else { level };
    let (x, y) = (round(middle), round(bent));
    Arrow {
        path: format!("M{} {}Q{x} {y} {} {}", from.x, from.y, to.x, to.y),
        class: if link.is_evidence { "evidence" } else { "cause" },
        necessary: link.necessary,
        text: format!("{}: {} → {}: {}", from.at, from.text, to.at, to.text),
    }
}
