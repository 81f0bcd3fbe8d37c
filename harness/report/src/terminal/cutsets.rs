//! Renders cut sets, safe sets and fixes.

use std::fmt::Write as _;

use super::table::Table;
use super::text::{Paint, command, heading, paint, paragraph};
use super::{assumption_legend, mark_assumption, skipped};
use harness_analysis::cutsets::Replication;
use harness_analysis::stats::{Sprt, Verdict, wilson};
use harness_explore::scenario_cutsets::condition::{self, Condition};
use harness_explore::scenario_cutsets::{CutSetAnalysis, CutSetSearchReport};
use harness_scenario::Scenario;
use harness_scenario::outcome::Severity;

/// Renders the page.
pub fn cut_sets(scenario: &Scenario, found: &CutSetAnalysis) -> String {
    let mut page = String::new();
    let target = found.target.name();
    let _ = writeln!(page, "{}: conditions for {}\n", found.scenario, paint(Paint::BAD, target));
    if found.searches.iter().any(|search| !search.cuts.is_empty()) {
        matrix(&mut page, scenario, found);
    } else {
        let mut text =
            format!("The search found no combination of factors that leads to {target}.");
        if found.searches.iter().any(|search| search.result.verdicts.undetermined > 0) {
            text += " Some combinations are undetermined: they may reach it with a part of the seeds. \
                     `anatomy sweep` shows the share.";
        }
        if found.target > Severity::Degraded {
            text += " `--target` selects a lower severity, for example that of `anatomy run`.";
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
    let mut names: Vec<&str> = Vec::new();
    for search in &found.searches {
        for axis in &search.factors {
            if !names.contains(&axis.name.as_str()) {
                names.push(&axis.name);
            }
        }
    }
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
        "  {dim}● present · ○ absent · ! the same in the whole search · · irrelevant{dim:#}"
    );
    levels(page, found);
    assumption_legend(page, scenario);
}

/// Adds the levels that mean present and absent, except for `on` and `off`.
fn levels(page: &mut String, found: &CutSetAnalysis) {
    let mut legend: Vec<String> = Vec::new();
    for axis in found.searches.iter().flat_map(|search| &search.factors) {
        let one = format!("{}: {} or {}", axis.name, axis.present, axis.absent);
        if (axis.present.as_str(), axis.absent.as_str()) != ("on", "off") && !legend.contains(&one)
        {
            legend.push(one);
        }
    }
    let dim = Paint::DIM;
    let _ = write!(page, "{dim}");
    paragraph(page, "  ", 2, &legend.join(" · "));
    let _ = writeln!(page, "{dim:#}");
}

/// Describes whether new seeds give the `wanted` verdict, with the shares of failures that decide it.
fn verdict(replication: Replication, wanted: Verdict, test: Option<Sprt>) -> String {
    let name = replication.name();
    let Some(test) = test else { return name.to_owned() };
    let (safe, failing) = (test.p0 * 100.0, test.p1 * 100.0);
    match (replication, wanted) {
        (Replication::Undecided, _) => format!("{name} between {safe:.0} and {failing:.0} %"),
        (Replication::Refuted, Verdict::Fail) => format!("{name}, below {failing:.0} %"),
        (Replication::Refuted, _) => format!("{name}, above {safe:.0} %"),
        (Replication::Confirmed, Verdict::Fail) => format!("{name} above {safe:.0} %"),
        (Replication::Confirmed, _) => format!("{name} below {failing:.0} %"),
    }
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
        paragraph(page, "    ", 4, &condition::all(&cut.conditions));
        let held = verdict(cut.replication, Verdict::Fail, search.test);
        paragraph(
            page,
            "    ",
            4,
            &format!("search {}; new seeds {}: {held}", cut.seen, cut.fresh),
        );
        if !cut.unproven.is_empty() {
            let unproven = format!("not proven necessary: {}", condition::all(&cut.unproven));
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
    let mut safe =
        Table::new(&["runs", "prevents it even with all other factors at their harmful level"]);
    for one in search.safe.iter().filter(|one| !one.without.is_empty()) {
        let share = one.seen.map_or("inferred".to_owned(), |share| share.to_string());
        let without_event = one
            .seeds_without_event
            .map_or(String::new(), |seeds| format!(" (no rare event: {})", wilson(0, seeds)));
        safe.row([share, condition::describe_changes(&one.without) + &without_event]);
    }
    let mut fixes = Table::new(&["cost", "new seeds", "fix (breaks every cut set)"]);
    for fix in &search.fixes {
        let fresh = fix.fresh.zip(fix.replication);
        let fresh = fresh.map_or(String::new(), |(fresh, held)| {
            format!("{fresh}: {}", verdict(held, Verdict::Safe, search.test))
        });
        fixes.row([fix.cost.to_string(), fresh, condition::describe_changes(&fix.changes)]);
    }
    for table in [safe, fixes].iter().filter(|table| !table.is_empty()) {
        *page += &format!("\n{}", table.text());
    }
    let _ = write!(page, "\n{}", Paint::DIM);
    paragraph(page, "  ", 2, &search.describe_cells());
    let _ = writeln!(page, "{:#}", Paint::DIM);
}
