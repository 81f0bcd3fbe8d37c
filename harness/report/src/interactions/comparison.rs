//! Renders a comparison of two versions: a table of workloads, and the evidence for each that is worse.

use std::fmt::Write as _;

use harness_explore::interactions::comparison::{
    Change, ComparedWorkload, Comparison, Contrast, Measurement, Operation, Verdict,
};
use harness_scenario::lists::{distinct, shorten};

use super::finding::Row;
use crate::incident_report::markdown::markup;
use crate::terminal::text::{command, paint, paragraph};
use crate::terminal::{Paint, Table, counted};

const LEGEND: &str = "Mean seconds lost, before → after. Only ! marks a regression.";
const CHANGES_MAX: usize = 6;
const LABEL_WIDTH: usize = 14;
const REPLAY: &str = "replay";

/// The evidence for a failure.
struct Section {
    title: String,
    rows: Vec<Row>,
}

/// Returns the result in one line.
pub fn headline(comparison: &Comparison) -> String {
    let worse = comparison.with(Verdict::Worse).count();
    let compared = counted(worse + comparison.with(Verdict::Ok).count(), "compared workload");
    let result = match worse {
        _ if comparison.broken.is_some() => {
            "the current manifests fail without any fault".to_owned()
        }
        0 => format!("nothing is worse in {compared}"),
        1 => format!("1 of {compared} is worse"),
        _ => format!("{worse} of {compared} are worse"),
    };
    format!("{}: {result}", comparison.scenario)
}

/// Returns a workload's verdict with its reservations.
pub fn verdict(workload: &ComparedWorkload) -> String {
    let verdict = match workload.verdict {
        Verdict::Worse => "WORSE",
        Verdict::Ok => "ok",
        Verdict::Unreached => "unchecked: not called",
        Verdict::NotRunning => "unchecked: no pod",
        Verdict::New => "unchecked: new",
        Verdict::Removed => "removed",
    };
    let mut parts = vec![verdict.to_owned()];
    parts.extend(workload.renamed_from.iter().map(|name| format!("was {name}")));
    parts.extend(workload.shares_node.then(|| "may share its node".to_owned()));
    parts.join("; ")
}

/// Renders the comparison for a terminal.
pub fn terminal(comparison: &Comparison) -> String {
    let mut page = paint(Paint::HEAD, &headline(comparison)) + "\n";
    if comparison.broken.is_none() {
        let mut table = Table::new(&heads());
        comparison.workloads.iter().for_each(|workload| table.row(cells(workload)));
        let _ = write!(page, "\n{}  {}\n", table.text(), paint(Paint::DIM, LEGEND));
    }
    for Section { title, rows } in sections(comparison) {
        let _ = writeln!(page, "\n{}", paint(Paint::BAD, &title));
        for row in rows {
            let label = paint(Paint::DIM, &format!("  {:LABEL_WIDTH$}", row.label));
            if row.label == REPLAY {
                let mut replay = String::new();
                command(&mut replay, LABEL_WIDTH + 2, &row.text);
                page += &(label + replay.trim_start());
            } else {
                paragraph(&mut page, &label, LABEL_WIDTH + 2, &row.text);
            }
        }
    }
    page
}

/// Renders the comparison as a comment for a pull request.
pub fn markdown(comparison: &Comparison) -> String {
    let mut page = format!("**{}**\n", markup::line(&headline(comparison)));
    if comparison.broken.is_none() {
        let heads = heads();
        let _ = writeln!(page, "\n| {} |\n|{}", heads.join(" | "), "---|".repeat(heads.len()));
        for workload in &comparison.workloads {
            let cells = Vec::from_iter(cells(workload).iter().map(|cell| markup::line(cell)));
            let _ = writeln!(page, "| {} |", cells.join(" | "));
        }
        let _ = writeln!(page, "\n{LEGEND} Simulated by `anatomy interactions`.");
    }
    for warning in &comparison.warnings {
        let _ = writeln!(page, "\n**Warning**: {}", markup::line(warning));
    }
    for Section { title, rows } in sections(comparison) {
        let _ = writeln!(page, "\n#### {}\n", markup::line(&title));
        for row in rows {
            let text =
                if row.label == REPLAY { markup::code(&row.text) } else { markup::line(&row.text) };
            let _ = writeln!(page, "- **{}**: {text}", row.label);
        }
    }
    page
}

/// Returns the Markdown for a comparison that has no result.
pub fn unfinished(reason: &str) -> String {
    format!("**The comparison did not complete**\n\n{}\n", markup::line(reason))
}

/// Describes all experiments of a workload in plain text, the worse ones first.
pub fn plain(workload: &ComparedWorkload) -> String {
    let others = workload.experiments.iter().filter(|contrast| !contrast.is_worse).map(result);
    let rows = evidence(workload).into_iter().chain(others);
    rows.map(|row| format!("{}: {}\n", row.label, row.text)).collect()
}

fn heads() -> Vec<&'static str> {
    [&["workload"][..], &Operation::ALL.map(Operation::name), &["verdict"]].concat()
}

fn cells(workload: &ComparedWorkload) -> Vec<String> {
    let mut cells = vec![workload.name.clone()];
    for operation in Operation::ALL {
        let contrast = workload.experiments.iter().find(|contrast| contrast.operation == operation);
        let contrast = contrast.filter(|_| workload.verdict != Verdict::Unreached);
        cells.push(contrast.map_or("-".to_owned(), |contrast| {
            let mark = if contrast.is_worse { " !" } else { "" };
            format!("{} → {}{mark}", amount(&contrast.before), amount(&contrast.after))
        }));
    }
    cells.push(verdict(workload));
    cells
}

fn amount(measurement: &Measurement) -> String {
    match measurement.loss {
        _ if measurement.blocked.is_some() => "stuck".to_owned(),
        loss if loss > 0.0 && loss < 1.0 => format!("{loss:.1}"),
        loss => format!("{loss:.0}"),
    }
}

fn sections(comparison: &Comparison) -> Vec<Section> {
    let Some(why) = &comparison.broken else {
        let worse = comparison.with(Verdict::Worse);
        return worse
            .map(|workload| Section { title: workload.name.clone(), rows: evidence(workload) })
            .collect();
    };
    let mut rows = vec![Row { label: "why", text: why.clone() }];
    rows.extend(changes(comparison.workloads.iter().flat_map(|workload| &workload.changes)));
    vec![Section { title: "Nothing could be compared".to_owned(), rows }]
}

/// Returns the experiments that are worse, the changes, and the replay of the worst experiment.
fn evidence(workload: &ComparedWorkload) -> Vec<Row> {
    let worse = workload.experiments.iter().filter(|contrast| contrast.is_worse);
    let mut rows = Vec::from_iter(worse.clone().map(result));
    rows.extend(changes(&workload.changes));
    let worst =
        worse.max_by_key(|contrast| (contrast.after.blocked.is_some(), contrast.after.loss as u64));
    if let Some(Contrast { operation, after, replay: Some(command), .. }) = worst {
        let loss = after.losses.iter().copied().fold(0.0, f64::max);
        let result = match after.blocked {
            Some(_) => "the step fails".to_owned(),
            None => format!("{loss:.1} s lost"),
        };
        rows.push(Row { label: "worst run", text: format!("{}: {result}", operation.name()) });
        rows.push(Row { label: REPLAY, text: command.clone() });
    }
    rows
}

fn result(contrast: &Contrast) -> Row {
    let Contrast { before, after, .. } = contrast;
    let text = match (&before.blocked, &after.blocked) {
        (None, Some(why)) => format!("no longer finishes: {why}"),
        (Some(_), Some(why)) => format!("finishes in neither version: {why}"),
        (Some(_), None) => format!("now finishes, with {} s lost", amount(after)),
        (None, None) => {
            let seeds = counted(after.losses.len(), "seed");
            let why = contrast.why.first().map(|why| format!("; {why}")).unwrap_or_default();
            format!("{} s → {} s lost ({seeds}){why}", amount(before), amount(after))
        }
    };
    Row { label: contrast.operation.name(), text }
}

fn changes<'c>(changes: impl IntoIterator<Item = &'c Change>) -> Vec<Row> {
    let mut texts = distinct(changes.into_iter().map(describe));
    shorten(&mut texts, CHANGES_MAX, |count| format!("{count} more fields"));
    texts.into_iter().map(|text| Row { label: "changed", text }).collect()
}

fn describe(change: &Change) -> String {
    let subject = format!("{} {}", change.object, change.field);
    let place = change.file.as_ref().zip(change.line);
    let place = place.map(|(file, line)| format!(" ({}:{line})", file.display()));
    format!("{}: {}{}", subject.trim_end(), change.text, place.unwrap_or_default())
}

#[test]
fn names_and_reasons_stay_text_in_markdown() {
    let comparison = Comparison {
        scenario: "<b>shop</b>".to_owned(),
        seed: 0,
        broken: Some("a | b\n# [c](d)".to_owned()),
        workloads: Vec::new(),
        warnings: vec!["<i>db</i> loses data".to_owned()],
    };
    let page = markdown(&comparison);
    assert!(page.starts_with(r"**\<b\>shop\</b\>: the current manifests fail"), "{page}");
    assert!(page.contains(r"**Warning**: \<i\>db\</i\> loses data"), "{page}");
    let last = page.lines().last().expect("a line");
    assert!(last.starts_with(r"- **why**: a \| b") && last.ends_with(r"\# \[c\](d)"), "{page}");
}
