//! The bands above the timeline: latent conditions, and time windows of steps.

use serde::Serialize;

use super::axis::{Axis, round};
use super::{Report, cause_text};
use crate::terminal::duration;
use harness_explore::counterfactual::latent_timeline::{
    LatentCondition, untested_latent_conditions,
};

/// A period in a row.
#[derive(Serialize)]
pub struct Band {
    /// `latent`: before the first symptom. `revealed`: after it and the first effect. `window`: the times
    /// at which a step leads to the explained severity.
    pub class: &'static str,
    pub row: usize,
    pub x: f64,
    pub width: f64,
    pub text: String,
    /// The text at the start of the band.
    pub label: String,
}

/// The number of latent conditions. The earliest ones are drawn.
const CONDITIONS_MAX: usize = 6;
/// The length of a label. The title has the whole text.
const LABEL_CHARACTERS: usize = 90;

/// Returns the latent conditions: those of the explanation of the run, whose effects are tested, or
/// else those that the timeline suggests.
pub fn latent(report: &Report) -> Vec<LatentCondition> {
    cause_text::explanation(report).map_or_else(
        || untested_latent_conditions(report.scenario, report.outcome),
        |found| found.latent_conditions.clone(),
    )
}

/// Returns the bands of a run, ordered by row.
pub fn bands(report: &Report, axis: &Axis) -> Vec<Band> {
    let outcome = report.outcome;
    let calendar = &report.scenario.calendar;
    let end = outcome.acts.last().map_or(0.0, |act| act.end);
    let mut bands = Vec::new();
    let mut row = 0;
    let mut band = |row: usize, class, from: f64, to: f64, text: String, label: String| {
        let (x, end) = (axis.x(from), axis.x(to));
        bands.push(Band { class, row, x: round(x), width: round((end - x).max(2.0)), text, label });
    };
    for one in latent(report).into_iter().take(CONDITIONS_MAX) {
        let when = |at: f64| format!("{} {}", calendar.date(at), calendar.time(at));
        let end = one.ended.as_ref().map_or(end, |(at, _)| *at);
        let until = one.latent_until().unwrap_or(end);
        let start = format!("{}{}: {}", one.on, one.caveat(), one.what);
        let noticed = one.noticed.as_ref();
        let noticed =
            noticed.map_or_default(|(at, text)| format!("; noticed {}: {text}", when(*at)));
        let unrevealed = if one.revealed.is_none() { noticed.as_str() } else { "" };
        let age = duration(until - one.since);
        let text = format!("latent from {} for {age}: {start}{unrevealed}", when(one.since));
        let label = match start.char_indices().nth(LABEL_CHARACTERS) {
            Some((end, _)) => format!("{} …", &start[..start[..end].rfind(' ').unwrap_or(end)]),
            None => start,
        };
        band(row, "latent", one.since, until, text, label);
        if let Some((at, effect)) = &one.revealed {
            let text = format!("{} {}: {effect}{noticed}", one.relation(), when(*at));
            band(row, "revealed", at.max(until), end, text, String::new());
        }
        row += 1;
    }
    for window in
        cause_text::explanation(report).into_iter().flat_map(|explanation| &explanation.windows)
    {
        let text = window.describe(calendar);
        let label = format!("time window of {}", window.factor);
        band(row, "window", window.earliest as f64, window.latest as f64, text, label);
        row += 1;
    }
    bands
}
