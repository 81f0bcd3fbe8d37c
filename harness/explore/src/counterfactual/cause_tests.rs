//! Causes of a scenario without factors, whose outcome is a function of the steps that run.

use std::sync::Arc;

use super::*;
use crate::fixtures::Runner;
use crate::fixtures::counterfactual::explained_by;
use crate::fixtures::steps::{outcome, scenario};
use crate::wording::Basis;
use harness_scenario::Request;
use harness_scenario::outcome::{Severity, Violation};

fn explained(runner: Runner) -> Explanation {
    explained_by(Arc::new(scenario()), runner, |_| {})
}

fn roles(found: &Explanation) -> Vec<Role> {
    found.changes().map(|one| one.role).collect()
}

fn established(found: &Explanation) -> Vec<String> {
    let causes = found.causes.iter().filter(|cause| cause.is_established());
    let mut causes: Vec<String> = causes.map(|cause| cause.conditions.join(" ")).collect();
    causes.sort();
    causes
}

#[test]
fn necessary_steps_are_causes_and_the_others_only_change_the_length() {
    let found = explained(|request| {
        outcome(request, |[a, b, longer, _, repair]| match a && b {
            true => 100 + i64::from(longer) * 60 + i64::from(!repair) * 60,
            false => 0,
        })
    });
    let expected = [Role::Cause, Role::Cause, Role::Improves, Role::Unchanged, Role::Worsens];
    assert_eq!(roles(&found), expected);
    assert_eq!(established(&found), ["step.1", "step.2"]);
    let cause = &found.causes[0];
    assert_eq!((&cause.seeds[..], cause.pairs.before_only), (&[0, 1, 2][..], 3));
    assert!(cause.replay.ends_with("--set step.1=off"), "{}", cause.replay);
    assert!(found.redundancy_searched);
}

#[test]
fn steps_that_are_each_sufficient_are_redundant_causes() {
    let found =
        explained(|request| outcome(request, |[a, b, c, ..]| 100 * i64::from(a && (b || c))));
    assert_eq!(established(&found), ["step.1", "step.2 step.3"]);
    let redundant = Role::RedundantCause;
    assert_eq!(roles(&found)[..4], [Role::Cause, redundant, redundant, Role::Unchanged]);
    assert_eq!(found.causes[1].severity, Some(Severity::Ok));
}

#[test]
fn any_two_of_three_faults_give_three_sets_of_redundant_causes() {
    let found = explained(|request| {
        outcome(request, |[a, b, c, _, repair]| {
            // Without the repair, the outage does not need any of them.
            100 * i64::from([a, b, c].iter().filter(|one| **one).count() >= 2 || !repair)
        })
    });
    assert_eq!(established(&found), ["step.1 step.2", "step.1 step.3", "step.2 step.3"]);
    let evidence = found.causes[0].describe_evidence(found.target);
    assert!(
        evidence
            .contains("if nothing else changes, a total outage remains as long as one of these 2"),
        "{evidence}"
    );
    let prevention = &found.story.last().expect("a sentence").text;
    assert_eq!(prevention.matches("after 2 changes together (without").count(), 3, "{prevention}");
}

#[test]
fn step_that_only_shifts_a_race_is_undecided() {
    /// The first step causes the outage for half of the seeds. The second decides for which half.
    fn racing(request: &Request) -> Result<harness_scenario::Outcome, String> {
        let is_even = request.seed.is_multiple_of(2);
        outcome(request, |[a, b, ..]| 100 * i64::from(a && b == is_even))
    }
    let found = explained(racing);
    assert_eq!(roles(&found)[..2], [Role::Cause, Role::Undecided]);
    let counts = |n: usize| (found.causes[n].seeds.len(), found.causes[n].pairs.after_only);
    assert_eq!([0, 1].map(counts), [(16, 0), (32, 16)]);
    assert!(found.causes[1].describe_evidence(found.target).starts_with("undecided"));
}

#[test]
fn violation_without_a_failed_request_has_causes_and_a_story() {
    let found = explained(|request| {
        let mut outcome = outcome(request, |_| 0)?;
        if outcome.steps[0].taken && outcome.steps[2].taken {
            let (checker, text) = ("crash".to_owned(), "it panics\nlast lines".to_owned());
            outcome.violations.push(Violation { checker, text, data_loss: false });
        }
        Ok(outcome)
    });
    let [violation] = &found.violations[..] else { panic!("{:?}", found.violations) };
    let causes = violation.causes.iter().filter(|cause| cause.is_established());
    assert_eq!(Vec::from_iter(causes.map(|it| it.conditions.join(" "))), ["step.1", "step.3"]);
    assert_eq!(found.describe_role(&found.steps[0]), "cause of the violation of crash");
    assert_eq!(found.story[0].text, "The “crash” check fails: it panics.");
    let last = found.story.last().expect("a sentence");
    assert!(
        last.text.contains("(step.1=off), or without") && last.basis == Basis::Tested,
        "{last:?}"
    );
}

#[test]
fn outage_without_any_step_has_no_cause() {
    let found = explained(|request| outcome(request, |_| 100));
    assert!(found.reaches && found.causes.is_empty() && found.redundancy_searched);
}
