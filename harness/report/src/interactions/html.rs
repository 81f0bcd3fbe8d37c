//! Renders a self-contained HTML report. Its heat map has one square for each ordered pair of kinds.

use std::collections::BTreeSet;

use harness_explore::interactions::{Cell, Interactions, Single};
use harness_scenario::lists::distinct;
use minijinja::{Environment, UndefinedBehavior};
use serde_json::{Value, json};

use super::card::card;
use super::{finding, wording};

/// The number of colors for pairs that interact.
const LEVELS: f64 = 4.0;

/// Renders the report.
pub fn html(found: &Interactions) -> String {
    let paired = BTreeSet::from_iter(found.cells.iter().flat_map(|it| it.candidates));
    let kinds = distinct(paired.iter().map(|n| found.candidates[*n].candidate.kind.as_str()));
    let largest = found.cells.iter().map(|it| it.trial.excess).fold(found.min_excess, f64::max);
    let rows = kinds.iter().map(|first| {
        let squares = kinds.iter().map(|second| square(found, [first, second], largest));
        json!({ "kind": first, "squares": Vec::from_iter(squares) })
    });
    let earlier = found
        .rechecked
        .iter()
        .flatten()
        .map(|it| json!([finding::status(it.status), finding::recheck(it)]));
    let earlier = found
        .restart_hazard
        .iter()
        .map(|why| json!(["hazard", wording::restart_hazard(why)]))
        .chain(earlier);
    let cell = |it: &Cell| [wording::pair(it), wording::losses(it), it.file.display().to_string()];
    let single = |it: &Single| {
        let (candidate, severity) =
            (&it.candidate, wording::severity(it.severity, &it.inconclusive).to_owned());
        [candidate.name(), wording::seconds(it.loss), severity, candidate.describe()]
    };
    let legend = [1.0, 2.0, 3.0, LEVELS].map(|level| wording::seconds(largest * level / LEVELS));
    let context = json!({
        "colors": include_str!("../incident_report/colors.css"),
        "headline": wording::headline(found),
        "method": wording::method(found),
        "rows": Vec::from_iter(rows),
        "legend": legend,
        "findings": Vec::from_iter(found.weaknesses.iter().map(card)),
        "combination": wording::combination(found),
        "earlier": Vec::from_iter(earlier),
        "gaps": wording::gaps(found),
        "cells": Vec::from_iter(found.cells.iter().filter(|it| it.trial.interacts).map(cell)),
        "singles": Vec::from_iter(found.candidates.iter().map(single)),
    });
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    let page = environment.render_named_str(
        "page.html",
        include_str!("page.html"),
        minijinja::value::Serde(&context),
    );
    page.expect("the template fits its context")
}

/// Returns the square of two kinds, which shows their worst pair.
fn square(found: &Interactions, kinds: [&str; 2], largest: f64) -> Value {
    let is_here =
        |it: &Cell| it.candidates.map(|n| found.candidates[n].candidate.kind.as_str()) == kinds;
    let cells = Vec::from_iter(found.cells.iter().filter(|it| is_here(it)));
    let (class, text) = match cells.iter().map(|it| &it.trial).find(|it| it.interacts) {
        None if cells.is_empty() => ("untried".to_owned(), String::new()),
        None if cells.iter().any(|it| !it.trial.inconclusive.is_empty()) => {
            ("untried".to_owned(), "?".to_owned())
        }
        None => ("level0".to_owned(), String::new()),
        Some(worst) if !worst.violations.is_empty() => (format!("level{LEVELS}"), "!".to_owned()),
        Some(worst) => {
            let level = (worst.excess / largest * LEVELS).ceil();
            (format!("level{level}"), worst.excess.round().to_string())
        }
    };
    let lines = cells.iter().map(|it| format!("{}\n  {}", wording::pair(it), wording::losses(it)));
    let title =
        if cells.is_empty() { "not tried".to_owned() } else { Vec::from_iter(lines).join("\n") };
    let rank = found
        .weaknesses
        .iter()
        .position(|it| it.candidates.iter().map(|it| it.kind.as_str()).eq(kinds))
        .map_or(0, |n| n + 1);
    json!({ "class": class, "text": text, "title": title, "rank": rank })
}

#[test]
fn heat_map_tells_harmful_harmless_and_untried_pairs_apart() {
    use harness_explore::fixtures::interactions::{loss, search};

    let mut found = search(loss, |_| {}).expect("a result");
    let class = |kinds| square(&found, kinds, 140.0)["class"].clone();
    let kinds = [["scale-down", "surge"], ["surge", "scale-down"], ["surge", "surge"]];
    assert_eq!(kinds.map(class), ["level2", "level0", "untried"]);
    found.cells.iter_mut().for_each(|it| it.trial.inconclusive.push("no read".to_owned()));
    assert_eq!(square(&found, kinds[1], 140.0)["text"], "?");
    found.scenario = "<script>".to_owned();
    let page = html(&found);
    assert!(
        page.contains(r##"<a href="#finding-2">70</a>"##) && !page.contains("<script>"),
        "{page}"
    );
}
