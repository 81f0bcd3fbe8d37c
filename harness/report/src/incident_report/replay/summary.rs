//! The replay as text: the parts that do not work at each time.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Part;
use super::step_marks::StepMark;
use super::track::{Health, Track};

/// The number of names in a line. Further parts are counted.
const NAMES_MAX: usize = 12;

/// The failures at a mark.
#[derive(Serialize)]
pub struct Line {
    pub time: String,
    pub step: String,
    pub failures: String,
}

/// Returns the failures over time, with a line of text for each kind of failure.
pub fn summary(boxes: &[Part], lines: &[Part]) -> Track {
    let parts: Vec<&Part> =
        boxes.iter().chain(lines).filter(|part| !part.name.is_empty()).collect();
    let mut times: Vec<f64> =
        parts.iter().flat_map(|part| &part.states.0).map(|(at, ..)| *at).collect();
    times.sort_by(f64::total_cmp);
    times.dedup();
    let mut track = Track::default();
    for at in times {
        let failures = failures(&parts, at);
        let (health, text) = match failures.is_empty() {
            true => (Health::Ok, "No component fails.".to_owned()),
            false => (Health::Degraded, failures.join("\n")),
        };
        track.push(at, health, text);
    }
    track
}

/// Returns the failures at each mark.
pub fn transcript(marks: &[StepMark], summary: &Track) -> Vec<Line> {
    let line = |mark: &StepMark| Line {
        time: mark.time.clone(),
        step: mark.label.clone(),
        failures: summary.at(mark.at).map_or_default(|(_, _, text)| text.replace('\n', "; ")),
    };
    marks.iter().map(line).collect()
}

/// Lists the parts that do not work, grouped by their state.
fn failures(parts: &[&Part], second: f64) -> Vec<String> {
    let mut groups: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for part in parts {
        let Some((_, health, text)) = part.states.at(second) else { continue };
        if matches!(health, Health::Degraded | Health::Down | Health::Off) {
            let state = if part.kind == "journey" { "failing requests" } else { text.as_str() };
            groups.entry(state).or_default().push(&part.name);
        }
    }
    let line = |(state, mut names): (&str, Vec<&str>)| {
        let more = names.len().saturating_sub(NAMES_MAX);
        names.truncate(NAMES_MAX);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        format!("{state}: {}{more}", names.join(", "))
    };
    groups.into_iter().map(line).collect()
}
