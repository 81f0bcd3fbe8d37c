//! The header of a run: scenario, seed and settings.

use std::fmt::Write as _;

use super::text::{Paint, paint, paragraph};
use harness_scenario::internal::given_programs;
use harness_scenario::{Outcome, Scenario, escape, recipe};

/// Renders the header.
pub(super) fn header(scenario: &Scenario, outcome: &Outcome) -> String {
    let mut page = String::new();
    paragraph(&mut page, "", 0, &scenario.title);
    page = paint(Paint::HEAD, page.trim_end()) + "\n";
    let _ = writeln!(page, "{} · seed {}", escape::terminal(&outcome.scenario), outcome.seed);
    let overrides =
        outcome.settings.non_defaults(scenario).filter(|(name, _)| *name != recipe::SETTING);
    let overrides = overrides.filter(|(name, _)| !name.starts_with(given_programs::PREFIX));
    let defaults = scenario.defaults();
    let set: Vec<String> = overrides
        .map(|(name, setting)| {
            let default = defaults.iter().find(|(known, _)| *known == name);
            let default = default.map_or(String::new(), |(_, to)| format!(" (default {to})"));
            format!("{name}={setting}{default}")
        })
        .collect();
    let set = if set.is_empty() { "defaults".to_owned() } else { set.join(", ") };
    paragraph(&mut page, "settings  ", 10, &set);
    let programs =
        outcome.settings.programs().map(|(name, path)| format!("{name} is {}", path.display()));
    let programs = Vec::from_iter(programs).join(", ");
    if !programs.is_empty() {
        paragraph(&mut page, "programs  ", 10, &programs);
    }
    let changes: Vec<&str> = outcome.settings.recipe_texts().collect();
    if !changes.is_empty() {
        paragraph(&mut page, "then      ", 10, &changes.join(", "));
    }
    if !outcome.assumptions.is_empty() {
        let assumed = format!("{} (by the author of the scenario)", outcome.assumptions.join(", "));
        paragraph(&mut page, &paint(Paint::WARN, "assumed   "), 10, &assumed);
    }
    let mut versions = scenario.assumed_versions();
    versions.retain(|(name, _)| outcome.settings.program(name).is_none());
    if scenario.real_kubernetes(&outcome.settings).is_some() {
        versions.retain(|(name, _)| *name != "etcd-client");
    }
    if !versions.is_empty() {
        let versions: Vec<_> = versions.iter().map(|(name, to)| format!("{name} {to}")).collect();
        let assumed = format!("{} (assumed; set others in [versions])", versions.join(", "));
        paragraph(&mut page, &paint(Paint::WARN, "versions  "), 10, &assumed);
    }
    page
}
