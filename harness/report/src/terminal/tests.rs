//! Tests of rendered pages.

use anstream::adapter::strip_str;

use super::*;
use harness_explore::fixtures::{counterfactual, monzo, response};
use harness_explore::response::policy;
use harness_scenario::outcome::fixtures;

fn rendered(request: &harness_scenario::Request) -> String {
    let outcome = fixtures::outcome(request);
    strip_str(&render_run(&request.scenario, &outcome)).to_string()
}

#[test]
fn page_of_the_sample_run() {
    insta::assert_snapshot!(rendered(&fixtures::request()));
}

#[test]
fn changed_setting_is_shown_with_its_default() {
    let mut request = fixtures::request();
    let scenario = std::sync::Arc::clone(&request.scenario);
    request.settings.set(&scenario, "linkerd=1.0.0").expect("a level");
    let page = rendered(&request);
    assert!(page.contains("linkerd=1.0.0 (default 0.9.1)"));
    assert!(page.contains("--set linkerd=1.0.0"));
}

#[test]
fn lines_fit_the_width_of_the_page() {
    let page = rendered(&fixtures::request());
    // The replay command is one line, so that it can be copied.
    let mut lines = page.lines().filter(|line| !line.contains("anatomy replay"));
    let wide = lines.find(|line| line.chars().count() > WIDTH);
    assert_eq!(wide, None);
}

#[test]
fn empty_outcome_is_rendered() {
    let request = fixtures::request();
    let empty = Outcome::of(&request, harness_scenario::outcome::RunRecord::default());
    assert!(render_run(&request.scenario, &empty).contains("all objectives met"));
}

#[test]
fn durations_and_numbers_have_units_and_commas() {
    assert_eq!(duration(31.2), "31 s");
    assert_eq!(duration(4860.0), "1 h 21 min");
    assert_eq!(duration(1_109_000.0), "12 d 20 h");
    assert_eq!(thousands(0), "0");
    assert_eq!(thousands(5700), "5,700");
    assert_eq!(thousands(1_234_567), "1,234,567");
}

#[test]
fn wrapped_text_contains_every_word() {
    let text = "a bb ccc dddd eeeee averyveryverylongword f";
    let lines = wrap(text, 8);
    assert_eq!(lines.join(" "), text);
    assert!(lines.iter().all(|line| line.chars().count() <= 8 || !line.contains(' ')));
}

#[test]
fn explanation_marks_the_pairs_of_steps_whose_order_matters() {
    let explanation =
        counterfactual::explained_by(monzo(), counterfactual::stand_in_with_an_order, |_| {});
    let page = strip_str(&explained(&monzo(), &explanation)).to_string();
    let marked: Vec<&str> = page.lines().filter(|line| line.contains("order matters")).collect();
    assert_eq!(marked.len(), 1, "{page}");
    assert!(marked[0].trim_start().starts_with("apiserver-restart"), "{page}");
}

#[test]
fn explanation_lists_runs_excluded_by_constraints() {
    let mut explanation = counterfactual::explained(|_| {});
    assert!(!explained(&monzo(), &explanation).contains("Excluded by constraints"));
    explanation.skipped.push("etcd-upgrade=off".to_owned());
    let page = explained(&monzo(), &explanation);
    assert!(page.contains("Excluded by constraints"), "{page}");
}

#[test]
fn comparison_of_policies_fits_the_width_of_the_page() {
    let compared = response::compare(&policy::built_in(&monzo())).expect("a comparison");
    let page = strip_str(&comparison(&compared)).to_string();
    assert!(page.lines().all(|line| line.chars().count() <= WIDTH), "{page}");
}

#[test]
fn slow_run_has_a_speed_above_zero() {
    assert_eq!([0.0421, 0.4, 17.2].map(speedup), ["0.042×", "0.40×", "17×"]);
}
