//! What the simulated servers have complained about, which is often the cause of a failure.

use std::collections::BTreeMap;

use harness_sim::Event;

use super::journal::line;

/// One symptom can have many subjects, and must not crowd out the cause.
const LINES_PER_KIND: usize = 3;

/// Returns a section of a report, with the first of each series of warnings that differ only in numbers.
pub(crate) fn describe(warnings: &[Event]) -> String {
    let mut kinds = BTreeMap::<_, Vec<(String, &Event, usize)>>::new();
    for event in warnings {
        let words = event.message.replace(|letter: char| letter.is_ascii_digit(), "");
        let series = kinds.entry(&event.kind).or_default();
        match series.iter_mut().find(|(known, ..)| *known == words) {
            Some((.., count)) => *count += 1,
            None => series.push((words, event, 1)),
        }
    }
    let mut shown = Vec::from_iter(kinds.values().flat_map(|it| it.iter().take(LINES_PER_KIND)));
    shown.sort_by_key(|(_, event, _)| event.id);
    let lines = shown.iter().map(|(_, Event { at, process, machine, message, .. }, count)| {
        let times = if *count > 1 { format!(" ({count} times)") } else { String::new() };
        line(*at, &format!("{process} on {machine}: {message}{times}"))
    });
    match String::from_iter(lines) {
        lines if lines.is_empty() => lines,
        lines => format!("warnings of the simulated servers:\n{lines}\n"),
    }
}
