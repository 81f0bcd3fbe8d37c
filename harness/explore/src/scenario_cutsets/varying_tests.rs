//! Searches in a scenario without factors, whose outcome can vary between seeds.

use std::sync::Arc;

use super::*;
use crate::fixtures::Runner;
use crate::fixtures::cutsets::Search;
use crate::fixtures::steps::{outcome, scenario};
use harness_analysis::cutsets::Replication;
use harness_scenario::outcome::Severity;

fn search(runner: Runner) -> CutSetSearchReport {
    let search = Search::of(Arc::new(scenario()), Severity::Total, None);
    Search { runner, ..search }.run().searches.remove(0)
}

fn cuts(search: &CutSetSearchReport) -> Vec<String> {
    search.cuts.iter().map(|cut| condition::all(&cut.conditions)).collect()
}

#[test]
fn steps_are_the_factors_of_a_scenario_without_any() {
    let found = search(|request| outcome(request, |[a, b, ..]| 100 * i64::from(a && b)));
    assert_eq!((cuts(&found), found.varies), (vec!["step.1 + step.2".to_owned()], false));
    assert_eq!(found.factors[0].what, "14:00:01 ops: power-off on=member 1");
    assert_eq!(found.weakest_safe_share().map(|share| (share.hits, share.runs)), Some((0, 8)));
    assert!(found.describe_cells().contains("≤ 32.5 % (0/8)"), "{}", found.describe_cells());
}

#[test]
fn cell_that_passes_with_the_first_two_seeds_only_is_not_safe() {
    let found =
        search(|request| outcome(request, |[a, ..]| 100 * i64::from(a && request.seed & 2 > 0)));
    assert_eq!((cuts(&found), found.varies), (vec!["step.1".to_owned()], true));
    let cut = &found.cuts[0];
    assert_eq!((cut.fresh.hits, cut.fresh.runs, cut.replication), (10, 20, Replication::Confirmed));
}

#[test]
fn cut_set_that_hides_behind_a_certain_one_is_found() {
    let found = search(|request| {
        outcome(request, |[a, b, ..]| 100 * i64::from(a || (b && request.seed & 2 > 0)))
    });
    assert_eq!(cuts(&found), ["step.1", "step.2"]);
}

#[test]
fn refuted_cut_set_is_withdrawn_and_the_search_finds_the_larger_one() {
    let found = search(|request| {
        outcome(request, |[a, b, ..]| 100 * i64::from(a && (b || request.seed < 3)))
    });
    assert_eq!(cuts(&found), ["step.1 + step.2"]);
    assert!(found.cuts.iter().all(|cut| cut.replication == Replication::Confirmed));
    assert!(found.describe_limits()[0].starts_with("withdrawn: step.1, "));
}

#[test]
fn search_without_a_failure_states_a_bound_below_ten_percent() {
    let found = search(|request| outcome(request, |_| 0));
    let share = found.weakest_safe_share().expect("a safe set");
    assert!(found.cuts.is_empty() && share.high < 0.1, "{share}");
}

#[test]
fn fault_that_a_repair_hides_is_in_a_cut_set_and_in_every_fix() {
    let found = search(|request| {
        outcome(request, |[a, b, _, _, repair]| 100 * i64::from(b || (a && !repair)))
    });
    assert_eq!(cuts(&found), ["step.2", "step.1 + no step.5"]);
    assert!(!found.fixes.is_empty() && found.fixes.iter().all(|fix| fix.changes.len() == 2));
    assert!(found.describe_cells().contains("Treated as barriers: step.5."));
}
