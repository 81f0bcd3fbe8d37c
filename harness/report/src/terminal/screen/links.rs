//! Prints a story with one link per line, and brackets its feedback loops.

use std::fmt::Write as _;

use crate::storyline::Row;
use crate::terminal::WIDTH;
use crate::terminal::text::{Paint, paint, wrap};
use harness_explore::story::{Basis, LineKind};

/// The end of a loop's first line.
const LOOP_START: &str = " ◄─┐ loop";

/// One printed line.
struct Printed {
    /// The styled marker and time.
    margin: String,
    text: String,
    /// The loop that this line belongs to, if it starts a row.
    feedback: Option<usize>,
}

/// Renders the rows.
pub(super) fn render(rows: &[Row]) -> String {
    let time_width = rows.iter().map(|it| it.time.chars().count()).max().unwrap_or(0).max(8);
    let has_tests = rows.iter().any(|it| it.line.basis == Basis::Tested);
    let margin_width = time_width + if has_tests { 5 } else { 4 };
    let mut lines = Vec::new();
    for (n, Row { line, time, marker, feedback }) in rows.iter().enumerate() {
        let lead = match line.depth {
            0 => String::new(),
            depth => format!("{}→ ", "  ".repeat(depth - 1)),
        };
        let text = match (line.kind, line.basis) {
            (LineKind::InForce, _) | (_, Basis::Untested) => format!("untested: {}", line.text),
            _ => line.text.clone(),
        };
        let check = match line.basis {
            Basis::Tested => paint(Paint::GOOD, "✓"),
            _ => " ".repeat(usize::from(has_tests)),
        };
        let has_loop = |rows: &[Row]| rows.iter().any(|it| it.feedback.is_some());
        let bracket = if has_loop(&rows[..=n]) && has_loop(&rows[n..]) { LOOP_START } else { "" };
        let indent = lead.chars().count();
        let mut parts =
            wrap(&text, WIDTH - margin_width - indent - bracket.chars().count()).into_iter();
        let marker = paint(Paint::ACTOR, &marker.map_or(' ', |it| it.0).to_string());
        let time = paint(Paint::DIM, &format!("{time:time_width$}"));
        lines.push(Printed {
            margin: format!("{marker} {time} {check} "),
            text: lead + &parts.next().unwrap_or_default(),
            feedback: *feedback,
        });
        lines.extend(parts.map(|part| Printed {
            margin: " ".repeat(margin_width),
            text: format!("{:indent$}{part}", ""),
            feedback: None,
        }));
    }
    bracket_loops(&mut lines);
    lines.iter().fold(String::new(), |mut page, line| {
        let _ = writeln!(page, "{}{}", line.margin, line.text);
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
