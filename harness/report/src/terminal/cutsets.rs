//! Renders cut sets, safe sets and fixes.

use std::fmt::Write as _;

use super::evidence::{assumed, note};
use super::table::Table;
use super::text::{Paint, command, heading, paint, paragraph};
use super::{assumption_legend, mark_assumption, skipped};
use harness_explore::scenario_cutsets::condition::{self, Condition};
use harness_explore::scenario_cutsets::{CutSetAnalysis, CutSetSearchReport};
use harness_scenario::lists::distinct;
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, escape};

/// Renders the page.
pub fn cut_sets(scenario: &Scenario, found: &CutSetAnalysis) -> String {
    let mut page = String::new();
    let target = &found.describe_target();
    let name = escape::terminal(&found.scenario);
    let _ = writeln!(page, "{name}: conditions for {}\n", paint(Paint::BAD, target));
    assumed(&mut page, &found.assumptions);
    if found.searches.iter().any(|search| !search.cuts.is_empty()) {
        matrix(&mut page, scenario, found);
    } else {
        let mut text = format!("The search found no cut set for {target}.");
        if found.searches.iter().any(|search| !search.result.is_complete()) {
            text += " The result is undecided: some combinations reach it with only some seeds, \
                     are inconclusive, or were not evaluated.";
        } else if found.target > Severity::Degraded {
            text += " Use `--target` to select a lower severity, such as the one that `anatomy run` reports.";
        }
        paragraph(&mut page, "  ", 2, &text);
        page.push('\n');
    }
    for (letter, search) in ('A'..).zip(&found.searches) {
        sets(&mut page, scenario, letter, search);
    }
    skipped(&mut page, &found.skipped);
    page
}

/// Renders the factors of the cut sets of all searches, with one column per cut set.
fn matrix(page: &mut String, scenario: &Scenario, found: &CutSetAnalysis) {
    heading(page, "Minimal cut sets");
    let axes = found.searches.iter().flat_map(|search| &search.factors);
    let names = distinct(axes.map(|axis| axis.name.as_str()));
    let columns: Vec<(String, &CutSetSearchReport, &[Condition])> = ('A'..)
        .zip(&found.searches)
        .flat_map(|(letter, search)| {
            let cuts = search.cuts.iter().enumerate();
            cuts.map(move |(n, cut)| (format!("{letter}{}", n + 1), search, &cut.conditions[..]))
        })
        .collect();
    let width = names.iter().map(|name| mark_assumption(scenario, name).len()).max().unwrap_or(0);
    let heads: String = columns.iter().map(|(head, ..)| format!(" {head:>3}")).collect();
    let dim = Paint::DIM;
    let _ = writeln!(page, "  {:width$} {dim}{heads}{dim:#}", "");
    for name in names {
        let mark = |(_, search, conditions): &(String, &CutSetSearchReport, &[Condition])| {
            match condition::of(conditions, name) {
                Some(true) => "   ●",
                Some(false) => "   ○",
                None if search.factors.iter().any(|axis| axis.name == name) => "   ·",
                None => "   !",
            }
        };
        let marks: String = columns.iter().map(mark).collect();
        let _ = writeln!(page, "  {:width$} {marks}", mark_assumption(scenario, name));
    }
    let _ = writeln!(
        page,
        "  {dim}● must be present   ○ must be absent   · not in this cut set   ! not varied{dim:#}"
    );
    levels(page, found);
    assumption_legend(page, scenario);
}

/// Adds the levels that mean present and absent, except for `on` and `off`, and describes steps.
fn levels(page: &mut String, found: &CutSetAnalysis) {
    let axes = found.searches.iter().flat_map(|search| &search.factors);
    let legend = axes.filter_map(|axis| match (&*axis.what, &*axis.present, &*axis.absent) {
        ("", "on", "off") => None,
        ("", present, absent) => Some(format!("{}: {present} or {absent}", axis.name)),
        (what, ..) => Some(format!("{}: {what}", axis.name)),
    });
    note(page, &distinct(legend).join(" · "));
}

fn sets(page: &mut String, scenario: &Scenario, letter: char, search: &CutSetSearchReport) {
    heading(page, &format!("{letter}: {}", search.name));
    if search.conditioned {
        let doc = scenario.rare_event.as_ref().map_or("", |event| event.doc.as_str());
        paragraph(page, "  ", 2, &format!("on seeds with the rare event: {doc}"));
    }
    for (n, cut) in search.cuts.iter().enumerate() {
        let since = cut.since.map(|at| format!(", since {}", scenario.calendar.time(at as f64)));
        let head = format!("{letter}{} of order {}{}", n + 1, cut.order, since.unwrap_or_default());
        let _ = writeln!(page, "  {}", paint(Paint::HEAD, &head));
        paragraph(page, "    ", 4, &search.describe_conditions(&cut.conditions));
        paragraph(page, "    ", 4, &cut.describe_evidence());
        if !cut.unproven.is_empty() {
            let unproven =
                format!("not proven necessary: {}", search.describe_conditions(&cut.unproven));
            paragraph(page, "    ", 4, &unproven);
        }
        for swap in &cut.swaps {
            paragraph(page, "    ", 4, &swap.describe());
        }
        for window in &cut.windows {
            paragraph(page, "    ", 4, &window.describe(&scenario.calendar));
        }
        command(page, 4, &cut.replay);
    }
    for limit in search.describe_limits() {
        paragraph(page, "  ", 4, &limit);
    }
    let mut safe = Table::new(&[
        "failing seeds",
        "change, with other factors present and other barriers absent",
    ]);
    for one in &search.safe {
        let share = one.seen.map_or("inferred".to_owned(), |share| share.to_string());
        let without_event =
            one.describe_missing_event().map_or_default(|text| format!(" ({text})"));
        let changes = Some(search.describe_changes(&one.without)).filter(|text| !text.is_empty());
        safe.row([share, changes.unwrap_or_else(|| "none".to_owned()) + &without_event]);
    }
    let mut fixes =
        Table::new(&["cost", "failing new seeds", "fix (breaks every cut set that was found)"]);
    for fix in &search.fixes {
        let fresh = fix.fresh.map_or("untested".to_owned(), |fresh| fresh.to_string());
        fixes.row([fix.cost.to_string(), fresh, search.describe_changes(&fix.changes)]);
    }
    for table in [safe, fixes].iter().filter(|table| !table.is_empty()) {
        *page += &format!("\n{}", table.text());
    }
    page.push('\n');
    note(page, &search.describe_cells());
}
