//! The success ratio of each journey over time, with one character per minute or more.

use std::fmt::Write as _;

use super::text::{Paint, heading, paint, thousands};
use harness_scenario::outcome::buckets::Bucket;
use harness_scenario::outcome::{ActSpan, JourneyOutcome};
use harness_scenario::{Outcome, Scenario};

/// From a success ratio of 0 to 1.
pub(super) const BLOCKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The width of the summary behind a sparkline: ` 82.0 % of 24,000`.
const SUMMARY_WIDTH: usize = 20;

/// Renders a sparkline for every journey over the last act.
pub(super) fn sparklines(scenario: &Scenario, outcome: &Outcome) -> String {
    let Some(act) = outcome.main_period().filter(|_| !outcome.journeys.is_empty()) else {
        return String::new();
    };
    let names = outcome.journeys.iter().map(|journey| journey.name.chars().count());
    let name_width = names.max().unwrap_or(0);
    let room = super::width().saturating_sub(2 + name_width + 1 + SUMMARY_WIDTH).max(10);
    let minutes = ((act.end - act.start) / 60.0).ceil().max(1.0) as usize;
    let step = minutes.div_ceil(room);
    let columns = minutes.div_ceil(step);

    let mut page = String::new();
    let each = if step == 1 { "minute".to_owned() } else { format!("{step} minutes") };
    let all = match outcome.acts.first().is_some_and(|first| first.start < act.start) {
        true => format!(" from act {} on, with totals for all acts", act.name),
        false => String::new(),
    };
    heading(&mut page, &format!("Success ratio per {each}{all}"));
    for journey in &outcome.journeys {
        let sparkline: String = (0..columns).map(|n| cell(journey, &act, n, step)).collect();
        let share = format!("{:5.1} %", journey.success_ratio * 100.0);
        let of = format!("of {}", thousands(journey.requests));
        let share = paint(Paint::DIM, &format!("{share} {of}"));
        let _ = writeln!(page, "  {:name_width$} {sparkline} {share}", journey.name);
    }
    let _ = writeln!(page, "  {:name_width$} {}", "", axis(scenario, &act, columns, step));
    page
}

fn cell(journey: &JourneyOutcome, act: &ActSpan, n: usize, step: usize) -> String {
    let from = act.start + (n * step * 60) as f64;
    let to = from + (step * 60) as f64;
    let inside = journey.buckets.iter().filter(|bucket| {
        let start = bucket.start as f64;
        start >= from && start < to
    });
    let Some(ratio) = Bucket::sum(inside).ratio() else { return " ".to_owned() };
    let style = match ratio {
        r if r >= 0.95 => Paint::GOOD,
        r if r >= 0.5 => Paint::WARN,
        _ => Paint::BAD,
    };
    let block = BLOCKS[((ratio * 7.999) as usize).min(7)];
    paint(style, &block.to_string())
}

/// Renders the clock times under the sparklines.
fn axis(scenario: &Scenario, act: &ActSpan, columns: usize, step: usize) -> String {
    let mut axis = String::new();
    let mut width = 0;
    for column in (0..columns).step_by(15) {
        let clock = scenario.calendar.minute(act.start + (column * step * 60) as f64);
        let tick = format!("╵{clock}");
        axis.push_str(&" ".repeat(column - width));
        axis.push_str(&tick);
        width = column + tick.chars().count();
    }
    paint(Paint::DIM, &axis)
}
