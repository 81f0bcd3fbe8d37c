//! Searches for the known cut sets of a synthetic incident.

use std::sync::Arc;

use super::*;
use crate::counterfactual::step_order::Swap;
use crate::fixtures::Runner;
use crate::fixtures::cutsets::{Search, stand_in};
use crate::runs::{ProgressReporter, RunSummary};
use harness_analysis::cutsets::{Replication, SearchEnd};
use harness_analysis::stats::Sprt;
use harness_env::Lock;
use harness_scenario::outcome::Severity;
use harness_scenario::{self as scenario};
use harness_scenario::{Outcome, Request};

fn cuts(search: &CutSetSearchReport) -> Vec<Vec<String>> {
    let cuts = search.cuts.iter();
    cuts.map(|cut| cut.conditions.iter().map(ToString::to_string).collect()).collect()
}

fn strings(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
#[ignore = "slow"]
fn analysis_finds_the_cut_sets_with_reactive_and_with_forced_operators() {
    let found = Search::new(Severity::Total, None).run();
    let [react, forced] = &found.searches[..] else { panic!("two searches") };
    let blind = ["empty-service", "kubernetes", "linkerd"];
    let all = [
        "etcd-client",
        "etcd-restart",
        "empty-service",
        "kubernetes",
        "linkerd",
        "ledger-deploy",
        "mesh-restart",
    ];
    assert_eq!((cuts(react), cuts(forced)), (vec![strings(&all)], vec![strings(&blind)]));
    assert_eq!(forced.background, ["mesh-restart=forced"]);
    assert_eq!(
        (react.result.ended, forced.result.ended),
        (SearchEnd::Finished, SearchEnd::Finished)
    );
    assert!(react.result.open == Some(0) && react.conditioned && !forced.conditioned);
    assert_eq!(react.cuts[0].fresh.hits, 3, "confirmed on new seeds with the rare event");
    assert_eq!(react.cuts[0].seeds, [3, 8]);
    assert!(react.cuts[0].replay.contains("--seed 3"), "{}", react.cuts[0].replay);
    let orders: Vec<String> = react.cuts[0].swaps.iter().map(Swap::describe).collect();
    assert_eq!(orders, ["also if mesh-restart comes before ledger-deploy"]);
    assert_eq!(react.fixes.len(), 7, "any of the seven");
    assert_eq!(react.fixes[0].fresh.map(|fresh| (fresh.hits, fresh.runs)), Some((0, 3)));
    assert_eq!(
        (react.cuts[0].replication, react.fixes[0].replication),
        (Replication::Confirmed, Some(Replication::Confirmed))
    );
    assert_eq!(react.dividends.len(), 1, "one interaction of all seven");
    // The two searches have 16,384 and 8,192 cells. Most runs select seeds.
    assert!(found.stats.executed < 600, "{:?}", found.stats);
}

#[test]
#[ignore = "slow"]
fn partial_outage_needs_fewer_conditions() {
    let found = Search::new(Severity::Partial, None).run();
    let partial = ["etcd-client", "etcd-restart", "ledger-deploy"];
    assert!(
        cuts(&found.searches[0]).contains(&strings(&partial)),
        "{:?}",
        cuts(&found.searches[0])
    );
}

#[test]
#[ignore = "slow"]
fn fixes_skip_unchangeable_factors_and_are_sorted_by_cost() {
    let mut search = Search::new(Severity::Total, None);
    search.plan.costs = [("linkerd".to_owned(), None), ("kubernetes".to_owned(), Some(5))].into();
    let found = search.run();
    let forced = &found.searches[1];
    let text = forced.fixes.iter().map(|fix| (condition::describe_changes(&fix.changes), fix.cost));
    let text: Vec<(String, u64)> = text.collect();
    assert_eq!(text, [("without empty-service".into(), 1), ("without kubernetes".into(), 5)]);
}

#[test]
#[ignore = "slow"]
fn stricter_test_takes_more_runs_and_finds_the_same_cut_sets() {
    let factors: &[&str] = &["linkerd", "standin", "ledger-deploy"];
    let quick = Search::new(Severity::Total, Some(factors)).run();
    let mut strict = Search::new(Severity::Total, Some(factors));
    strict.plan.test = Sprt::default();
    let strict = strict.run();
    assert_eq!(cuts(&quick.searches[0]), cuts(&strict.searches[0]));
    assert!(strict.stats.queries > 3 * quick.stats.queries, "{:?}", strict.stats);
}

#[test]
#[ignore = "slow"]
fn new_seeds_refute_a_cut_set_or_leave_it_undecided() {
    /// Removes the outage for seeds from 48 that `keep` rejects.
    fn with_late_seeds(request: &Request, keep: fn(u64) -> bool) -> Result<Outcome, String> {
        let mut outcome = stand_in(request)?;
        if request.seed >= 48 && !keep(request.seed) {
            outcome.severity = Severity::Ok;
        }
        Ok(outcome)
    }
    let factors: &[&str] = &["linkerd", "kubernetes", "empty-service", "mesh-restart"];
    let forced = |runner: Runner| {
        let mut search = Search::new(Severity::Total, Some(factors));
        (search.runner, search.plan.force) = (runner, Some(vec!["mesh-restart".to_owned()]));
        search.run().searches.remove(1)
    };
    let refuted = forced(|request| with_late_seeds(request, |_| false));
    assert!(refuted.cuts.is_empty() && refuted.fixes.is_empty() && refuted.dividends.is_empty());
    let [withdrawn] = &refuted.withdrawn[..] else { panic!("{:?}", refuted.withdrawn) };
    assert_eq!((withdrawn.conditions.len(), withdrawn.fresh.hits, withdrawn.fresh.runs), (3, 0, 3));
    // The seeds are 48 to 59, the maximum of the test.
    let half = &forced(|request| with_late_seeds(request, |seed| seed % 2 == 0)).cuts[0];
    assert_eq!(
        (half.replication, half.fresh.hits, half.fresh.runs),
        (Replication::Undecided, 6, 12)
    );
    assert_eq!(half.describe_replication(), "neither confirmed nor refuted");
    let most = &forced(|request| with_late_seeds(request, |seed| seed != 49)).cuts[0];
    assert_eq!(most.fresh.hits + 1, most.fresh.runs);
    assert!(most.describe_replication().starts_with("confirmed as a risk, but not sufficient"));
    assert_eq!(forced(stand_in).cuts[0].describe_replication(), "confirmed");
}

/// Fails for runs that the scenario forbids.
fn allowed(request: &Request) -> Result<Outcome, String> {
    match request.scenario.forbidden(&request.settings) {
        None => stand_in(request),
        Some(constraint) => Err(constraint.to_string()),
    }
}

#[test]
fn forbidden_cells_are_not_executed_and_stay_undetermined() {
    let mut source = scenario::source("monzo-2017").expect("the built-in text");
    source.text += "\n[[constraint]]\nforbid = { linkerd = \"1.0.0\", kubernetes = \"1.7\" }\n";
    let scenario = Arc::new(source.parse().expect("a valid scenario"));
    let factors: &[&str] = &["linkerd", "kubernetes", "empty-service", "mesh-restart"];
    let search = Search::of(scenario, Severity::Total, Some(factors));
    let found = Search { runner: allowed, ..search }.run();
    let react = &found.searches[0];
    // Cells without the old `linkerd` are forbidden, so whether it is necessary is unknown.
    assert_eq!(cuts(react), [strings(&["empty-service", "kubernetes", "linkerd", "mesh-restart"])]);
    let unproven: Vec<String> = react.cuts[0].unproven.iter().map(ToString::to_string).collect();
    assert_eq!(unproven, ["linkerd"]);
    assert!(!react.result.is_complete() && !react.result.pending.is_empty());
}

#[test]
fn search_is_skipped_and_reported_if_all_its_cells_are_forbidden() {
    let mut source = scenario::source("monzo-2017").expect("the built-in text");
    source.text +=
        "\n[[constraint]]\nforbid = { mesh-restart = \"forced\", ledger-deploy = \"on\" }\n";
    let scenario = Arc::new(source.parse().expect("a valid scenario"));
    let factors: &[&str] = &["linkerd", "kubernetes", "empty-service", "mesh-restart"];
    let search = Search::of(scenario, Severity::Total, Some(factors));
    let found = Search { runner: allowed, ..search }.run();
    let [react] = &found.searches[..] else { panic!("one search with reactive operators") };
    assert_eq!(cuts(react), [strings(&["empty-service", "kubernetes", "linkerd", "mesh-restart"])]);
    let mut swaps = react.cuts[0].swaps.iter();
    assert!(swaps.all(|swap| swap.first != "mesh-restart" && swap.second != "mesh-restart"));
    let forced = "ledger-deploy=on and mesh-restart=forced together";
    let text = format!("mesh-restart always runs: {forced}");
    assert!(found.skipped.contains(&text), "{:?}", found.skipped);
    let before = |one: &String| one.starts_with("mesh-restart before ") && one.ends_with(forced);
    assert!(found.skipped.iter().any(before), "{:?}", found.skipped);
}

#[test]
#[ignore = "slow"]
fn safe_sets_without_the_rare_event_show_the_number_of_tried_seeds() {
    let found = Search::new(Severity::Total, None).run();
    let without_event = |search: &CutSetSearchReport| -> Vec<(String, u64)> {
        let safe = search.safe.iter();
        safe.filter_map(|s| Some((condition::describe_changes(&s.without), s.seeds_without_event?)))
            .collect()
    };
    let never = ["without etcd-client", "without etcd-restart"].map(|s| (s.to_owned(), 30));
    assert_eq!(without_event(&found.searches[0]), never);
    assert_eq!(without_event(&found.searches[1]), []);
    let text = found.searches[0].safe.iter().find_map(|safe| safe.describe_missing_event());
    assert_eq!(
        text.as_deref(),
        Some(
            "none of the first 30 seeds has the rare event, so its estimated probability is ≤ 11.4 % (0/30)"
        )
    );
}

#[test]
fn search_uses_only_the_named_factors() {
    let factors: &[&str] = &["linkerd", "standin", "ledger-deploy"];
    let found = Search::new(Severity::Total, Some(factors)).run();
    assert_eq!(found.searches.len(), 1, "no operator step matters among these");
    assert_eq!(cuts(&found.searches[0]), [strings(&["linkerd", "ledger-deploy"])]);
}

/// Records how many runs the whole analysis is expected to take, after each new expectation.
#[derive(Default)]
struct Expectations(Lock<(usize, Vec<usize>)>);

impl ProgressReporter for Expectations {
    fn begin(&self, _: usize, _: &str) {}
    fn answered(&self, new_run: Option<&RunSummary>) {
        self.0.lock().0 += usize::from(new_run.is_some());
    }
    fn end(&self) {}
    fn expect_runs(&self, remaining: usize) {
        let (executed, expected) = &mut *self.0.lock();
        expected.push(*executed + remaining);
    }
}

#[test]
fn expected_runs_include_confirmations_and_the_second_search_from_the_start() {
    let factors: &[&str] = &["linkerd", "kubernetes", "empty-service", "mesh-restart"];
    let expectations = Expectations::default();
    let mut search = Search::new(Severity::Total, Some(factors));
    search.jobs = 1;
    let found = search.run_with(&expectations);
    assert_eq!(found.searches.len(), 2);
    let (executed, expected) = expectations.0.into_inner();
    let last = *expected.last().expect("an expectation");
    assert!(
        expected.iter().all(|n| (executed / 2..=executed * 2).contains(n)),
        "{executed}: {expected:?}"
    );
    assert!(last.abs_diff(executed) <= executed / 5, "{executed}: {expected:?}");
}

/// Idle jobs execute cells that the search probably needs next. At the end of its budget it no longer
/// evaluates them, here the cell with `empty-service` and `kubernetes`. The confirmation of a fix on
/// this cell must not depend on these runs.
#[test]
#[ignore = "slow"]
fn search_result_does_not_depend_on_the_number_of_jobs() {
    /// One in five of the seeds with the rare event leads to a total outage in every cell.
    fn two_cut_sets(request: &Request) -> Result<Outcome, String> {
        let mut outcome = stand_in(request)?;
        let is = |factor: &str, level: &str| request.settings.level(factor) == level;
        let fails =
            is("empty-service", "on") && (is("linkerd", "0.9.1") || is("ledger-deploy", "on"));
        let total = !outcome.pools.is_empty() && (fails || request.seed % 25 == 23);
        outcome.severity = if total { Severity::Total } else { Severity::Ok };
        Ok(outcome)
    }
    let searches = |jobs| {
        let factors: &[&str] = &["empty-service", "kubernetes", "linkerd", "ledger-deploy"];
        let mut search = Search::new(Severity::Total, Some(factors));
        (search.runner, search.jobs, search.plan.budget) = (two_cut_sets, jobs, 7);
        serde_json::to_value(&search.run().searches).expect("JSON")
    };
    let one = searches(1);
    assert_eq!(one, searches(4));
    assert_eq!(one, searches(8));
}
