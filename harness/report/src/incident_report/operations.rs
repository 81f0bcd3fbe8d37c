//! The drawing of the operations that clients have printed: their latency and result over time, below the faults.
//!
//! Operations at the same place share a mark, so the size of the page does not depend on their number.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use harness_scenario::outcome::Event;
use harness_scenario::outcome::history::{Ending, History, Operation};
use harness_scenario::{ActionKind, FaultAction};
use serde::Serialize;

use super::axis::{Tick, round};
use super::{DRAWING_WIDTH, Report};

const LEFT: f64 = 130.0;
const RIGHT: f64 = DRAWING_WIDTH - 30.0;
/// The heights of the clock, of the lane of a fault, of a factor of ten in latency, and between two panels.
const CLOCK: f64 = 22.0;
const LANE: f64 = 16.0;
const DECADE: f64 = 26.0;
const GAP: f64 = 24.0;
/// The size of the places that share a mark.
const CELL: f64 = 2.0;
/// The latencies of the scale, as powers of ten of nanoseconds. Others are drawn at its ends.
const DECADES: [(u32, &str); 7] = [
    (5, "0.1 ms"),
    (6, "1 ms"),
    (7, "10 ms"),
    (8, "100 ms"),
    (9, "1 s"),
    (10, "10 s"),
    (11, "100 s"),
];
/// The most panels. The last one has all further values of `f`.
const PANELS_MAX: usize = 5;
/// The most rows of the table of a violation, and the characters of a value in it.
const CULPRITS_MAX: usize = 20;
const VALUE_MAX: usize = 60;

/// The drawing and its tables.
#[derive(Serialize)]
pub(super) struct Chart {
    width: f64,
    height: f64,
    left: f64,
    right: f64,
    /// The upper edge of the first panel.
    top: f64,
    ticks: Vec<Tick>,
    lanes: Vec<Lane>,
    panels: Vec<Panel>,
    culprits: Vec<[String; 7]>,
    /// The number of further ones.
    omitted: usize,
}

/// The faults of one action.
#[derive(Serialize)]
struct Lane {
    name: &'static str,
    y: f64,
    faults: Vec<Fault>,
}

#[derive(Serialize)]
struct Fault {
    x: f64,
    width: f64,
    text: String,
}

/// The operations with one `f`.
#[derive(Serialize)]
struct Panel {
    name: String,
    y: f64,
    grid: Vec<(f64, &'static str)>,
    /// The class and the path of each kind of mark.
    marks: Vec<(&'static str, String)>,
    /// The counts of the results, and two percentiles.
    figures: Vec<String>,
}

/// The time axis. It has the virtual time of the machines, which has no gaps between acts.
struct Clock<'r> {
    report: &'r Report<'r>,
    history: &'r History,
    from: f64,
    to: f64,
}

/// Returns the drawing, if a client has printed an operation.
pub(super) fn chart(report: &Report) -> Option<Chart> {
    let history = &*report.outcome.real_programs.as_ref()?.history;
    let last =
        history.operations.iter().map(|it| it.end.map_or(it.called, |end| end.at).nanos).max()?;
    let from = history.acts.first()?.0;
    let mut clock = Clock { report, history, from, to: seconds(last) };
    let end_of_acts = report.outcome.acts.last().map_or(from, |act| clock.virtual_time(act.end));
    clock.to = clock.to.max(end_of_acts).max(from + 1.0);

    let lanes = clock.lanes();
    let top = CLOCK + LANE * lanes.len() as f64 + 8.0;
    let mut groups = BTreeMap::<&str, Vec<&Operation>>::new();
    history.operations.iter().for_each(|it| groups.entry(history.text(it.f)).or_default().push(it));
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, all)| std::cmp::Reverse(all.len()));
    if groups.len() > PANELS_MAX {
        let others = groups.split_off(PANELS_MAX - 1).into_iter().flat_map(|(_, all)| all);
        groups.push(("others", others.collect()));
    }
    let mut height = top;
    let panels = groups.iter().map(|(name, all)| clock.panel(name, all, &mut height)).collect();

    let mut culprits = Vec::from_iter(history.operations.iter().filter(|it| it.is_culprit));
    let omitted = culprits.len().saturating_sub(CULPRITS_MAX);
    if omitted > 0 {
        culprits.drain(CULPRITS_MAX / 2..CULPRITS_MAX / 2 + omitted);
    }
    let culprits = culprits.into_iter().map(|it| clock.row(it)).collect();
    let (width, left, right, ticks) = (DRAWING_WIDTH, LEFT, RIGHT, clock.ticks());
    Some(Chart { width, height, left, right, top, ticks, lanes, panels, culprits, omitted })
}

impl Clock<'_> {
    fn x(&self, time: f64) -> f64 {
        round(LEFT + ((time - self.from) / (self.to - self.from)).clamp(0.0, 1.0) * (RIGHT - LEFT))
    }

    /// Converts seconds from the scenario's zero.
    fn virtual_time(&self, offset: f64) -> f64 {
        let acts = &self.history.acts;
        let (time, start) = acts.iter().rfind(|it| it.1 <= offset).unwrap_or(&acts[0]);
        time + offset - start
    }

    fn ticks(&self) -> Vec<Tick> {
        let (length, steps) =
            (self.to - self.from, [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600]);
        let step = steps.into_iter().map(f64::from).find(|step| length / step <= 10.0);
        let step = step.unwrap_or((length / 36_000.0).ceil() * 3600.0);
        let times = (0..=(length / step) as u32).map(|n| self.from + f64::from(n) * step);
        let label = |time| self.report.scenario.calendar.time(self.history.offset(time).round());
        times.map(|time| Tick { x: self.x(time), label: label(time) }).collect()
    }

    fn lanes(&self) -> Vec<Lane> {
        let mut lanes = BTreeMap::<&str, BTreeMap<_, Fault>>::new();
        for event in self.report.events.iter().filter(|it| FaultAction::is_injected_by(&it.kind)) {
            let name = event.kind.strip_prefix("step.").and_then(ActionKind::named);
            let [x, end] = [event.at, self.end_of(event)].map(|at| self.x(self.virtual_time(at)));
            let text = format!("{} {}", self.report.scenario.calendar.time(event.at), event.text);
            let lane = lanes.entry(name.map_or("fault", ActionKind::keyword)).or_default();
            lane.entry([x, end].map(|it| it as u32)).or_insert(Fault {
                x,
                width: round(end - x),
                text,
            });
        }
        let lane = |((name, faults), row): ((_, BTreeMap<_, Fault>), u32)| Lane {
            name,
            y: CLOCK + LANE * f64::from(row),
            faults: faults.into_values().collect(),
        };
        lanes.into_iter().zip(0..).map(lane).collect()
    }

    /// Returns when the fault of an event has ended, in seconds from the scenario's zero.
    fn end_of(&self, event: &Event) -> f64 {
        let last = self.report.outcome.acts.last().map_or(event.at, |act| act.end);
        self.history
            .fault_ends
            .get(&event.index)
            .map_or(event.at, |end| end.min(last).max(event.at))
    }

    fn latency(&self, operation: &Operation) -> u64 {
        let end = operation.end.map_or((self.to * 1e9) as u64, |end| end.at.nanos);
        end.saturating_sub(operation.called.nanos)
    }

    /// Draws a panel at `height`, and adds its own to that.
    fn panel(&self, name: &str, all: &[&Operation], height: &mut f64) -> Panel {
        let (least, most) = (DECADES[0].0, DECADES[DECADES.len() - 1].0);
        let power =
            |it: &Operation| (self.latency(it) as f64).log10().clamp(least.into(), most.into());
        let powers = || all.iter().map(|it| power(it));
        let low = (powers().fold(f64::MAX, f64::min).floor() as u32).min(most - 1);
        let high = (powers().fold(f64::MIN, f64::max).ceil() as u32).max(low + 1);
        let (y, top) = (*height, *height + GAP / 2.0);
        let level = |power: f64| top + (f64::from(high) - power) * DECADE;
        *height = level(low.into()) + GAP;
        let grid = DECADES.iter().filter(|it| (low..=high).contains(&it.0));
        let path = |shape: &str, is_wanted: &dyn Fn(&Operation) -> bool| {
            let cell = |it: &&Operation| {
                [self.x(seconds(it.called.nanos)), level(power(it))]
                    .map(|at| ((at / CELL).round() * CELL) as u32)
            };
            let mut path = String::new();
            for [x, y] in BTreeSet::from_iter(all.iter().filter(|it| is_wanted(it)).map(cell)) {
                let _ = write!(path, "M{x} {y}{shape}");
            }
            path
        };
        let shapes = ["h0", "m-3-3l6 6m-6 0l6-6", "m0-4l4 7h-8z"];
        let marks = Ending::ALL.into_iter().zip(shapes);
        let mut marks = Vec::from_iter(
            marks.map(|(kind, shape)| (kind.name(), path(shape, &|it| it.ending() == kind))),
        );
        marks.push(("culprit", path("m-6 0a6 6 0 1 0 12 0a6 6 0 1 0-12 0", &|it| it.is_culprit)));
        marks.retain(|(_, path)| !path.is_empty());

        let count = |kind| all.iter().filter(|it| it.ending() == kind).count().to_string();
        let succeeded = all.iter().filter(|it| it.ending() == Ending::Ok);
        let mut latencies = Vec::from_iter(succeeded.map(|it| self.latency(it)));
        latencies.sort_unstable();
        let percentile = |percent: usize| {
            let rank = (latencies.len() * percent).div_ceil(100).saturating_sub(1);
            latencies.get(rank).map_or("–".to_owned(), |it| describe_latency(*it))
        };
        Panel {
            name: cut(name, 10),
            y,
            grid: grid.map(|(power, label)| (level((*power).into()), *label)).collect(),
            marks,
            figures: Ending::ALL.map(count).into_iter().chain([50, 99].map(percentile)).collect(),
        }
    }

    fn row(&self, operation: &Operation) -> [String; 7] {
        let text = |text| match self.history.text(text) {
            "null" => String::new(),
            text => cut(text, VALUE_MAX),
        };
        [
            self.history
                .clock_time(&self.report.scenario.calendar, seconds(operation.called.nanos)),
            cut(&self.history.process_name(operation), VALUE_MAX),
            text(operation.f),
            text(operation.key),
            text(operation.end.map_or(operation.value, |end| end.value)),
            operation.ending().name().to_owned(),
            operation.end.map_or("no response in this run".to_owned(), |_| {
                describe_latency(self.latency(operation))
            }),
        ]
    }
}

fn seconds(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}

fn describe_latency(nanos: u64) -> String {
    match nanos {
        ..1_000_000_000 => format!("{:.1} ms", nanos as f64 / 1e6),
        _ => format!("{:.2} s", seconds(nanos)),
    }
}

fn cut(text: &str, characters: usize) -> String {
    let mut shown = String::from_iter(text.chars().take(characters));
    shown.extend((shown.len() < text.len()).then_some('…'));
    shown
}
