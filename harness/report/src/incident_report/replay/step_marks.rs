//! The marks on the slider: earlier acts, steps of operators and faults, and phases of the outage.

use std::collections::BTreeSet;

use serde::Serialize;

use super::super::impact::band_name;
use super::Report;
use super::clock::ReplayClock;
use super::track::{Health, Track};
use harness_scenario::outcome::{FaultRecord, Period, Severity, StepOutcome};
use harness_scenario::{Action, FaultAction, Outcome, Scenario};

/// The narrowest slider in pixels, for which labels do not overlap.
const SLIDER: f64 = 900.0;
/// The width of a character of a label in pixels, and the space after a label.
const CHARACTER: f64 = 7.0;
const MARGIN: f64 = 12.0;
const ROWS_MAX: usize = 7;

/// A mark on the slider.
#[derive(Clone, Debug, Serialize)]
pub struct StepMark {
    pub at: f64,
    /// The position in percent.
    pub percent: f64,
    /// The clock time.
    pub time: String,
    pub label: String,
    /// The row of the label, from the top. None if there is no room: the mark has only a title.
    pub row: Option<usize>,
    /// Whether the label is left of the mark.
    pub is_left: bool,
}

/// A phase on the slider, in percent.
#[derive(Clone, Debug, Serialize)]
pub struct Band {
    pub name: String,
    pub percent: f64,
    pub width: f64,
}

/// An action at a time. Actions of the same name can share a mark, which lists their services.
struct Occurrence {
    at: f64,
    name: String,
    services: Vec<String>,
}

/// Returns a mark for each earlier act, for each step that was taken, and for each random fault. Only
/// those of the last act have labels.
pub fn step_marks(report: &Report, clock: &ReplayClock) -> Vec<StepMark> {
    let Report { scenario, outcome, .. } = report;
    let mark = |at: f64, label: String| StepMark {
        at: clock.second(at),
        percent: clock.percent(at),
        time: scenario.calendar.minute(at),
        label,
        row: None,
        is_left: false,
    };
    let (last, earlier) = outcome.acts.split_last().expect("the replay has an act");
    let mut marks: Vec<StepMark> =
        earlier.iter().map(|act| mark(act.start, act.name.replace('-', " "))).collect();
    let taken = outcome.steps.iter().filter(|step| step.taken);
    let mut all: Vec<Occurrence> = taken.map(|step| occurrence(scenario, step)).collect();
    all.extend(random_faults(scenario, outcome));
    all.sort_by(|one, other| one.at.total_cmp(&other.at));
    all.dedup_by(|later, earlier| {
        let is_same = (earlier.at, &earlier.name) == (later.at, &later.name);
        if is_same {
            earlier.services.append(&mut later.services);
        }
        is_same
    });
    for Occurrence { at, name, services } in all {
        let label = format!("{name} {}", services.join(", "));
        marks.push(mark(at, label.trim_end().to_owned()));
    }
    marks.sort_by(|one, other| one.at.total_cmp(&other.at));
    let start = clock.second(last.start);
    let is_labelled = |mark: &StepMark| {
        mark.at >= start || earlier.iter().any(|act| clock.second(act.start) == mark.at)
    };
    place_labels(&mut marks, is_labelled);
    marks
}

/// Assigns rows to labels. A label is below all labels that it would overlap, so the line from it to
/// the slider crosses none of them.
pub fn place_labels(marks: &mut [StepMark], is_labelled: impl Fn(&StepMark) -> bool) {
    let x = |mark: &StepMark| mark.percent / 100.0 * SLIDER;
    let width = |mark: &StepMark| mark.label.chars().count() as f64 * CHARACTER + MARGIN;
    for mark in marks.iter_mut() {
        mark.is_left = x(mark) + width(mark) > SLIDER;
    }
    let labelled = || (0..marks.len()).filter(|n| is_labelled(&marks[*n]));
    let order: Vec<usize> = labelled()
        .filter(|n| !marks[*n].is_left)
        .chain(labelled().filter(|n| marks[*n].is_left).rev())
        .collect();
    let mut placed: Vec<(f64, f64, usize)> = Vec::new();
    for n in order {
        let mark = &mut marks[n];
        let (x, width) = (x(mark), width(mark));
        let (from, to) = if mark.is_left { (x - width, x) } else { (x, x + width) };
        let covering = placed.iter().filter(|(start, end, _)| *start < to && *end > from);
        let row = covering.map(|(.., row)| row + 1).max().unwrap_or(0);
        if row < ROWS_MAX {
            mark.row = Some(row);
            placed.push((from, to, row));
        }
    }
}

/// Returns the action of a step with its name in scenario files.
fn occurrence(scenario: &Scenario, step: &StepOutcome) -> Occurrence {
    let action = step.action_in(scenario);
    let services = action.and_then(Action::service).map(str::to_owned).into_iter().collect();
    let mut name = step.keyword().replace('-', " ");
    if let (Some(Action::Report), Some(symptom)) = (action, &step.symptom) {
        name += &format!(" {}", symptom.replace('-', " "));
    }
    Occurrence { at: step.decided_at(), name, services }
}

/// Returns the faults that the action `chaos` injected.
fn random_faults(scenario: &Scenario, outcome: &Outcome) -> Vec<Occurrence> {
    let is_chaos = |step: &&StepOutcome| {
        matches!(step.action_in(scenario), Some(Action::Fault(FaultAction::Chaos(_))))
    };
    let chaos = outcome.steps.iter().filter(|step| step.taken).find(is_chaos);
    let Some(start) = chaos.map(StepOutcome::decided_at) else { return Vec::new() };
    // A fault of links has a record for each pair of machines.
    let mut steps: BTreeSet<&str> = BTreeSet::new();
    let random = outcome
        .faults
        .iter()
        .filter(|fault| fault.start > start && !fault.step.is_empty() && steps.insert(&fault.step));
    let occurrence = |fault: &FaultRecord| Occurrence {
        at: fault.start,
        name: fault.kind.clone(),
        services: Vec::new(),
    };
    random.map(occurrence).collect()
}

/// Returns the periods of outages.
pub fn phase_bands(report: &Report, clock: &ReplayClock) -> Vec<Band> {
    let band = |phase: &Period| {
        let (from, to) = (clock.percent(phase.start as f64), clock.percent(phase.end as f64));
        Band { name: band_name(phase), percent: from, width: to - from }
    };
    report.outcome.periods(report.scenario).iter().map(band).collect()
}

/// Returns the phase at each time.
pub fn phase_track(report: &Report, clock: &ReplayClock) -> Track {
    let mut track = Track::default();
    track.push(0.0, Health::Ok, "no outage");
    let periods = report.outcome.periods(report.scenario);
    for (n, period) in periods.iter().enumerate() {
        let (health, text) = match period.severity {
            Severity::Total => (Health::Down, "total outage"),
            Severity::Partial => (Health::Degraded, "partial outage"),
            _ => (Health::Degraded, "outage"),
        };
        track.push(clock.second(period.start as f64), health, text);
        let end = clock.second(period.end as f64);
        let next =
            periods.get(n + 1).map_or(clock.seconds(), |next| clock.second(next.start as f64));
        if end < next {
            track.push(
                end,
                Health::Ok,
                if n + 1 < periods.len() { "a break" } else { "recovered" },
            );
        }
    }
    track
}
