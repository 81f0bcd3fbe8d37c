//! Words a finding, its fix and its status for the terminal, HTML and JUnit.

use harness_explore::interactions::{Edit, Fix, FixVerdict, Recheck, Status, Weakness};
use harness_scenario::lists::{distinct, group_by, shorten};
use serde::Serialize;

use super::wording::{list, seconds};
use crate::terminal::counted;

/// A labelled line below a finding's title.
#[derive(Serialize)]
pub struct Row {
    pub label: &'static str,
    pub text: String,
}

/// Returns the label of a status.
pub fn status(status: Status) -> &'static str {
    match status {
        Status::New => "new",
        Status::StillFailing => "still failing",
        Status::Inconclusive => "inconclusive",
        Status::Blocked => "blocked",
        Status::CannotRun => "cannot run",
        Status::Fixed => "fixed",
    }
}

/// Returns a finding's loss and the evidence for it.
pub fn impact(weakness: &Weakness) -> String {
    if weakness.case.blocked.is_some() {
        return loss(weakness);
    }
    let seeds = counted(weakness.losses.len(), "fresh seed");
    let confirmed = weakness.confirmed_seeds;
    format!("{} ({confirmed} of {seeds}){}", loss(weakness), loss_before(weakness))
}

/// Returns a finding's loss. That of a pair comes with what its halves lose alone.
pub fn loss(weakness: &Weakness) -> String {
    let case = &weakness.case;
    let lost = seconds(case.loss);
    match case.faults.len() {
        _ if case.blocked.is_some() => format!("blocked, so it never finishes; {lost} lost"),
        1 => format!("{lost} lost"),
        _ => format!("{lost} lost, {} separately", seconds(case.threshold.loss_alone)),
    }
}

/// Returns a clause with the loss on the earlier manifests, or nothing if that is unknown.
pub fn loss_before(weakness: &Weakness) -> String {
    let clause =
        weakness.loss_before.map(|it| format!("; {} on the earlier manifests", seconds(it)));
    clause.unwrap_or_default()
}

/// Returns a finding's cause, the faults that resemble it, and its fix.
pub fn rows(weakness: &Weakness) -> Vec<Row> {
    let mut similar = weakness.similar.clone();
    shorten(&mut similar, 5 - weakness.case.faults.len(), |count| format!("{count} more"));
    let why = Vec::from_iter(weakness.case.blocked.iter().chain(&weakness.why).cloned());
    let mut rows = vec![
        Row { label: "why", text: why.join("; ") },
        Row { label: "similar", text: similar.join("; ") },
    ];
    rows.extend(weakness.fix.iter().flat_map(|it| fix_rows(it, weakness.case.loss)));
    rows.retain(|it| !it.text.is_empty());
    rows
}

fn fix_rows(fix: &Fix, before: f64) -> Vec<Row> {
    let mut rows = match fix.loss {
        None => vec![Row { label: "no fix", text: failed_attempts(fix) }],
        Some(after) => {
            let (label, remark) = match fix.verdict {
                FixVerdict::Blocked => ("blocked", ", but the operation can never finish"),
                FixVerdict::Reduced => ("helps", ", but it still fails"),
                FixVerdict::Fixed | FixVerdict::None => ("fix", " on the same seeds"),
            };
            let text = format!("{} → {} lost{remark}", seconds(before), seconds(after));
            vec![Row { label, text: edits(&fix.edits) }, Row { label: "tested", text }]
        }
    };
    if fix.verdict != FixVerdict::Fixed && !fix.stateful.is_empty() {
        let names = list(fix.stateful.clone());
        let text = format!(
            "{names}: one replica with its own data, so no edit adds a replica there; consider \
             replication with failover"
        );
        rows.push(Row { label: "note", text });
    }
    for clause in &fix.data_loss {
        let text = format!(
            "{clause}, so replacing its pod erases the data. No edit is offered to hide that; give it a \
             persistent volume"
        );
        rows.push(Row { label: "warning", text });
    }
    rows
}

/// Names the kinds of edits, for a finding that gets only one line.
pub fn brief_fix(fix: &Fix) -> String {
    let remedies = distinct(fix.edits.iter().map(|it| it.remedy.name())).join(" and ");
    match fix.verdict {
        FixVerdict::Fixed => format!("fixed by {remedies}"),
        FixVerdict::Reduced => format!("reduced by {remedies}"),
        FixVerdict::Blocked => format!("blocked by {remedies}"),
        FixVerdict::None => "no fix found".to_owned(),
    }
}

fn failed_attempts(fix: &Fix) -> String {
    if fix.tried.is_empty() {
        return "no standard edit applies".to_owned();
    }
    let names = distinct(fix.tried.iter().flat_map(|it| &it.remedies).map(|it| it.name()));
    let errors = match fix.tried.iter().filter(|it| it.error.is_some()).count() {
        0 => String::new(),
        n => format!("; {} could not run, see the report", counted(n, "set")),
    };
    format!("no edit halves the loss (tried {}{errors})", names.join(", "))
}

/// Joins the settings that go to the same services: `replicas: 2 and a readinessProbe for web, api`.
fn edits(edits: &[Edit]) -> String {
    let settings = group_by(edits, |a, b| a.text == b.text);
    let services = |same: &[&Edit]| Vec::from_iter(same.iter().map(|it| it.service.clone()));
    let groups = group_by(settings, |a, b| services(a) == services(b));
    let clauses = groups.iter().map(|group| {
        let texts = Vec::from_iter(group.iter().map(|it| it[0].text.as_str()));
        format!("{} for {}", texts.join(" and "), list(services(&group[0])))
    });
    Vec::from_iter(clauses).join("; ")
}

/// Describes what an earlier finding does now.
pub fn recheck(recheck: &Recheck) -> String {
    let losses = recheck
        .loss_now
        .map(|now| format!("{} → {} lost", seconds(recheck.case.loss), seconds(now)));
    let parts = Vec::from_iter(losses.into_iter().chain(recheck.reason.clone()));
    format!("{}: {}", recheck.case.title, parts.join("; "))
}

/// Describes a finding in plain text, with its files.
pub fn plain(weakness: &Weakness) -> String {
    let rows = rows(weakness).into_iter().map(|it| format!("{}: {}\n", it.label, it.text));
    let directory = weakness.fix.iter().flat_map(|it| &it.directory);
    let saved = directory.map(|it| format!("saved in: {}\n", it.display()));
    format!("{}\n{}{}\n", impact(weakness), String::from_iter(rows.chain(saved)), weakness.replay)
}
