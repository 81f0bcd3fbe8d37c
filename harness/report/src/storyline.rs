//! Selects and dates the story lines that the terminal and the HTML report show.

use std::collections::BTreeSet;
use std::ops::Range;

use harness_explore::counterfactual::Explanation;
use harness_explore::runs::RunSummary;
use harness_explore::story::{self, Basis, Line, LineKind};
use harness_scenario::Scenario;
use harness_scenario::outcome::ActSpan;
use harness_scenario::outcome::buckets::WIDTH;

/// The number of untested steps that the drawing of the graph has.
pub(crate) const UNTESTED_MAX: usize = 4;
/// The number of separate periods on a curve.
const PERIODS_MAX: usize = 6;
/// Times have no seconds if the last acts take more seconds than this.
const LONG_RUN: i64 = 3600;

/// Returns the tested lines if `found` has any, and otherwise the recorded ones.
pub(crate) fn lines(
    scenario: &Scenario,
    run: &RunSummary,
    found: Option<&Explanation>,
) -> Vec<Line> {
    if let Some(attribution) = found.and_then(Explanation::attribution) {
        return attribution.lines.clone();
    }
    // Earlier releases stored their conclusions only as sentences.
    let tested = found.iter().flat_map(|it| &it.story).filter(|it| it.basis == Basis::Tested);
    let notes = tested.map(|it| Line::new(LineKind::Note, None, 0, it.text.clone(), it.basis));
    story::lines(scenario, run).into_iter().chain(notes).collect()
}

/// Returns the stretches of consecutive acts that a curve covers: the last one, and those with an
/// outage or a degradation. Their bounds are bucket bounds.
pub(crate) fn periods(run: &RunSummary) -> Vec<Range<i64>> {
    let width = WIDTH as f64;
    let bounds = |acts: &[ActSpan]| {
        let (start, end) = (acts[0].start / width, acts[acts.len() - 1].end.round() / width);
        start.floor() as i64 * WIDTH..end.ceil() as i64 * WIDTH
    };
    let mut all = Vec::from_iter(run.acts.chunk_by(|a, b| b.start - a.end < width).map(bounds));
    let last = all.pop();
    let failures = || run.outages.iter().chain(&run.degradation);
    all.retain(|period| failures().any(|it| it.start < period.end && period.start < it.end));
    all.truncate(PERIODS_MAX - 1);
    all.into_iter().chain(last).collect()
}

/// Formats a line's time. A time on an earlier day than the last act is only that day.
pub(crate) fn time(scenario: &Scenario, run: &RunSummary, at: f64) -> String {
    let calendar = &scenario.calendar;
    match (run.acts.first(), periods(run).last()) {
        (Some(first), _) if at < first.start.floor() => "warm-up".to_owned(),
        (_, Some(main))
            if at < main.start as f64 && calendar.date(at) != calendar.date(main.start as f64) =>
        {
            calendar.day(at)
        }
        _ => calendar.time(at),
    }
}

/// Returns the links between lines, as pairs of a cause and its effect.
pub(crate) fn links(lines: &[Line]) -> Vec<(usize, usize)> {
    let all =
        lines.iter().enumerate().flat_map(|(to, it)| it.causes.iter().map(move |from| (*from, to)));
    all.filter(|(from, to)| from != to && *from < lines.len()).collect()
}

/// Returns whether a path of one or more links leads from `from` to `to`.
pub(crate) fn leads(links: &[(usize, usize)], from: usize, to: usize) -> bool {
    let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
    while let Some(node) = open.pop() {
        open.extend(links.iter().filter(|it| it.0 == node && seen.insert(it.1)).map(|it| it.1));
    }
    seen.contains(&to)
}

/// Formats a clock time, as precisely as the length of the run calls for.
pub(crate) fn clock(scenario: &Scenario, run: &RunSummary, at: f64) -> String {
    match periods(run).last() {
        Some(main) if main.end - main.start > LONG_RUN => scenario.calendar.minute(at),
        _ => scenario.calendar.time(at),
    }
}

/// Returns the table of helpful changes: the change, the run's failed requests and severity, and the result.
/// The first row is the unchanged run.
pub(crate) fn changes(found: &Explanation) -> Vec<[String; 4]> {
    let Some(all) = found.attribution().filter(|it| !it.changes.is_empty()) else {
        return Vec::new();
    };
    let failed =
        |count| if found.impact.is_empty() { "–".to_owned() } else { story::thousands(count) };
    let rows = all.changes.iter().map(|row| {
        let own = found.changes().find(|it| row.set == [it.setting()]);
        let caveat = match own {
            _ if row.directed => "",
            Some(own) if own.rare_event_differs => "; the rare event differs",
            Some(own) if own.is_mediated(found.reaches) => "; responders act differently",
            _ => "",
        };
        let result = match row.seeds {
            Some((hits, all @ 1..)) if hits == all => {
                format!("{} ({hits} of {all} other seeds)", row.effect)
            }
            _ => row.result(),
        };
        [row.text.clone(), failed(row.failed), row.severity.name().to_owned(), result + caveat]
    });
    [[
        "none (whole run)".to_owned(),
        failed(all.failed),
        found.severity.name().to_owned(),
        String::new(),
    ]]
    .into_iter()
    .chain(rows)
    .collect()
}

/// Lists the changes that no experiment has decided.
pub(crate) fn undecided(found: &Explanation) -> Option<String> {
    let all = &found.attribution()?.undecided;
    (!all.is_empty())
        .then(|| format!("{}: each also alters the rare event, perhaps by chance", all.join(", ")))
}
