//! The counterfactuals of the run, with the necessity of each factor.

use serde::Serialize;

use super::Report;
use super::share_bar::{ShareBar, share_bar};
use crate::terminal::duration;

/// The content of the section.
#[derive(Serialize)]
pub struct Explained {
    /// The explained severity.
    pub target: &'static str,
    /// Names the explained run if it is not that of the report.
    pub other_run: Option<String>,
    pub rows: Vec<Row>,
    /// The seeds for necessity and sufficiency.
    pub seeds: Option<String>,
    pub order: Vec<String>,
    pub windows: Vec<String>,
}

/// A factor at its opposite level, or a step that is left out.
#[derive(Serialize)]
pub struct Row {
    pub factor: String,
    /// The kind of a factor, or the description of a step.
    pub kind: String,
    pub from: String,
    pub to: String,
    pub severity: &'static str,
    pub prevents: bool,
    pub lost: String,
    /// The first event that differs.
    pub first: String,
    /// The role, and the limits of the comparison.
    pub remarks: Vec<String>,
    pub necessity: Option<ShareBar>,
    pub sufficiency: Option<ShareBar>,
    /// The command that repeats the counterfactual.
    pub replay: String,
}

/// Returns the content, if there is an explanation.
pub fn explained(report: &Report) -> Option<Explained> {
    let found = report.analyses.explanation.as_ref()?;
    let calendar = &report.scenario.calendar;
    let rows = found.changes().map(|one| {
        let counted = found.necessity.iter().find(|n| n.factor == one.factor && n.to == one.to);
        let mut remarks = vec![found.describe_role(one)];
        if one.is_mediated(found.reaches) {
            remarks.push("only because responders act differently".to_owned());
        }
        if one.rare_event_differs {
            remarks.push("the rare event differs between these two runs".to_owned());
        }
        Row {
            factor: one.factor.clone(),
            kind: if one.what.is_empty() { one.kind.name().to_owned() } else { one.what.clone() },
            from: one.from.clone(),
            to: one.to.clone(),
            severity: one.result_name(),
            prevents: found.reaches && one.passes(),
            lost: duration(one.lost_seconds),
            first: one.first.as_ref().map_or("identical run".to_owned(), |first| {
                format!("{} {}", calendar.date(first.at), calendar.time(first.at))
            }),
            remarks,
            necessity: counted.map(|counted| share_bar(&counted.necessity)),
            sufficiency: counted.map(|counted| share_bar(&counted.sufficiency)),
            replay: one.replay.clone(),
        }
    });
    let seeds = found.seeds.as_ref().map(|chosen| {
        let listed: Vec<_> = chosen.seeds.iter().map(u64::to_string).collect();
        format!("{} seeds: {}", listed.len(), listed.join(", "))
    });
    let order = found.order.iter().map(|swap| {
        let (first, second) = (&swap.second, &swap.first);
        let conclusion = Some(swap.conclusion()).filter(|text| !text.is_empty());
        let conclusion = conclusion.map_or_default(|text| format!("; {text}"));
        format!("{first} before {second}: {}{conclusion}", swap.severity.name())
    });
    Some(Explained {
        target: found.target.noun(),
        other_run: (!report.is_explained()).then(|| {
            format!(
                "These rows describe a different run from the rest of this report: {}",
                found.replay
            )
        }),
        rows: rows.collect(),
        seeds,
        order: order.collect(),
        windows: found.windows.iter().map(|window| window.describe(calendar)).collect(),
    })
}
