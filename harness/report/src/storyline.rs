//! Selects, dates and numbers the story lines that the terminal and the HTML report show.

use std::collections::BTreeSet;
use std::ops::Range;

use harness_explore::counterfactual::Explanation;
use harness_explore::runs::RunSummary;
use harness_explore::story::{self, Basis, Line, LineKind};
use harness_scenario::Scenario;
use harness_scenario::outcome::ActSpan;
use harness_scenario::outcome::buckets::WIDTH;

/// The number of untested steps that a summary lists.
pub(crate) const UNTESTED_MAX: usize = 4;
/// The number of separate periods on a curve.
const PERIODS_MAX: usize = 6;
/// Deeper lines share an indentation. They still follow from the nearest shallower line.
const DEPTH_MAX: usize = 6;

/// A story line, ready to print.
pub(crate) struct Row {
    pub line: Line,
    /// The clock time, the day or `warm-up`. Empty for a note.
    pub time: String,
    /// The marker's label and its position on the curve.
    pub marker: Option<(char, i64)>,
    /// Identifies the feedback loop that the line is part of.
    pub feedback: Option<usize>,
}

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

/// Prepares `lines` for printing. `position` locates a time on the curve, and steps that are less
/// than `marker_width` apart share a marker.
pub(crate) fn rows(
    scenario: &Scenario,
    run: &RunSummary,
    lines: &[Line],
    marker_width: i64,
    position: impl Fn(f64) -> Option<i64>,
) -> Vec<Row> {
    let links = links(lines);
    let row = |(n, line): (usize, &Line)| {
        let first = (0..n).find(|it| leads(&links, *it, n) && leads(&links, n, *it));
        let mut line = line.clone();
        line.depth = line.depth.min(DEPTH_MAX);
        let time = line.at.map(|at| time(scenario, run, at)).unwrap_or_default();
        Row { time, marker: None, feedback: line.in_loop.then(|| first.unwrap_or(n)), line }
    };
    let mut rows = Vec::from_iter(lines.iter().enumerate().map(row));
    let untested = Vec::from_iter((0..lines.len()).filter(|n| lines[*n].kind == LineKind::InForce));
    if untested.len() > UNTESTED_MAX {
        let rest = &untested[UNTESTED_MAX - 1..];
        rest[1..].iter().rev().for_each(|n| drop(rows.remove(*n)));
        let text = format!("{} more steps", rest.len());
        rows[rest[0]] = row((0, &Line::new(LineKind::InForce, None, 0, text, Basis::Untested)));
    }
    let place = |Row { line, .. }: &Row| {
        let is_marked = matches!(line.kind, LineKind::Step | LineKind::InForce)
            || (line.kind == LineKind::End && line.depth == 0);
        position(line.at.filter(|_| is_marked)?)
    };
    let mut places = Vec::from_iter(BTreeSet::from_iter(rows.iter().filter_map(place)));
    places.dedup_by(|next, one| *next - *one < marker_width);
    let markers = Vec::from_iter(('1'..='9').chain('a'..='z').zip(places));
    for row in &mut rows {
        let near = |x| markers.iter().copied().find(|it| (it.1..it.1 + marker_width).contains(&x));
        row.marker = place(row).and_then(near);
    }
    // The chains of several outages stay together, even if their times interleave.
    if run.outages.len() > 1 { rows } else { in_time_order(rows) }
}

/// Sorts the unindented rows by time, each with the rows that follow from it. No row moves
/// above one of its causes, and no untested step above a linked one.
fn in_time_order(rows: Vec<Row>) -> Vec<Row> {
    let start = |tree: &[Row]| match tree[0].line.kind {
        LineKind::Violation => f64::MIN,
        _ => tree.iter().find_map(|it| it.line.at).unwrap_or(f64::MAX),
    };
    let mut keys: Vec<f64> = Vec::new();
    let mut linked = f64::MIN;
    for tree in rows.chunk_by(|_, next| next.line.depth > 0) {
        let causes = tree.iter().flat_map(|it| &it.line.causes);
        let mut key = causes.filter_map(|n| keys.get(*n).copied()).fold(start(tree), f64::max);
        match tree[0].line.kind {
            LineKind::Step => linked = linked.max(key),
            LineKind::InForce => key = key.max(linked),
            _ => {}
        }
        keys.resize(keys.len() + tree.len(), key);
    }
    let mut sorted = Vec::from_iter(keys.into_iter().zip(rows));
    sorted.sort_by(|one, other| one.0.total_cmp(&other.0));
    sorted.into_iter().map(|(_, row)| row).collect()
}

/// Returns the table of helpful changes: the change, the run's failed requests, and the result.
/// The first row is the unchanged run.
pub(crate) fn changes(found: &Explanation) -> Vec<[String; 3]> {
    let Some(all) = found.attribution().filter(|it| !it.changes.is_empty()) else {
        return Vec::new();
    };
    let failed =
        |count| if found.impact.is_empty() { "–".to_owned() } else { story::thousands(count) };
    let rows = all.changes.iter().map(|row| {
        let own = found.changes().find(|it| row.set == [format!("{}={}", it.factor, it.to)]);
        let caveat = match own {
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
        [row.text.clone(), failed(row.failed), result + caveat]
    });
    [["none (whole run)".to_owned(), failed(all.failed), String::new()]]
        .into_iter()
        .chain(rows)
        .collect()
}
