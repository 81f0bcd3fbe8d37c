//! Compares the phases of the recorded incident with those of the run.

use std::fmt::Write as _;

use super::text::{Paint, heading, paint, paragraph};
use crate::phases::{self, Phase};
use harness_scenario::outcome::{TimelineEntry, event_kind};
use harness_scenario::{Outcome, Scenario};

/// The width of a column with times.
const CLOCK_WIDTH: usize = 10;
/// Marks a time of the run that the scenario has set.
const INPUT: &str = "*";
/// A phase that begins within so many seconds of a step has its time from that step.
const NEAR_SECONDS: f64 = 60.0;

/// Renders the table; empty without a recorded incident or without the main act.
pub(super) fn phases(scenario: &Scenario, outcome: &Outcome) -> String {
    let main = &scenario.main_act().name;
    let nothing = scenario.phases.is_empty() && scenario.references.is_empty();
    if nothing || !outcome.acts.iter().any(|act| act.name == *main) {
        return String::new();
    }
    let mut page = String::new();
    let calendar = &scenario.calendar;
    heading(&mut page, "Recorded incident");
    let head = format!("  {:CLOCK_WIDTH$}{:CLOCK_WIDTH$}", "recorded", "run");
    let _ = writeln!(page, "{}", paint(Paint::DIM, head.trim_end()));
    let mut has_inputs = false;
    let mut time = |at: f64, is_input: bool| {
        has_inputs |= is_input;
        calendar.time(at) + if is_input { INPUT } else { "" }
    };
    let mut periods = outcome.periods(scenario);
    // An incident's end is compared with that of the outage, whatever fails afterwards.
    periods.iter_mut().for_each(|period| period.aftermath = None);
    let starts = phases::starts(&periods);
    for phase in &scenario.phases {
        let (what, kinds): (_, &[Phase]) = match phase.name.as_str() {
            "partial" => ("a partial outage begins", &[Phase::Partial]),
            "total" => ("a total outage begins", &[Phase::Total]),
            _ => ("the outage ends", &[Phase::PartlyRecovered, Phase::Recovered]),
        };
        let found = starts.iter().find(|found| kinds.contains(&found.phase));
        let simulated = found.map(|found| found.at as f64).map(|start| {
            let mut inputs = outcome.timeline.iter().filter(|entry| is_input(entry));
            time(start, inputs.any(|entry| (entry.at - start).abs() < NEAR_SECONDS))
        });
        let real = calendar.time(calendar.offset_of(phase.starts));
        row(&mut page, &real, simulated.as_deref(), what, &phase.source);
    }
    let _ = writeln!(page);
    for reference in &scenario.references {
        let real = calendar.offset_of(reference.at);
        let answers = |entry: &&TimelineEntry| Some(&entry.kind) == reference.kind.as_ref();
        let main_act = outcome.acts.iter().find(|act| act.name == *main);
        let since = main_act.map_or(0.0, |act| act.start);
        let found = outcome.timeline.iter().filter(|entry| entry.at >= since).find(answers);
        let simulated = found.map(|entry| time(entry.at, is_input(entry)));
        row(
            &mut page,
            &calendar.time(real),
            simulated.as_deref(),
            &reference.text,
            &reference.source,
        );
    }
    if has_inputs {
        let legend = "an input: the scenario sets the time of this step, or of one within a minute of \
                      it. The run decides what happens then, not when.";
        paragraph(&mut page, &format!("  {INPUT} "), 4, legend);
    }
    page
}

fn row(page: &mut String, real: &str, simulated: Option<&str>, text: &str, source: &str) {
    let simulated = simulated.unwrap_or("–");
    let first = format!("  {real:CLOCK_WIDTH$}{simulated:CLOCK_WIDTH$}");
    paragraph(page, &first, 2 + 2 * CLOCK_WIDTH, &format!("{text} [{source}]"));
}

/// The scenario sets when an operator begins, and with `within` when the last proxy restarts.
pub(crate) fn is_input(entry: &TimelineEntry) -> bool {
    entry.kind.starts_with("step.") || entry.kind == event_kind::MESH_RESTARTED
}
