//! Prints the timeline, and brackets its feedback loops.

use std::fmt::Write as _;

use crate::story_rows::{Item, Row};
use crate::terminal::text::{Paint, paint, wrap};
use crate::terminal::width;
use harness_explore::story::{Basis, LineKind};

/// The end of a loop's first line.
const LOOP_START: &str = " ◄─┐ loop";
/// One level of indentation, with and without a further effect of the same cause below.
const STEM: [&str; 2] = ["│  ", "   "];

/// One printed line.
struct Printed {
    /// The styled time and check mark.
    margin: String,
    text: String,
    /// The loop that this line belongs to, if it starts a row.
    feedback: Option<usize>,
}

/// Returns the text that joins `next` to the row before it, if they can share a line.
fn joint(row: &Row, next: &Row, after: &[Item]) -> Option<&'static str> {
    let is_same = row.time == next.time && next.day.is_empty() && row.line.basis == next.line.basis;
    if !is_same || row.feedback.is_some() || next.feedback.is_some() {
        return None;
    }
    let lines = [&row.line, &next.line];
    if lines.iter().all(|it| it.kind == LineKind::InForce)
        || lines.iter().all(|it| it.kind == LineKind::End && it.step.is_none() && it.depth == 0)
    {
        return Some("; ");
    }
    // An arrow below the line continues from its end, so `row` must have no other effect there.
    (next.line.depth > row.line.depth && !has_sibling(next.line.depth, after)).then_some(" → ")
}

/// Whether the cause of a row at `depth` has another effect among the rows `after` it.
fn has_sibling(depth: usize, after: &[Item]) -> bool {
    let mut depths = after.iter().filter_map(as_row).map(|row| row.line.depth);
    depths.find(|other| *other <= depth) == Some(depth)
}

/// Draws the lines that connect a row to its cause. `last` has the two forms of its own level.
fn branches(depth: usize, after: &[Item], last: [&str; 2]) -> String {
    let levels = (1..=depth).map(|level| {
        let forms = if level == depth { last } else { STEM };
        forms[usize::from(!has_sibling(level, after))]
    });
    levels.collect()
}

fn as_row(item: &Item) -> Option<&Row> {
    match item {
        Item::Row(row) => Some(row),
        Item::Phase(_) => None,
    }
}

/// Puts simultaneous steps or recoveries, and chains of immediate effects, on one line.
fn join(items: &mut Vec<Item>) {
    for n in (1..items.len()).rev() {
        if let [Item::Row(row), Item::Row(next), after @ ..] = &mut items[n - 1..]
            && let Some(joint) = joint(row, next, after)
        {
            row.line.text += &format!("{joint}{}", next.line.text);
            for item in after {
                match item {
                    Item::Row(it) if it.line.depth > next.line.depth => it.line.depth -= 1,
                    Item::Row(_) => break,
                    Item::Phase(_) => {}
                }
            }
            items.remove(n);
        }
    }
}

/// Renders the timeline.
pub(super) fn render(mut items: Vec<Item>) -> String {
    join(&mut items);
    let rows = || items.iter().filter_map(as_row);
    let day_width = rows().map(|it| it.day.len()).fold(1, usize::max);
    let time_width = rows().map(|it| it.time.len()).fold(0, usize::max);
    let has_tests = rows().any(|it| it.line.basis == Basis::Tested);
    let margin_width = day_width + time_width + 3 + usize::from(has_tests);
    let has_loop = |items: &[Item]| items.iter().filter_map(as_row).any(|it| it.feedback.is_some());
    let mut lines = Vec::new();
    for (n, item) in items.iter().enumerate() {
        let Row { line, day, time, feedback } = match item {
            Item::Row(row) => row,
            Item::Phase(heading) => {
                let (left, right) = heading.split_at(margin_width.min(heading.len()));
                let is_inside = has_loop(&items[..n]) && has_loop(&items[n..]);
                // A bracket is aligned with the text, so the margin must keep its width there.
                let (margin, text) = match is_inside {
                    true => (format!("{left:margin_width$}"), right.to_owned()),
                    false => (paint(Paint::HEAD, heading), String::new()),
                };
                lines.push(Printed { margin, text, feedback: None });
                continue;
            }
        };
        let lead = branches(line.depth, &items[n + 1..], ["├→ ", "└→ "]);
        let hanging = branches(line.depth, &items[n + 1..], STEM);
        let check = match line.basis {
            Basis::Tested => paint(Paint::GOOD, "✓"),
            _ => " ".repeat(usize::from(has_tests)),
        };
        let bracket = if has_loop(&items[..=n]) && has_loop(&items[n..]) { LOOP_START } else { "" };
        let indent = lead.chars().count();
        let mut parts =
            wrap(&line.text, width() - margin_width - indent - bracket.chars().count()).into_iter();
        let time = paint(Paint::DIM, &format!("{day:day_width$} {time:time_width$}"));
        lines.push(Printed {
            margin: format!("{time} {check} "),
            text: lead + &parts.next().unwrap_or_default(),
            feedback: *feedback,
        });
        lines.extend(parts.map(|part| Printed {
            margin: " ".repeat(margin_width),
            text: format!("{hanging}{part}"),
            feedback: None,
        }));
    }
    bracket_loops(&mut lines);
    lines.iter().fold(String::new(), |mut page, line| {
        let _ = writeln!(page, "{}", format!("{}{}", line.margin, line.text).trim_end());
        page
    })
}

fn bracket_loops(mut lines: &mut [Printed]) {
    while let Some(first) = lines.iter().position(|it| it.feedback.is_some()) {
        let own = lines[first].feedback;
        let last = lines.iter().rposition(|it| it.feedback == own).unwrap_or(first);
        let (span, rest) = lines[first..].split_at_mut(last - first + 1);
        let width = span.iter().map(|it| it.text.chars().count()).max().unwrap_or(0);
        for (n, line) in (first..).zip(span) {
            let bracket = match (n == first, n == last) {
                (true, true) => " ◄── loop",
                (true, false) => LOOP_START,
                (false, true) => " ──┘",
                _ if line.feedback == own => " ──┤",
                _ if line.feedback.is_some() => "   │ loop",
                _ => "   │",
            };
            line.text = format!("{:width$}{}", line.text, paint(Paint::BAD, bracket));
        }
        lines = rest;
    }
}
