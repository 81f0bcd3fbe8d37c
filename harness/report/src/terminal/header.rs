//! The header of a run: scenario, seed and settings.

use std::fmt::Write as _;

use anstyle::Style;

use super::text::{Paint, paint, paragraph};
use harness_scenario::{Outcome, Scenario, escape, given_programs, recipe};

const SETTINGS: &str = "settings";

/// Renders the header.
pub(super) fn header(scenario: &Scenario, outcome: &Outcome) -> String {
    let mut page = String::new();
    paragraph(&mut page, "", 0, &scenario.title);
    page = paint(Paint::HEAD, page.trim_end()) + "\n";
    let _ = writeln!(page, "{} · seed {}", escape::terminal(&outcome.scenario), outcome.seed);
    let mut inputs = inputs(scenario, outcome);
    if inputs.iter().all(|(label, ..)| *label != SETTINGS) {
        let _ = writeln!(page, "{SETTINGS:10}defaults");
    }
    if !outcome.assumptions.is_empty() {
        let text = outcome.assumptions.join(", ") + " (by the scenario's author)";
        inputs.push(("assumed", Paint::WARN, text));
    }
    for (label, style, text) in inputs {
        paragraph(&mut page, &paint(style, &format!("{label:10}")), 10, &text);
    }
    page
}

/// Returns the label, style and text of each changed input and of the assumed versions.
pub(super) fn inputs(scenario: &Scenario, outcome: &Outcome) -> Vec<(&'static str, Style, String)> {
    let overrides =
        outcome.settings.non_defaults(scenario).filter(|(name, _)| *name != recipe::SETTING);
    let overrides = overrides.filter(|(name, _)| !name.starts_with(given_programs::PREFIX));
    let defaults = scenario.defaults();
    let set: Vec<String> = overrides
        .map(|(name, setting)| {
            let default = defaults.iter().find(|(known, _)| *known == name);
            let default = default.map_or_default(|(_, to)| format!(" (default {to})"));
            format!("{name}={setting}{default}")
        })
        .collect();
    let programs =
        outcome.settings.programs().map(|(name, path)| format!("{name} is {}", path.display()));
    let changes = outcome.settings.recipe_texts().map(str::to_owned);
    let mut versions = scenario.assumed_versions();
    versions.retain(|(name, _)| outcome.settings.program(name).is_none());
    if scenario.real_kubernetes(&outcome.settings).is_some() {
        versions.retain(|(name, _)| *name != "etcd-client");
    }
    let versions = versions.iter().map(|(name, to)| format!("{name} {to}"));
    let all = [
        (SETTINGS, Style::new(), set, ""),
        ("programs", Style::new(), programs.collect(), ""),
        ("then", Style::new(), changes.collect(), ""),
        ("versions", Paint::WARN, versions.collect(), " (assumed; override in [versions])"),
    ];
    let used = all.into_iter().filter(|(_, _, items, _)| !items.is_empty());
    used.map(|(label, style, items, remark)| (label, style, items.join(", ") + remark)).collect()
}
