//! The matrix of factors and cut sets (UpSet: Lex et al., InfoVis 2014).
//!
//! Each factor is a row, and each minimal cut set is a column with its probability above. The
//! columns of maximal safe sets follow. Together they determine every combination, so the matrix
//! replaces a drawing of all combinations, which is readable for up to six factors only
//! ([`super::hasse`]).

use serde::Serialize;

use super::Report;
use super::axis::round;
use super::hasse::{Hasse, hasse, relevant_factors};
use super::interactions::{InteractionChart, interaction_chart};
use super::share_bar::{ShareBar, share_bar};
use harness_explore::counterfactual::step_order::Swap;
use harness_explore::scenario_cutsets::condition::{self, Condition};
use harness_explore::scenario_cutsets::search::CutSet;
use harness_explore::scenario_cutsets::{CutSetAnalysis, CutSetSearchReport};
use harness_scenario::Calendar;

const LEFT: f64 = 190.0;
const COLUMN: f64 = 38.0;
const ROW: f64 = 24.0;
const BARS: f64 = 70.0;
const GAP: f64 = 30.0;
const SHAPLEY: f64 = 120.0;

/// The drawing and the tables of one search.
#[derive(Serialize)]
pub struct Matrix {
    pub id: String,
    pub name: String,
    /// The settings that all cells share.
    pub background: Vec<String>,
    pub conditioned: bool,
    pub width: f64,
    pub height: f64,
    pub top: f64,
    pub bottom: f64,
    pub rows: Vec<Row>,
    pub columns: Vec<Column>,
    /// The position of the first maximal safe set.
    pub boundary: Option<f64>,
    pub shapley: f64,
    /// The number of factors in cut sets.
    pub relevant: usize,
    /// The drawing of all their combinations, if they are few.
    pub hasse: Option<Hasse>,
    pub cuts: Vec<CutSetText>,
    pub safe: Vec<(String, String, String)>,
    pub interactions: InteractionChart,
    pub fixes: Vec<Fix>,
    /// The numbers of cells with each verdict, and the limits of the search.
    pub counts: String,
}

/// A factor.
#[derive(Serialize)]
pub struct Row {
    pub y: f64,
    pub name: String,
    /// Whether the factor is an assumption.
    pub assumed: bool,
    pub kind: &'static str,
    pub present: String,
    pub absent: String,
    /// The Shapley value.
    pub share: String,
    pub bar: f64,
}

/// A cut set, or a maximal safe set.
#[derive(Serialize)]
pub struct Column {
    pub x: f64,
    pub label: String,
    pub text: String,
    pub safe: bool,
    /// The marks of the factors in the set.
    pub marks: Vec<Mark>,
    /// The first and the last mark, joined by a line.
    pub joined: Option<(f64, f64)>,
    pub bar: Option<VerticalBar>,
}

/// A proportion as a vertical bar with its interval.
#[derive(Serialize)]
pub struct VerticalBar {
    pub y: f64,
    pub height: f64,
    pub low: f64,
    pub high: f64,
}

/// A mark in the matrix.
#[derive(Serialize)]
pub struct Mark {
    pub y: f64,
    /// `on` for a present factor, `off` for an absent one.
    pub class: &'static str,
}

/// A cut set as text.
#[derive(Serialize)]
pub struct CutSetText {
    pub label: String,
    pub conditions: String,
    pub order: usize,
    pub share: String,
    pub fresh: ShareBar,
    /// Whether the new seeds confirm it.
    pub held: &'static str,
    pub since: Option<String>,
    /// The conditions that are not proven necessary.
    pub unproven: String,
    /// The order and the time windows of its steps.
    pub timing: Vec<String>,
    pub replay: String,
}

/// A set of changes that breaks every cut set.
#[derive(Serialize)]
pub struct Fix {
    pub changes: String,
    pub cost: u64,
    pub fresh: Option<ShareBar>,
}

/// A search that has found cut sets.
pub struct NamedSearch<'a> {
    /// The letter in the names of its cut sets.
    pub letter: char,
    pub analysis: &'a CutSetAnalysis,
    pub search: &'a CutSetSearchReport,
}

/// Returns the searches with cut sets, from all files.
pub fn searches<'a>(report: &Report<'a>) -> impl Iterator<Item = NamedSearch<'a>> {
    let all = report.analyses.cut_sets.iter().flat_map(|analysis| {
        let found = analysis.searches.iter().filter(|search| !search.cuts.is_empty());
        found.map(move |search| (analysis, search))
    });
    ('A'..).zip(all).map(|(letter, (analysis, search))| NamedSearch { letter, analysis, search })
}

/// Returns a matrix for each search.
pub fn matrices(report: &Report) -> Vec<Matrix> {
    let all = &report.analyses.cut_sets;
    let draw = |NamedSearch { letter, analysis, search }| {
        // With several files, the name has what tells them apart.
        let target = analysis.describe_target();
        let name = match all.iter().filter(|other| other.describe_target() == target).count() {
            _ if all.len() == 1 => search.name.clone(),
            1 => format!("{target}: {}", search.name),
            _ => {
                let factors = Vec::from_iter(search.factors.iter().map(|it| it.name.as_str()));
                format!("{target}: {}, varying {}", search.name, factors.join(", "))
            }
        };
        matrix(report, letter, name, search)
    };
    searches(report).map(draw).collect()
}

fn matrix(report: &Report, letter: char, name: String, search: &CutSetSearchReport) -> Matrix {
    let calendar = &report.scenario.calendar;
    let top = BARS + 26.0;
    let most = search.shapley.iter().copied().map(f64::abs).fold(0.0, f64::max).max(1e-9);
    let assumed = |name: &str| {
        report.scenario.factors.iter().any(|factor| factor.name == name && factor.assumption)
    };
    let rows: Vec<Row> = search
        .factors
        .iter()
        .enumerate()
        .map(|(n, axis)| {
            // Adding 0 turns -0 into 0.
            let share = search.shapley.get(n).copied().unwrap_or_default() + 0.0;
            Row {
                y: top + ROW * n as f64,
                name: axis.name.clone(),
                assumed: assumed(&axis.name),
                kind: axis.kind.name(),
                present: axis.present.clone(),
                absent: axis.absent.clone(),
                share: format!("{share:+.2}"),
                bar: round(share.abs() / most * SHAPLEY),
            }
        })
        .collect();
    let bottom = top + ROW * rows.len() as f64;
    let mut x = LEFT;
    let mut columns = Vec::new();
    for (n, cut) in search.cuts.iter().enumerate() {
        let interval = cut.fresh;
        let height = |share: f64| round(BARS + 10.0 - share * BARS);
        let bar = interval.share().map(|share| VerticalBar {
            y: height(share),
            height: round(share * BARS),
            low: height(interval.low),
            high: height(interval.high),
        });
        let text = format!("{}: {interval}", search.describe_conditions(&cut.conditions));
        let label = format!("{letter}{}", n + 1);
        columns.push(column(x, label, text, false, &rows, &cut.conditions, bar));
        x += COLUMN;
    }
    let boundary = (!search.safe.is_empty()).then_some(x + GAP / 2.0);
    x += GAP;
    for (n, safe) in search.safe.iter().enumerate() {
        let text = {
            let share = safe.seen.map_or("inferred".to_owned(), |share| format!("{share} fail"));
            format!("safe {}: {share}", search.describe_changes(&safe.without))
        };
        let label = format!("{letter}s{}", n + 1);
        columns.push(column(x, label, text, true, &rows, &safe.without, None));
        x += COLUMN;
    }
    let shapley = x + 10.0;
    Matrix {
        id: format!("cuts-{letter}"),
        name,
        background: search.background.clone(),
        conditioned: search.conditioned,
        width: (shapley + SHAPLEY + 60.0).max(700.0),
        height: bottom + 8.0,
        top,
        bottom,
        cuts: cut_set_texts(calendar, letter, search),
        safe: safe(letter, search),
        interactions: interaction_chart(&search.dividends),
        fixes: fixes(search),
        counts: evidence(search),
        rows,
        columns,
        boundary,
        shapley,
        relevant: relevant_factors(&search.result).len(),
        hasse: hasse(letter, &search.factors, &search.result),
    }
}

/// Describes the cells of a search and what its cut sets leave out.
fn evidence(search: &CutSetSearchReport) -> String {
    let steps = search.factors.iter().filter(|axis| !axis.what.is_empty());
    let steps = steps.map(|axis| format!("{}: {}", axis.name, axis.what));
    let limits = search.describe_limits().into_iter().chain(steps);
    limits.fold(search.describe_cells(), |text, limit| format!("{text} ({limit})"))
}

/// Describes the searches that have no cut set, and so no matrix.
pub fn without_cut_sets(report: &Report) -> Vec<String> {
    let searches = report.analyses.cut_sets.iter().flat_map(|analysis| {
        let empty = analysis.searches.iter().filter(|search| search.cuts.is_empty());
        empty.map(|search| (analysis.describe_target(), search))
    });
    let describe = |(target, search): (String, &CutSetSearchReport)| {
        format!("No cut set for {target} if {}. {}", search.name, evidence(search))
    };
    searches.map(describe).collect()
}

fn column(
    x: f64,
    label: String,
    text: String,
    safe: bool,
    rows: &[Row],
    conditions: &[Condition],
    bar: Option<VerticalBar>,
) -> Column {
    let mark = |row: &Row| {
        // The conditions of a safe set are those that it lacks.
        let filled = condition::of(conditions, &row.name)? != safe;
        Some(Mark { y: row.y, class: if filled { "on" } else { "off" } })
    };
    let marks: Vec<Mark> = rows.iter().filter_map(mark).collect();
    let joined = marks.first().zip(marks.last()).map(|(first, last)| (first.y, last.y));
    Column { x: x + COLUMN / 2.0, label, text, safe, marks, joined, bar }
}

fn cut_set_texts(
    calendar: &Calendar,
    letter: char,
    search: &CutSetSearchReport,
) -> Vec<CutSetText> {
    let one = |(n, cut): (usize, &CutSet)| CutSetText {
        label: format!("{letter}{}", n + 1),
        conditions: search.describe_conditions(&cut.conditions),
        order: cut.order,
        share: cut.seen.to_string(),
        fresh: share_bar(&cut.fresh),
        held: cut.describe_replication(),
        since: cut.since.map(|at| calendar.time(at as f64)),
        unproven: condition::all_of(&search.factors, &cut.unproven),
        timing: timing(calendar, cut),
        replay: cut.replay.clone(),
    };
    search.cuts.iter().enumerate().map(one).collect()
}

fn timing(calendar: &Calendar, cut: &CutSet) -> Vec<String> {
    let orders = cut.swaps.iter().map(Swap::describe);
    orders.chain(cut.windows.iter().map(|window| window.describe(calendar))).collect()
}

fn safe(letter: char, search: &CutSetSearchReport) -> Vec<(String, String, String)> {
    let one = |(n, safe): (usize, &harness_explore::scenario_cutsets::search::SafeSetReport)| {
        let mut share = safe.seen.map_or("inferred".to_owned(), |share| share.to_string());
        if let Some(missing) = safe.describe_missing_event() {
            share += &format!("; {missing}");
        }
        (format!("{letter}s{}", n + 1), search.describe_changes(&safe.without), share)
    };
    search.safe.iter().enumerate().map(one).collect()
}

fn fixes(search: &CutSetSearchReport) -> Vec<Fix> {
    let one = |fix: &harness_explore::scenario_cutsets::search::Fix| Fix {
        changes: search.describe_changes(&fix.changes),
        cost: fix.cost,
        fresh: fix.fresh.as_ref().map(share_bar),
    };
    search.fixes.iter().map(one).collect()
}
