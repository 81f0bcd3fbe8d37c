//! Explanations of a synthetic incident with known causes.

use std::sync::Arc;

use proptest::prelude::*;

use super::windows::WindowSearch;
use super::*;
use crate::fixtures::counterfactual::{
    explained, explained_by, stand_in, stand_in_with_an_order, thorough,
};
use crate::fixtures::monzo;
use crate::runs::RunSummary;
use crate::sweep::RunKey;
use harness_scenario as scenario;
use harness_scenario::outcome::{Severity, StepOutcome};
use harness_scenario::{Outcome, Request};

#[test]
fn but_for_causes_of_the_synthetic_incident_are_found() {
    let explanation = explained(|_| {});
    assert_eq!((explanation.severity, explanation.reaches), (Severity::Total, true));
    let averts = explanation.but_for.iter().filter(|one| !one.reaches);
    let averts: Vec<_> = averts.map(|one| (one.factor.as_str(), one.severity)).collect();
    assert_eq!(
        averts,
        [
            ("empty-service", Severity::Partial),
            ("linkerd", Severity::Partial),
            ("ledger-deploy", Severity::Ok),
            ("mesh-restart", Severity::Partial),
        ]
    );
    let same = explanation.but_for.iter().filter(|one| one.first.is_none());
    let same: Vec<_> = same.map(|one| one.factor.as_str()).collect();
    assert_eq!(same, ["etcd-client", "leader-lock", "kubernetes", "standin"]);
}

#[test]
fn effect_through_operators_is_marked_as_mediated() {
    let explanation = explained(|_| {});
    let mediated: Vec<_> = explanation
        .but_for
        .iter()
        .filter(|one| one.is_mediated(explanation.reaches))
        .map(|one| one.factor.as_str())
        .collect();
    // Without the deploy, operators do not restart the mesh, which alone prevents the outage.
    assert_eq!(mediated, ["ledger-deploy"]);
}

#[test]
fn window_in_a_short_act_is_found_to_seconds_and_names_only_tried_times() {
    let mut search = WindowSearch::new(0, 10, 175);
    while let times @ [_, ..] = &search.next()[..] {
        search.record_results(&Vec::from_iter(times.iter().map(|at| (*at, *at <= 52))));
    }
    let window = search.window("backup");
    assert!(window.latest >= 47 && window.no_more.is_some_and(|at| at <= 57), "{window:?}");
    let text = window.describe(&harness_scenario::outcome::fixtures::request().scenario.calendar);
    assert!(
        text.starts_with("backup from 14:10:00 until 14:10:") && text.contains("not at"),
        "{text}"
    );
}

#[test]
fn time_windows_of_steps_are_found() {
    let explanation = explained(|plan| plan.timing = true);
    let window = |factor: &str| {
        explanation.windows.iter().find(|one| one.factor == factor).expect("a window")
    };
    let mesh = window("mesh-restart");
    assert_eq!((mesh.taken, mesh.not_yet), (16 * 60, None));
    assert!((2880..3000).contains(&mesh.latest) && mesh.no_more.is_some_and(|at| at >= 3000));
    assert_eq!(mesh.holes, [0; 0]);
    let deploy = window("ledger-deploy");
    assert_eq!((deploy.not_yet, deploy.no_more), (None, None), "any time");
}

/// The swapped steps, the severity after the swap, and whether the order matters.
fn swaps(explanation: &Explanation) -> Vec<(&str, &str, Severity, bool)> {
    let all = explanation.order.iter();
    all.map(|swap| (&*swap.first, &*swap.second, swap.severity, swap.matters())).collect()
}

#[test]
fn swapped_steps_with_the_same_severity_do_not_matter() {
    let explanation = explained(|_| {});
    let pairs = [
        ("ledger-deploy", "ledger-rollback", Severity::Total, false),
        ("ledger-rollback", "mesh-restart", Severity::Total, false),
        ("mesh-restart", "apiserver-restart", Severity::Total, false),
        ("apiserver-restart", "delete-empty-service", Severity::Total, false),
    ];
    assert_eq!(swaps(&explanation), pairs);
}

#[test]
fn swapped_steps_with_another_severity_matter() {
    let explanation = explained_by(monzo(), stand_in_with_an_order, |_| {});
    let pairs = [
        ("ledger-deploy", "ledger-rollback", Severity::Total, false),
        ("ledger-rollback", "mesh-restart", Severity::Total, false),
        ("mesh-restart", "apiserver-restart", Severity::Partial, true),
        ("apiserver-restart", "delete-empty-service", Severity::Total, false),
    ];
    assert_eq!(swaps(&explanation), pairs);
}

#[test]
fn swap_that_only_makes_one_step_late_is_not_an_order() {
    /// The mesh must restart before 14:30; the swap moves it to 14:37.
    fn with_deadline(request: &Request) -> Result<Outcome, String> {
        let mut outcome = stand_in(request)?;
        let is_late = |step: &StepOutcome| step.action == "restart-mesh" && step.due > 1200.0;
        if outcome.steps.iter().any(is_late) {
            outcome.severity = outcome.severity.min(Severity::Partial);
        }
        Ok(outcome)
    }
    let explanation = explained_by(monzo(), with_deadline, |_| {});
    assert_eq!(
        swaps(&explanation)[2],
        ("mesh-restart", "apiserver-restart", Severity::Partial, false)
    );
    assert_eq!(explanation.order[2].controls_reach, Some(false));
}

#[test]
fn partly_taken_steps_cannot_be_moved() {
    let scenario = scenario::find("zone-loss-9").expect("a built-in scenario");
    let row = |given: &[&str], late: bool| {
        let mut settings = scenario.defaults();
        given.iter().for_each(|given| settings.set(&scenario, given).expect("a level"));
        let request = Request::new(Arc::new(scenario.clone()), settings, 9);
        let mut outcome = stand_in(&request).expect("an outcome");
        let human = |step: &StepOutcome| step.factor.as_deref() == Some("remove-silent");
        if let Some(step) = outcome.steps.iter_mut().rfind(|step| human(step)) {
            step.taken = !late;
        }
        RunSummary::of(&scenario, RunKey::of(&request, "build"), &outcome, None)
    };
    let moved = |row: &RunSummary| -> Vec<(String, f64)> {
        step_order::movable_steps(&scenario, row)
            .iter()
            .map(|t| (t.factor.name.clone(), t.due))
            .collect()
    };
    let all = moved(&row(&["remove-silent=forced", "replace-silent=forced"], false));
    let human: Vec<_> = all.iter().filter(|(name, _)| name.ends_with("-silent")).collect();
    assert_eq!(human.iter().map(|(_, due)| *due).collect::<Vec<_>>(), [50.0, 50.0]);
    let part = moved(&row(&["remove-silent=forced"], true));
    assert!(part.iter().all(|(name, _)| name != "remove-silent"), "{part:?}");
    assert!(part.iter().any(|(name, _)| name == "zone-loss"), "{part:?}");
}

#[test]
fn necessity_and_sufficiency_are_counted_over_pairs_of_runs() {
    let explanation = explained(|plan| plan.pairs = 4);
    let of = |factor: &str| {
        let one = explanation.necessity.iter().find(|one| one.factor == factor).expect("a factor");
        (one.necessity.hits, one.necessity.runs, one.sufficiency.hits, one.sufficiency.runs)
    };
    assert_eq!(of("linkerd"), (4, 4, 4, 4));
    assert_eq!(of("etcd-client"), (0, 4, 0, 0));
    assert_eq!(of("ledger-deploy"), (4, 4, 4, 4));
}

#[test]
fn forbidden_counterfactuals_are_listed_and_not_run() {
    fn allowed(request: &Request) -> Result<Outcome, String> {
        match request.scenario.forbidden(&request.settings) {
            None => stand_in(request),
            Some(constraint) => Err(constraint.to_string()),
        }
    }
    let mut source = scenario::source("monzo-2017").expect("a built-in scenario");
    for forbid in [
        "{ etcd-upgrade = \"off\", etcd-resize = \"on\" }",
        "{ mesh-restart = \"forced\", kubernetes = \"1.7\" }",
    ] {
        source.text += &format!("\n[[constraint]]\nforbid = {forbid}\n");
    }
    let scenario = Arc::new(source.parse().expect("a valid scenario"));
    let explanation = explained_by(scenario.clone(), allowed, thorough);
    assert!(explanation.but_for.iter().all(|one| one.factor != "etcd-upgrade"));
    assert!(explanation.necessity.iter().all(|one| one.factor != "etcd-upgrade"));
    // The second constraint allows another kubernetes, and no restart of the mesh.
    let held = explanation.but_for.iter().filter(|one| one.reaches_with_same_steps.is_some());
    let held: Vec<&str> = held.map(|one| one.factor.as_str()).collect();
    assert_eq!(held, ["kubernetes", "mesh-restart"]);
    let swapped: Vec<_> = explanation.order.iter().map(|s| (&*s.first, &*s.second)).collect();
    let pairs =
        [("ledger-deploy", "ledger-rollback"), ("apiserver-restart", "delete-empty-service")];
    assert_eq!(swapped, pairs);
    assert!(explanation.windows.iter().all(|one| one.factor != "mesh-restart"));
    let forced = "kubernetes=1.7 and mesh-restart=forced together";
    for expected in [
        "etcd-upgrade=off: etcd-resize=on and etcd-upgrade=off together",
        &format!("mesh-restart before ledger-rollback: {forced}"),
        &format!("apiserver-restart before mesh-restart: {forced}"),
        &format!("mesh-restart at another time: {forced}"),
        &format!("standin=off with the same responses: {forced}"),
    ] {
        let left_out = &explanation.skipped;
        assert!(left_out.iter().any(|one| one == expected), "{expected} in {left_out:?}");
    }
}

#[test]
fn run_below_the_target_severity_is_explained() {
    let explanation = explained(|plan| plan.target = Some(Severity::DataLoss));
    assert!(!explanation.reaches);
    assert!(explanation.but_for.iter().all(|one| !one.reaches));
}

proptest! {
    #[test]
    fn window_search_finds_both_ends_in_at_most_twelve_rounds(
        open in 0i64..4000,
        length in 0i64..3000,
        inside in 0.0..=1.0f64,
    ) {
        let (start, end) = (-180, 5000);
        let (from, to) = (open, open + length);
        let taken = (from + (length as f64 * inside) as i64).min(end);
        let mut search = WindowSearch::new(start, taken, end);
        let mut rounds = 0;
        loop {
            let times = search.next();
            if times.is_empty() {
                break;
            }
            prop_assert!(times.iter().all(|time| (start..=end).contains(time)));
            let tried: Vec<_> = times.iter().map(|t| (*t, (from..=to).contains(t))).collect();
            search.record_results(&tried);
            rounds += 1;
            prop_assert!(rounds < 12, "{rounds} rounds");
        }
        let window = search.window("f");
        prop_assert!((from..=to).contains(&window.earliest) && (from..=to).contains(&window.latest));
        prop_assert!(window.not_yet.is_none_or(|at| at < from && window.earliest - at <= 120));
        prop_assert!(window.no_more.is_none_or(|at| at > to && at - window.latest <= 120));
        prop_assert!(window.not_yet.is_some() || from <= start);
        prop_assert!(window.holes.is_empty());
    }
}

#[test]
fn window_search_reports_holes() {
    let mut search = WindowSearch::new(0, 600, 6000);
    while let times @ [_, ..] = &search.next()[..] {
        let tried: Vec<_> = times.iter().map(|t| (*t, !(2000..4000).contains(t))).collect();
        search.record_results(&tried);
    }
    assert_eq!(search.window("f").holes, [2000, 3000]);
}
