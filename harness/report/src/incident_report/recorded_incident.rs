//! Compares the moments of the recorded incident with the run.

use serde::Serialize;

use super::Report;
use crate::terminal::phases::is_input;
use harness_scenario::outcome::TimelineEntry;

/// A moment of the recorded incident.
#[derive(Clone, Debug, Serialize)]
pub struct RecordedMoment {
    /// The number in the drawing.
    pub number: usize,
    /// The time in seconds from the scenario's zero.
    pub at: f64,
    /// The clock time.
    pub recorded: String,
    /// The clock time of the same event in the run, if it occurred.
    pub simulated: Option<String>,
    /// The difference between the two times; negative if the run was earlier. An input has none.
    pub delay: Option<String>,
    /// The description.
    pub text: String,
    /// The public report.
    pub source: String,
}

/// Returns the recorded moments, if the run reached the main act.
pub fn recorded_moments(report: &Report) -> Vec<RecordedMoment> {
    let Report { scenario, outcome, .. } = report;
    let main = &scenario.main_act().name;
    let Some(act) = outcome.acts.iter().find(|act| act.name == *main) else { return Vec::new() };
    let clock = |at: f64| scenario.calendar.time(at);
    let mut moments = Vec::new();
    for (n, reference) in scenario.references.iter().enumerate() {
        let at = scenario.calendar.offset_of(reference.at);
        let is_same = |entry: &&TimelineEntry| Some(&entry.kind) == reference.kind.as_ref();
        let found = outcome.timeline.iter().filter(|entry| entry.at >= act.start).find(is_same);
        moments.push(RecordedMoment {
            number: n + 1,
            at,
            recorded: clock(at),
            simulated: found
                .map(|entry| clock(entry.at) + if is_input(entry) { " (input)" } else { "" }),
            delay: found
                .filter(|entry| !is_input(entry))
                .map(|entry| format!("{:+.0} s", entry.at - at)),
            text: reference.text.clone(),
            source: reference.source.clone(),
        });
    }
    moments
}
