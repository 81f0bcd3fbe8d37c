//! No analysis takes an inconclusive run for a pass.

use std::sync::Arc;

use crate::counterfactual::{Explanation, Role};
use crate::fixtures::Runner;
use crate::fixtures::counterfactual::{explained_by, stand_in_with_an_order};
use crate::fixtures::cutsets::Search;
use crate::fixtures::{folder, monzo, steps};
use crate::response::{compare_policies, policy::Policy};
use crate::runs::{NoProgress, RunCache, Runs};
use crate::scenario_cutsets::{CutSetSearchReport, condition};
use harness_analysis::shrink::shrink;
use harness_analysis::stats::Verdict::{self, Fail, Safe, Undetermined};
use harness_scenario::outcome::{Severity, Violation};
use harness_scenario::{Outcome, Request, Scenario};

fn with_verdict(request: &Request, verdict: Verdict) -> Result<Outcome, String> {
    let mut outcome = steps::outcome(request, |_| 100 * i64::from(verdict == Fail))?;
    outcome.inconclusive.extend((verdict == Undetermined).then(|| "no read".to_owned()));
    Ok(outcome)
}

fn has_step(request: &Request, number: usize) -> bool {
    steps(request, false)[number - 1].taken
}

/// Step 1 does the harm, and only step 2 makes it visible.
fn hidden(request: &Request) -> Result<Outcome, String> {
    match [1, 2].map(|number| has_step(request, number)) {
        [true, true] => with_verdict(request, Fail),
        [true, false] => with_verdict(request, Undetermined),
        [false, _] => with_verdict(request, Safe),
    }
}

/// As [`hidden`], and every odd seed is inconclusive.
fn flaky(request: &Request) -> Result<Outcome, String> {
    if request.seed % 2 == 1 { with_verdict(request, Undetermined) } else { hidden(request) }
}

fn explained(runner: Runner) -> Explanation {
    explained_by(Arc::new(steps::scenario()), runner, |_| {})
}

fn with_runs(scenario: Scenario, runner: Runner, check: impl FnOnce(&Runs)) {
    let folder = folder("inconclusive");
    let cache = RunCache::open(&folder, &Arc::new(scenario), "build").expect("a cache");
    check(&Runs::new(cache, runner, 1, &NoProgress));
    std::fs::remove_dir_all(folder).expect("the cache");
}

#[test]
fn step_that_only_reveals_a_failure_is_not_its_cause() {
    let found = explained(hidden);
    assert_eq!([found.steps[0].role, found.steps[1].role], [Role::Cause, Role::Inconclusive]);
    assert!(!found.is_cause(&found.steps[1]) && found.outages[0].worsened_by.is_empty());
    assert_eq!(found.attribution().expect("a table").changes.len(), 1);
}

#[test]
fn step_that_only_reveals_a_violation_is_not_its_cause() {
    let found = explained(|request| {
        let mut outcome = hidden(request)?;
        if outcome.severity > Severity::Ok {
            outcome = with_verdict(request, Safe)?;
            outcome.violations.push(Violation::default());
        }
        Ok(outcome)
    });
    assert!(found.is_cause(&found.steps[0]) && !found.is_cause(&found.steps[1]));
}

#[test]
fn inconclusive_removal_of_two_steps_is_no_redundant_cause() {
    let found = explained(|request| {
        let is_visible = has_step(request, 1) || has_step(request, 2);
        with_verdict(request, if is_visible { Fail } else { Undetermined })
    });
    assert!(found.causes.is_empty() && !found.redundancy_searched);
}

#[test]
fn only_conclusive_seeds_confirm_a_cause() {
    let found = explained(flaky);
    assert!(found.causes[0].is_established());
    assert_eq!(found.causes[0].seeds, [0, 2, 4, 6, 8, 10, 12, 14]);
    let found = explained(|request| match request.seed == 90 || has_step(request, 1) {
        true => hidden(request),
        false => with_verdict(request, Undetermined),
    });
    assert_eq!(found.steps[0].role, Role::Undecided);
}

#[test]
fn inconclusive_runs_show_no_order_and_no_safe_time() {
    fn unchecked(request: &Request) -> Result<Outcome, String> {
        Ok(Outcome { inconclusive: vec!["no read".to_owned()], ..stand_in_with_an_order(request)? })
    }
    for (runner, is_shown) in [(stand_in_with_an_order as Runner, true), (unchecked, false)] {
        let found = explained_by(monzo(), runner, |plan| plan.timing = true);
        assert_eq!(found.order.iter().any(|swap| !swap.reaches), is_shown);
        assert_eq!(found.windows.iter().any(|it| it.excluded().count() > 0), is_shown);
    }
}

fn cut_sets(runner: Runner, jobs: usize) -> CutSetSearchReport {
    let search = Search::of(Arc::new(steps::scenario()), Severity::Total, None);
    Search { runner, jobs, ..search }.run().searches.remove(0)
}

#[test]
fn inconclusive_cell_is_neither_safe_nor_a_fix() {
    for runner in [hidden as Runner, flaky] {
        let found = cut_sets(runner, 1);
        assert_eq!(condition::all(&found.cuts[0].unproven), "step.2");
        assert_eq!(found.cuts[0].fresh.share(), Some(1.0));
        let fixes = found.fixes.iter().map(|fix| condition::all(&fix.changes));
        assert_eq!(Vec::from_iter(fixes), ["step.1"]);
        assert_eq!(found.safe.len(), 1);
        assert_eq!(found.result, cut_sets(runner, 5).result);
    }
    let found = cut_sets(|request| with_verdict(request, Undetermined), 1);
    assert!(found.safe.is_empty() && !found.result.is_complete());
}

#[test]
fn comparison_leaves_out_inconclusive_policies_and_seeds() {
    let text = steps::scenario()
        .source
        .replace("'member 2'", "'member 2'\nfactor = 'look'\nsymptom = 'members-silent'")
        + "[[factor]]\nname = 'look'\nkind = 'human'\nlevels = ['forced', 'off']";
    let scenario = Scenario::parse("five", "five.toml", &text).expect("a scenario");
    let mut policies = ["forced", "off"].map(|level| Policy {
        name: level.to_owned(),
        doc: String::new(),
        set: [("look".to_owned(), level.to_owned())].into(),
    });
    with_runs(scenario, flaky, |runs| {
        let settings = runs.scenario().defaults();
        let found = compare_policies(runs, &settings, &policies, 0..4).expect("a comparison");
        assert_eq!(found.seeds, [0, 2]);
        assert_eq!(Vec::from_iter(found.standings.iter().map(|it| &it.policy.name)), ["forced"]);
        assert_eq!(runs.inconclusive_runs().len(), 6);
        policies.reverse();
        let error = compare_policies(runs, &settings, &policies, 0..4).expect_err("no reference");
        assert!(error.contains("no read"), "{error}");
    });
}

#[test]
fn odds_have_no_upper_bound_with_inconclusive_runs() {
    with_runs(steps::scenario(), flaky, |runs| {
        let settings = runs.scenario().defaults();
        let odds =
            crate::fuzz::odds::estimate(runs, &settings, Severity::Total, 0..20).expect("odds");
        assert_eq!([odds.plain.hits, odds.plain.runs, odds.inconclusive], [10; 3]);
        assert_eq!(odds.estimate.interval.map(|(_, high)| high), Some(1.0));
    });
}

#[test]
fn schedule_is_not_minimal_if_a_smaller_one_is_inconclusive() {
    let shrunk = shrink(2, 10, |faults| Ok([Safe, Undetermined, Fail][faults.len()]));
    let shrunk = shrunk.expect("runs").expect("a failure");
    assert!(shrunk.faults.len() == 2 && !shrunk.minimal && !shrunk.smallest);
}
