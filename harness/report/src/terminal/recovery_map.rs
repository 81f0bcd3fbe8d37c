//! Renders a sweep over numbers as maps, with a line between recovery and collapse.

use std::fmt::Write as _;
use std::ops::Range;

use super::evidence::{assumed, note};
use super::text::{Paint, heading, paint, paragraph};
use super::{WIDTH, counted};
use crate::map_view::{LEGEND, MapView, views};
use harness_explore::assumptions::assumptions;
use harness_explore::sweep::{Recovery, RecoveryMap, SweepLine};
use harness_scenario::Scenario;

/// Renders the maps and the violations of their lines. It prints no share over all cells, which
/// would depend on the choice of the ranges.
pub fn recovery_maps(scenario: &Scenario, maps: &[RecoveryMap], lines: &[SweepLine]) -> String {
    let mut page = counted(lines.len(), "run") + "\n";
    for view in views(scenario, maps) {
        heading(&mut page, &view.title);
        note(&mut page, &view.evidence);
        grid(&mut page, &view);
        for sentence in &view.boundary {
            paragraph(&mut page, "  ", 4, sentence);
        }
        page.push('\n');
    }
    if let Some(first) = maps.first() {
        note(&mut page, LEGEND);
        assumed(&mut page, &assumptions(scenario, &first.key.settings));
    }
    for line in lines {
        for violation in &line.violations {
            let (seed, set) = (line.seed, line.key.settings.to_arguments(scenario));
            let text = format!("--seed {seed}{set}: {}: {}", violation.checker, violation.text);
            paragraph(&mut page, "  violated invariant: ", 4, &text);
        }
    }
    page
}

/// Adds the cells, in several blocks if they are wider than the page.
fn grid(page: &mut String, view: &MapView) {
    let first = widest(view.rows.iter().map(|row| &row.value).chain(&view.heads[..1]));
    let cells = view.rows.iter().flat_map(|row| &row.cells).map(|cell| &cell.text);
    let width = widest(cells.chain(&view.heads[1..]));
    let (count, fitting) =
        (view.heads.len() - 1, (WIDTH.saturating_sub(first + 3) / (width + 3)).max(1));
    for start in (0..count).step_by(fitting) {
        block(page, view, start..count.min(start + fitting), first, width);
    }
}

fn block(page: &mut String, view: &MapView, columns: Range<usize>, first: usize, width: usize) {
    let mut head = format!("  {:>first$}", view.heads[0]);
    for text in &view.heads[1..][columns.clone()] {
        let _ = write!(head, "   {text:width$}");
    }
    let _ = writeln!(page, "{}", paint(Paint::DIM, head.trim_end()));
    for row in &view.rows {
        let (mut rule, mut line) = (" ".repeat(first + 3), format!("  {:>first$}", row.value));
        for cell in &row.cells[columns.clone()] {
            rule += &if cell.has_boundary_above { "━" } else { " " }.repeat(width + 3);
            let style = match cell.result {
                None => Paint::DIM,
                Some(Recovery::Unharmed) => Paint::GOOD,
                Some(Recovery::Recovered) => Paint::WARN,
                Some(Recovery::Collapsed) => Paint::BAD,
            };
            let edge = if cell.has_boundary_left { '┃' } else { ' ' };
            let padding = " ".repeat(width - cell.text.chars().count());
            let _ = write!(line, " {edge} {}{padding}", paint(style, &cell.text));
        }
        for text in [rule.trim_end(), line.trim_end()].into_iter().filter(|text| !text.is_empty()) {
            let _ = writeln!(page, "{text}");
        }
    }
    page.push('\n');
}

fn widest<'t>(texts: impl Iterator<Item = &'t String>) -> usize {
    texts.map(|text| text.chars().count()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_explore::fixtures::{monzo, sweep::lines};

    fn page(cells: &[(&str, &str)]) -> String {
        let (scenario, lines) = (monzo(), lines(cells));
        let maps = RecoveryMap::all(&scenario, &lines, &[]).expect("maps");
        anstream::adapter::strip_str(&recovery_maps(&scenario, &maps, &lines)).to_string()
    }

    #[test]
    fn map_of_two_numbers_has_counts_and_a_boundary() {
        insta::assert_snapshot!(page(&[
            ("workers=3 reaction=0", "..."),
            ("workers=4 reaction=0", ".oo"),
            ("workers=5 reaction=0", "oo#"),
            ("workers=3 reaction=30", "ooo"),
            ("workers=4 reaction=30", "o##"),
            ("workers=5 reaction=30", "###"),
            ("workers=3 reaction=60", "###"),
            ("workers=4 reaction=60", "###"),
        ]));
    }

    #[test]
    fn map_of_one_number_names_every_change() {
        let page = page(&[("workers=3", "o"), ("workers=4", "#"), ("workers=9", ".")]);
        let changes = "collapse begins between workers=3 and 4, ends between workers=4 and 9";
        assert!(page.contains(changes), "{page}");
    }

    #[test]
    fn wide_map_keeps_all_cells_within_the_page() {
        let sets = Vec::from_iter((3..23).map(|n| format!("workers={n} reaction={n}")));
        let page = page(&Vec::from_iter(sets.iter().map(|set| (set.as_str(), "#"))));
        assert!(page.lines().all(|line| line.chars().count() <= WIDTH), "{page}");
        assert_eq!(page.matches("● 0/0/1").count(), 20);
    }
}
