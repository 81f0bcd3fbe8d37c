//! `anatomy list`: lists scenarios with their acts and factors.

pub mod args;

use std::fmt::Write as _;
use std::io::IsTerminal;

use serde_json::{Value, json};

use crate::cli::error::CliError;
use crate::cli::request;
use args::ListArgs;
use harness_report::terminal::{Paint, width, wrap};
use harness_scenario::{BUILT_IN, Scenario, escape};

/// Lists one scenario, or all built-in ones.
pub fn list(args: &ListArgs) -> Result<u8, CliError> {
    let built_in = || BUILT_IN.iter().map(|(name, _)| *name).collect();
    let names = args.scenario.as_ref().map_or_else(built_in, |name| vec![name.as_str()]);
    args.json.check_summary()?;
    let (mut page, mut all) = (String::new(), Vec::new());
    let is_index = args.scenario.is_none() && std::io::stdout().is_terminal();
    for name in names {
        let scenario = request::scenario(name)?;
        match is_index {
            true => page += &index_line(&scenario),
            false => describe(&mut page, &scenario),
        }
        all.push(summary(&scenario));
    }
    page.extend(is_index.then_some("\n`anatomy list SCENARIO` shows its acts and factors.\n"));
    args.json.print_summary(&json!({ "scenarios": all }), || page)?;
    Ok(0)
}

/// Returns a scenario's name and as much of its title as fits on the line.
fn index_line(scenario: &Scenario) -> String {
    let column = BUILT_IN.iter().map(|(name, _)| name.len() + 2).max().unwrap_or(0);
    let title = wrap(&scenario.title, width() - column - 1);
    let more = if title.len() > 1 { "…" } else { "" };
    format!("{:column$}{}{more}\n", scenario.name, title.first().map_or("", String::as_str))
}

/// Returns the facts of [`describe`] as JSON.
fn summary(scenario: &Scenario) -> Value {
    let acts = scenario.acts.iter().map(|it| {
        let starts = scenario.calendar.stamp(scenario.calendar.offset_of(it.starts));
        json!({ "name": it.name, "starts": starts, "assumption": it.assumption, "doc": it.doc })
    });
    let factors = scenario.factors.iter().map(|it| {
        let (name, kind, levels) = (&it.name, it.kind.name(), &it.levels);
        json!({ "name": name, "kind": kind, "levels": levels, "assumption": it.assumption, "doc": it.doc })
    });
    let numbers = scenario.numbers.iter().map(|it| {
        json!({ "name": it.name, "default": it.default, "min": it.min, "max": it.max, "doc": it.doc })
    });
    json!({
        "name": scenario.name,
        "title": scenario.title,
        "summary": scenario.summary,
        "seed": scenario.seed,
        "acts": Vec::from_iter(acts),
        "factors": Vec::from_iter(factors),
        "constraints": Vec::from_iter(scenario.constraints.iter().map(ToString::to_string)),
        "numbers": Vec::from_iter(numbers),
    })
}

/// Describes a scenario with its acts, factors, constraints and numbers.
pub fn describe(page: &mut String, scenario: &Scenario) {
    let (head, warn) = (Paint::HEAD, Paint::WARN);
    let _ = writeln!(page, "{head}{}{head:#}", escape::terminal(&scenario.name));
    for line in
        [&scenario.title, &scenario.summary].into_iter().flat_map(|text| wrap(text, width() - 2))
    {
        let _ = writeln!(page, "  {line}");
    }
    let _ = writeln!(page, "  default seed {}", scenario.seed);
    let _ = writeln!(page, "\n  {head}acts{head:#} (--until ACT)");
    for act in &scenario.acts {
        let at = scenario.calendar.offset_of(act.starts);
        let when = format!("{} {}", scenario.calendar.date(at), scenario.calendar.minute(at));
        let assumed = if act.assumption { " assumption" } else { "" };
        entry(page, &act.name, &format!("{when}{warn}{assumed}{warn:#}"), &act.doc);
    }
    if !scenario.factors.is_empty() || scenario.rare_event.is_some() {
        let _ = writeln!(
            page,
            "\n  {head}factors{head:#} (--set FACTOR=LEVEL; the first level is the default)"
        );
    }
    for factor in &scenario.factors {
        let levels = factor.levels.join(" | ");
        let assumed = if factor.assumption { ", assumption" } else { "" };
        let kind = factor.kind.name();
        entry(
            page,
            &factor.name,
            &format!("{levels}  {warn}[{kind}{assumed}]{warn:#}"),
            &factor.doc,
        );
    }
    if scenario.rare_event.is_some() && scenario.factors.iter().all(|it| it.name != "race") {
        let doc = "`directed` forces the call order that triggers the rare event; analyses do not vary it";
        entry(page, "race", &format!("chance | directed  {warn}[input]{warn:#}"), doc);
    }
    if !scenario.constraints.is_empty() {
        let _ = writeln!(page, "\n  {head}constraints{head:#} (levels that exclude each other)");
    }
    for constraint in &scenario.constraints {
        entry(page, &constraint.to_string(), "", &constraint.doc);
    }
    if scenario.numbers.is_empty() {
        return;
    }
    let _ = writeln!(page, "\n  {head}numbers{head:#} (--set NUMBER=VALUE)");
    for number in &scenario.numbers {
        let range = format!("{} ({} to {})", number.default, number.min, number.max);
        entry(page, &number.name, &range, &number.doc);
    }
}

/// Adds a name with its styled value, and its description below.
fn entry(page: &mut String, name: &str, value: &str, doc: &str) {
    let _ = writeln!(page, "{}", format!("    {name:20}  {value}").trim_end());
    let dim = Paint::DIM;
    for line in wrap(doc, width() - 8) {
        let _ = writeln!(page, "      {dim}{line}{dim:#}");
    }
}

#[test]
fn long_name_is_set_off_from_its_value_and_no_description_adds_no_line() {
    let mut page = String::new();
    entry(&mut page, "etcd-keepalive-timeout", "20", "");
    assert_eq!(page, "    etcd-keepalive-timeout  20\n");
}

#[test]
fn index_has_one_line_that_fits_for_each_scenario() {
    for (name, _) in BUILT_IN {
        let line = index_line(&harness_scenario::find(name).expect("a built-in scenario"));
        assert!(line.starts_with(name) && line.trim_end().chars().count() <= width(), "{line}");
    }
}
