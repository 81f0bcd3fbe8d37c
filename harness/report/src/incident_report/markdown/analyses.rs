//! The sections of the post-mortem with the results of analyses.

use std::fmt::Write as _;

use super::markup::{commands, heading, line, list, table};
use crate::incident_report::share_bar::ShareBar;
use crate::incident_report::{Report, but_for, cause_text, cutsets, policies};
use crate::map_view;
use harness_explore::sweep::RecoveryMap;

/// Adds the causes or, without an explanation, the candidates.
pub fn causes(page: &mut String, report: &Report) {
    let lines = cause_text::lines(report);
    if !lines.is_empty() {
        heading(page, cause_text::title(report));
        let _ = writeln!(page, "{}\n", line(&cause_text::method(report)));
        list(page, lines);
    }
}

/// Adds the minimal cut sets.
pub fn cut_sets(page: &mut String, report: &Report) {
    if report.analyses.cut_sets.is_empty() {
        return;
    }
    heading(page, "Minimal cut sets");
    for text in cutsets::without_cut_sets(report) {
        let _ = writeln!(page, "{}\n", line(&text));
    }
    let matrices = cutsets::matrices(report);
    if !matrices.is_empty() {
        *page += "Together, each row's conditions cause the outage for the given share of seeds. \
                  Without any one of them, few or no seeds failed.\n\n";
    }
    for matrix in &matrices {
        let _ = writeln!(page, "### {}\n", line(&matrix.name));
        let heads = ["", "conditions", "order", "in the search", "on new seeds", "order and time"];
        let rows = matrix.cuts.iter().map(|cut| {
            let note = match cut.unproven.as_str() {
                "" => String::new(),
                unproven => format!(" (not proven necessary: {unproven})"),
            };
            vec![
                cut.label.clone(),
                format!("{}{note}", cut.conditions),
                cut.order.to_string(),
                cut.share.clone(),
                format!("{}: {}", cut.fresh.text, cut.held),
                cut.timing.join("; "),
            ]
        });
        table(page, &heads, rows);
        commands(page, matrix.cuts.iter().map(|cut| (cut.label.clone(), cut.replay.clone())));
        let _ = writeln!(page, "Interactions (Möbius): {}.\n", matrix.interactions.text);
        let _ = writeln!(page, "{}\n", line(&matrix.counts));
    }
}

/// Adds the counterfactuals.
pub fn but_for(page: &mut String, report: &Report) {
    let Some(found) = but_for::explained(report) else { return };
    heading(page, "Counterfactuals");
    let _ = writeln!(page, "Each row changes one factor or step and keeps the seed.\n");
    if let Some(other) = &found.other_run {
        let _ = writeln!(page, "{}\n", line(other));
    }
    let counted = |share: &Option<ShareBar>| {
        share.as_ref().map_or("–".to_owned(), |share| share.text.clone())
    };
    let heads = ["factor", "change", "severity", "lost", "necessity", "sufficiency", "remarks"];
    let rows = found.rows.iter().map(|row| {
        let prevented = if row.prevents { " (prevented)" } else { "" };
        vec![
            format!("{} ({})", row.factor, row.kind),
            format!("{} → {}", row.from, row.to),
            format!("{}{prevented}", row.severity),
            row.lost.clone(),
            counted(&row.necessity),
            counted(&row.sufficiency),
            row.remarks.join("; "),
        ]
    });
    table(page, &heads, rows);
    if let Some(seeds) = &found.seeds {
        let _ = writeln!(page, "Necessity and sufficiency over {}.\n", line(seeds));
    } else {
        page.push_str("Necessity and sufficiency need `anatomy explain --necessity-seeds N`.\n\n");
    }
    let preventing = found.rows.iter().filter(|row| row.prevents);
    commands(
        page,
        preventing.map(|row| (format!("{}={}", row.factor, row.to), row.replay.clone())),
    );
    if !found.windows.is_empty() {
        let _ = writeln!(page, "Step time windows for {}:\n", found.target);
        list(page, found.windows);
    }
}

/// Adds the fixes.
pub fn fixes(page: &mut String, report: &Report) {
    let matrices = cutsets::matrices(report);
    if matrices.iter().all(|matrix| matrix.fixes.is_empty()) {
        return;
    }
    heading(page, "Fixes");
    let _ = writeln!(
        page,
        "Each row is a minimal set of changes that breaks every cut set that was found.\n"
    );
    for matrix in &matrices {
        let _ = writeln!(page, "### {}\n", line(&matrix.name));
        let heads = ["change", "cost", "outages with the fix and all other factors harmful"];
        let rows = matrix.fixes.iter().map(|fix| {
            let fresh =
                fix.fresh.as_ref().map_or("untested".to_owned(), |fresh| fresh.text.clone());
            vec![fix.changes.clone(), fix.cost.to_string(), fresh]
        });
        table(page, &heads, rows);
    }
}

/// Adds the comparison of operator policies.
pub fn policies(page: &mut String, report: &Report) {
    let Some(found) = policies::policy_panels(report) else { return };
    heading(page, "Response policies");
    let _ = writeln!(
        page,
        "Over {}, ordered by impact. Ranges are 95 % confidence intervals.\n",
        line(&found.seeds)
    );
    let against = format!("compared with {}", found.against);
    let heads = ["policy", "description", "lost", &against, "total outages", "median duration"];
    let rows = found.panels.iter().map(|panel| {
        vec![
            panel.name.clone(),
            panel.doc.clone(),
            panel.lost.clone(),
            panel.ratio.clone(),
            panel.total.text.clone(),
            panel.median.clone(),
        ]
    });
    table(page, &heads, rows);
    commands(page, found.panels.iter().map(|panel| (panel.name.clone(), panel.replay.clone())));
    let heads = ["step", "type", "change", "compared with the response", "total outages"];
    let rows = found.variants.iter().map(|one| {
        let (how, what) = (one.how.to_owned(), one.what.clone());
        vec![one.factor.clone(), how, what, one.ratio.clone(), one.total.clone()]
    });
    table(page, &heads, rows);
}

/// Adds the maps of a sweep.
pub fn recovery_maps(page: &mut String, report: &Report, maps: &[RecoveryMap]) {
    for view in map_view::views(report.scenario, maps) {
        heading(page, &view.title);
        let _ = writeln!(page, "Over {}.\n", line(&view.evidence));
        let rows = view.rows.into_iter().map(|row| {
            [row.value].into_iter().chain(row.cells.into_iter().map(|cell| cell.text)).collect()
        });
        table(page, &Vec::from_iter(view.heads.iter().map(String::as_str)), rows);
        list(page, view.boundary);
    }
    if !maps.is_empty() {
        let _ = writeln!(page, "{}\n", map_view::LEGEND);
    }
}
