//! Renders a comparison of two versions: a table of the changed workloads, and a section for each.
//!
//! `sections` has the text that the terminal, the Markdown comment and JUnit share.

mod sections;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use harness_explore::interactions::comparison::{
    ComparedWorkload, Comparison, Contrast, Measurement, Verdict,
};
use harness_scenario::Operation;

use crate::incident_report::markdown::markup;
use crate::terminal::text::{command, paint, paragraph};
use crate::terminal::{Paint, Table, counted};
use sections::{ACCEPT, REPLAY, Section, amount};

pub use sections::{plain_deploy, plain_other_changes, plain_workload};

const LABEL_WIDTH: usize = 14;

/// Returns the result in one line.
pub fn headline(comparison: &Comparison) -> String {
    let scenario = &comparison.scenario;
    if comparison.broken.is_some() {
        return format!("{scenario}: this pull request does not start, or fails without any fault");
    }
    let mut parts = Vec::new();
    parts.extend(
        comparison
            .restart_hazard
            .as_ref()
            .map(|_| "the application would not come back after a restart".to_owned()),
    );
    if let Some(deploy) = comparison.deploy.as_ref().filter(|deploy| deploy.is_worse) {
        let result = if deploy.after.blocked.is_some() { "fails" } else { "loses requests" };
        parts.push(format!("the deploy {result}"));
    }
    let is_unmeasured = comparison.deploy.as_ref().is_some_and(Contrast::is_unmeasured);
    let accepted = comparison.contrasts().filter(|contrast| contrast.accepted.is_some()).count();
    if accepted > 0 {
        parts.push(format!("{} accepted", counted(accepted, "regression")));
    }
    let compared = counted(comparison.compared(), "compared workload");
    match comparison.with(Verdict::Worse).count() {
        0 if parts.is_empty() => parts.push(format!("nothing is worse in {compared}")),
        0 if !comparison.fails() => parts.push(format!("nothing else is worse in {compared}")),
        0 => {}
        1 => parts.push(format!("1 of {compared} is worse")),
        worse => parts.push(format!("{worse} of {compared} are worse")),
    }
    if is_unmeasured {
        parts.push("the deploy's loss was not tested".to_owned());
    }
    let changes = comparison.changes();
    let untested = changes.iter().filter(|change| change.untested.is_some()).count();
    let has_tested = changes.iter().any(|change| change.untested.is_none() && !change.is_label);
    if changes.is_empty() {
        parts.push("the manifests are the same".to_owned());
    } else if untested > 0 && (has_tested || accepted > 0 || comparison.fails()) {
        parts.push(format!("{untested} of {} not tested", counted(changes.len(), "change")));
    } else if untested > 0 {
        let exception = if untested < changes.len() { ", except labels" } else { "" };
        parts.insert(0, format!("nothing that changed was tested{exception}"));
    }
    format!("{scenario}: {}", parts.join("; "))
}

/// Returns a workload's verdict with its reservations.
pub fn verdict(workload: &ComparedWorkload) -> String {
    let mut tested = workload.changes.iter().filter(|change| change.untested.is_none());
    let verdict = match workload.verdict {
        Verdict::Worse => "WORSE",
        Verdict::Accepted => "worse, accepted",
        Verdict::Untested if tested.any(|change| !change.is_label) => "partly tested",
        Verdict::Untested => "not tested",
        Verdict::DeployWorse => "see the deploy",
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
    let (shown, folded) = partition(comparison);
    if !shown.is_empty() {
        let mut table = Table::new(&heads());
        shown.iter().for_each(|workload| table.row(cells(workload)));
        page += &format!("\n{}", table.text());
        for line in legend(&shown) {
            let _ = writeln!(page, "  {}", paint(Paint::DIM, line));
        }
    }
    if !folded.is_empty() {
        let names = folded.iter().map(|workload| match workload.verdict {
            Verdict::Ok => workload.name.clone(),
            _ => format!("{} ({})", workload.name, verdict(workload)),
        });
        page.push('\n');
        paragraph(
            &mut page,
            &label("unchanged"),
            LABEL_WIDTH + 2,
            &Vec::from_iter(names).join(", "),
        );
    }
    for Section { title, fails, rows } in sections::all(comparison) {
        let _ = writeln!(page, "\n{}", paint(if fails { Paint::BAD } else { Paint::HEAD }, &title));
        for row in rows {
            if row.label == REPLAY {
                let mut replay = String::new();
                command(&mut replay, LABEL_WIDTH + 2, &row.text);
                page += &(label(row.label) + replay.trim_start());
            } else {
                paragraph(&mut page, &label(row.label), LABEL_WIDTH + 2, &row.text);
            }
        }
    }
    page
}

fn label(text: &str) -> String {
    paint(Paint::DIM, &format!("  {text:LABEL_WIDTH$}"))
}

/// Renders the comparison as a comment for a pull request.
pub fn markdown(comparison: &Comparison) -> String {
    let mut page = format!("**{}**\n", markup::line(&headline(comparison)));
    let (shown, folded) = partition(comparison);
    if !shown.is_empty() {
        markdown_table(&mut page, &shown);
    }
    for Section { title, rows, .. } in sections::all(comparison) {
        let _ = writeln!(page, "\n#### {}\n", markup::line(&title));
        for row in rows {
            let is_code = [REPLAY, ACCEPT].contains(&row.label);
            let text = if is_code { markup::code(&row.text) } else { markup::line(&row.text) };
            let _ = writeln!(page, "- **{}**: {text}", row.label);
        }
    }
    // They are about the whole application, so they follow the change.
    for warning in comparison.warnings.iter().chain(&comparison.unused_acceptances) {
        let _ = writeln!(page, "\n**Warning**: {}", markup::line(warning));
    }
    if !folded.is_empty() {
        let _ = writeln!(
            page,
            "\n<details><summary>{}</summary>",
            counted(folded.len(), "unchanged workload")
        );
        markdown_table(&mut page, &folded);
        page += "\n</details>\n";
    }
    page
}

fn markdown_table(page: &mut String, workloads: &[&ComparedWorkload]) {
    page.push('\n');
    markup::table(page, &heads(), workloads.iter().map(|workload| cells(workload)));
    let _ = writeln!(page, "{} Simulated by `anatomy interactions`.", legend(workloads).join(" "));
}

/// Returns the Markdown for a comparison that has no result.
pub fn unfinished(reason: &str) -> String {
    format!("**The comparison did not complete**\n\n{}\n", markup::line(reason))
}

/// Returns the workloads that a reviewer should look at, and the others.
fn partition(comparison: &Comparison) -> (Vec<&ComparedWorkload>, Vec<&ComparedWorkload>) {
    let workloads = comparison.workloads.iter().filter(|_| comparison.broken.is_none());
    workloads
        .partition(|workload| workload.verdict <= Verdict::Accepted || !workload.changes.is_empty())
}

fn legend(workloads: &[&ComparedWorkload]) -> Vec<&'static str> {
    let mut lines = vec!["Mean seconds lost, before → after. Only ! marks a regression."];
    let mut contrasts = workloads.iter().flat_map(|workload| &workload.experiments);
    if contrasts.any(|contrast| contrast.before.stays_down || contrast.after.stays_down) {
        lines.push("down: the service never came back before the run ended.");
    }
    lines
}

fn heads() -> Vec<&'static str> {
    [&["workload"][..], &Operation::OF_WORKLOAD.map(Operation::name), &["verdict"]].concat()
}

fn cells(workload: &ComparedWorkload) -> Vec<String> {
    let mut cells = vec![workload.name.clone()];
    for operation in Operation::OF_WORKLOAD {
        let contrast = workload.experiments.iter().find(|contrast| contrast.operation == operation);
        let contrast = contrast.filter(|_| workload.verdict != Verdict::Unreached);
        cells.push(contrast.map_or("-".to_owned(), |contrast| {
            let mark = if contrast.is_worse { " !" } else { "" };
            format!("{} → {}{mark}", cell(&contrast.before), cell(&contrast.after))
        }));
    }
    cells.push(verdict(workload));
    cells
}

fn cell(measurement: &Measurement) -> String {
    match measurement {
        Measurement { blocked: Some(_), .. } => "stuck".to_owned(),
        Measurement { stays_down: true, .. } => "down".to_owned(),
        _ => amount(measurement.loss),
    }
}
