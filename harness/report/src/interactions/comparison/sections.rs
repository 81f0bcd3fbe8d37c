//! Words the experiments and the changes of a comparison.

use harness_explore::interactions::comparison::{
    Change, ComparedWorkload, Comparison, Contrast, Verdict,
};
use harness_scenario::AcceptedResult;
use harness_scenario::lists::{distinct, group_by, shorten};

use crate::interactions::finding::Row;
use crate::terminal::counted;

pub(super) const REPLAY: &str = "replay";
pub(super) const ACCEPT: &str = "to accept";
const CHANGED: &str = "changed";
const UNTESTED: &str = "not tested";
/// The tested changes that a section lists. Untested ones are all listed.
const CHANGES_MAX: usize = 12;
/// More untested fields of one object share a row if they have one reason.
const OWN_ROWS_MAX: usize = 3;

pub(super) struct Section {
    pub title: String,
    pub fails: bool,
    pub rows: Vec<Row>,
}

/// Returns the deploy, each workload that is changed or worse, and the other changes.
pub(super) fn all(comparison: &Comparison) -> Vec<Section> {
    if let Some(why) = &comparison.broken {
        let mut rows = vec![Row { label: "why", text: why.clone() }];
        // Any of them may be the cause.
        rows.extend(listed(comparison.changes(), usize::MAX));
        return vec![Section { title: "What fails".to_owned(), fails: true, rows }];
    }
    let mut sections = Vec::from_iter(comparison.restart_hazard.clone().map(|text| Section {
        title: "After a restart of all pods".to_owned(),
        fails: true,
        rows: vec![Row { label: "why", text }],
    }));
    if let Some(deploy) = &comparison.deploy {
        let rows =
            [result(deploy)].into_iter().chain(next_steps(std::slice::from_ref(deploy), None));
        sections.push(Section {
            title: "Deploying the change".to_owned(),
            fails: deploy.is_worse,
            rows: rows.collect(),
        });
    }
    let mut seen = Vec::new();
    for workload in &comparison.workloads {
        if workload.verdict > Verdict::Accepted && workload.changes.is_empty() {
            continue;
        }
        let notable = workload.experiments.iter().filter(|contrast| is_notable(contrast));
        let mut rows = Vec::from_iter(notable.map(result));
        let (known, new): (Vec<_>, Vec<_>) =
            workload.changes.iter().partition(|change| seen.contains(change));
        rows.extend(changes(&new, CHANGES_MAX));
        let shared = distinct(known.iter().map(|change| change.object.as_str()));
        rows.extend(
            (!shared.is_empty()).then(|| Row { label: "see above", text: shared.join(", ") }),
        );
        rows.extend(next_steps(&workload.experiments, Some(&workload.name)));
        seen.extend(new);
        sections.push(Section {
            title: workload.name.clone(),
            fails: workload.verdict == Verdict::Worse,
            rows,
        });
    }
    if !comparison.other_changes.is_empty() {
        let rows = changes(&Vec::from_iter(&comparison.other_changes), CHANGES_MAX);
        sections.push(Section { title: "Other objects".to_owned(), fails: false, rows });
    }
    sections
}

/// Describes the deploy in plain text.
pub fn plain_deploy(deploy: &Contrast) -> String {
    plain([result(deploy)].into_iter().chain(next_steps(std::slice::from_ref(deploy), None)))
}

/// Describes all experiments and changes of a workload in plain text, the worse ones first.
pub fn plain_workload(workload: &ComparedWorkload) -> String {
    let (worse, others): (Vec<_>, Vec<_>) =
        workload.experiments.iter().partition(|contrast| contrast.is_worse);
    let mut rows = Vec::from_iter(worse.into_iter().map(result));
    rows.extend(changes(&Vec::from_iter(&workload.changes), usize::MAX));
    rows.extend(next_steps(&workload.experiments, Some(&workload.name)));
    rows.extend(others.into_iter().map(result));
    rows.extend(
        workload.shares_node_because.clone().map(|text| Row { label: "may share its node", text }),
    );
    plain(rows)
}

/// Describes the changes that belong to no workload in plain text.
pub fn plain_other_changes(comparison: &Comparison) -> String {
    plain(changes(&Vec::from_iter(&comparison.other_changes), usize::MAX))
}

fn plain(rows: impl IntoIterator<Item = Row>) -> String {
    rows.into_iter().map(|row| format!("{}: {}\n", row.label, row.text)).collect()
}

pub(super) fn amount(loss: f64) -> String {
    if loss > 0.0 && loss < 1.0 { format!("{loss:.1}") } else { format!("{loss:.0}") }
}

/// Whether a reviewer would ask about its cell in the table.
fn is_notable(contrast: &Contrast) -> bool {
    let Contrast { before, after, .. } = contrast;
    contrast.is_worse
        || contrast.accepted.is_some()
        || after.blocked.is_some()
        || after.stays_down && !before.stays_down
        || after.loss > before.loss && amount(after.loss) != amount(before.loss)
}

fn result(contrast: &Contrast) -> Row {
    let Contrast { before, after, .. } = contrast;
    let mut text = match (&before.blocked, &after.blocked, &contrast.unmeasured) {
        (_, Some(why), _) if contrast.newly_rejected().next().is_some() => {
            match after.rejected.len() {
                1 => why.clone(),
                _ => format!("{why}; it rejects {} in all", after.rejected.join(", ")),
            }
        }
        (None, Some(why), _) => format!("no longer finishes: {why}"),
        (Some(_), Some(why), _) => format!("finishes in neither version: {why}"),
        (_, None, Some(why)) => format!("finishes, but its loss was not tested: {why}"),
        (Some(_), None, None) => format!("now finishes, with {} s lost", amount(after.loss)),
        (None, None, None) => losses(contrast),
    };
    if after.blocked.is_some() && contrast.exceeds_margin() {
        text += &format!("; {} s lost", amount(after.loss));
        text.extend(after.stays_down.then_some("; the service never came back"));
    }
    if let Some(reason) = &contrast.accepted {
        text += &format!(". Accepted: {reason}");
    }
    Row { label: contrast.operation.name(), text }
}

fn losses(contrast: &Contrast) -> String {
    let Contrast { operation, before, after, .. } = contrast;
    if before.stays_down && after.stays_down && !contrast.is_worse {
        return "the service never came back, in either version".to_owned();
    }
    let seeds = counted(after.losses.len(), "seed");
    let [old, new] = [before, after].map(|measurement| amount(measurement.loss));
    let mut text = match operation {
        harness_scenario::Operation::Deploy => {
            format!(
                "{new} s lost ({seeds}), against {old} s for rolling out the same workloads before"
            )
        }
        _ => format!("{old} s → {new} s lost ({seeds})"),
    };
    text.extend(contrast.why.first().map(|why| format!("; {why}")));
    text.extend(after.stays_down.then_some("; the service never came back"));
    text.extend(judgement(contrast).map(|why| format!(". {why}")));
    text
}

/// Says why a rise counts, or why it does not.
fn judgement(contrast: &Contrast) -> Option<String> {
    let Contrast { before, after, .. } = contrast;
    let counts = contrast.is_worse || contrast.accepted.is_some();
    let lossy = after.losses.iter().filter(|loss| **loss > 0.0).count();
    let seeds = counted(after.losses.len(), "seed");
    let margin = amount(contrast.margin);
    Some(match (counts, contrast.exceeds_margin()) {
        _ if after.loss <= before.loss || after.has_violation => return None,
        (true, true) => format!("That exceeds the margin of {margin} s"),
        (true, false) => {
            format!("Any regular loss counts where there was none: {lossy} of {seeds} have one")
        }
        (false, _) if before.loss == 0.0 && 2 * lossy < after.losses.len() => {
            format!("That passes, because only {lossy} of {seeds} lost a request")
        }
        (false, true) => "That passes, because it varies too much between seeds".to_owned(),
        (false, false) => format!("That is within the margin of {margin} s"),
    })
}

/// Returns the replay of the worst regression, and the tables that would accept each.
fn next_steps(contrasts: &[Contrast], workload: Option<&str>) -> Vec<Row> {
    let worse = contrasts.iter().filter(|contrast| contrast.is_worse);
    let worst = worse
        .clone()
        .max_by_key(|contrast| (contrast.after.blocked.is_some(), contrast.after.loss as u64));
    let Some(Contrast { operation, after, replay: Some(command), .. }) = worst else {
        return Vec::new();
    };
    let result = match after.blocked {
        Some(_) => "the step fails".to_owned(),
        None => format!("{:.1} s lost", after.losses.iter().copied().fold(0.0, f64::max)),
    };
    let mut rows = vec![
        Row { label: "worst run", text: format!("{}: {result}", operation.name()) },
        Row { label: REPLAY, text: command.clone() },
    ];
    let workload = workload.map_or_default(|name| format!("workload = {name:?}, "));
    for contrast in worse.filter(|contrast| !contrast.after.has_violation) {
        let experiment = contrast.operation.name();
        rows.extend(limits(contrast).into_iter().map(|limit| Row {
            label: ACCEPT,
            text: format!(
                "[[accept]] with experiment = {experiment:?}, {workload}{limit} and a reason"
            ),
        }));
    }
    rows
}

/// Returns the key of each `[[accept]]` that a regression needs.
fn limits(contrast: &Contrast) -> Vec<String> {
    let key = |result| match result {
        AcceptedResult::Rejected(object) => format!("rejected = {object:?}"),
        AcceptedResult::Stuck => r#"up-to = "stuck""#.to_owned(),
        // It leaves room for other seeds.
        AcceptedResult::Loss(loss) => {
            format!(r#"up-to = "{}s""#, (loss.as_secs_f64() + contrast.margin).ceil())
        }
    };
    contrast.regressions().into_iter().map(key).collect()
}

/// Lists the tested changes up to a limit, and then all untested ones.
fn changes(all: &[&Change], tested_max: usize) -> Vec<Row> {
    let (tested, untested): (Vec<&Change>, Vec<&Change>) =
        all.iter().partition(|change| change.untested.is_none());
    let mut rows = listed(tested, tested_max);
    for group in group_by(untested, |a, b| a.object == b.object && a.untested == b.untested) {
        let reason = group[0].untested.as_deref().unwrap_or_default();
        let texts = match group.len() {
            ..=OWN_ROWS_MAX => Vec::from_iter(group.iter().map(|change| describe(change))),
            _ => {
                let fields = Vec::from_iter(group.iter().map(|change| change.field.as_str()));
                vec![format!("{} {}", group[0].object, fields.join(", "))]
            }
        };
        rows.extend(
            texts
                .into_iter()
                .map(|text| Row { label: UNTESTED, text: format!("{text}; {reason}") }),
        );
    }
    rows
}

fn listed(mut changes: Vec<&Change>, max: usize) -> Vec<Row> {
    changes.sort_by_key(|change| change.is_label);
    // A chart puts its version on every object.
    let groups = group_by(changes, |a, b| a.is_label && a.field == b.field && a.text == b.text);
    let mut texts = distinct(groups.iter().map(|group| match group[..] {
        [change] => describe(change),
        _ => {
            let objects = Vec::from_iter(group.iter().map(|change| change.object.as_str()));
            format!("{} {}: {}", objects.join(", "), group[0].field, group[0].text)
        }
    }));
    shorten(&mut texts, max, |count| format!("{count} more fields"));
    texts.into_iter().map(|text| Row { label: CHANGED, text }).collect()
}

fn describe(change: &Change) -> String {
    let subject = format!("{} {}", change.object, change.field);
    let place = change.file.as_ref().zip(change.line);
    let place = place.map(|(file, line)| format!(" ({}:{line})", file.display()));
    format!("{}: {}{}", subject.trim_end(), change.text, place.unwrap_or_default())
}
