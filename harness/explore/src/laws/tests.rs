//! Tests of the drawing and the shrinking. The runs are stand-ins; `anatomy-lab` checks real ones.

use std::collections::BTreeSet;
use std::path::Path;

use harness_scenario::outcome::{Severity, fixtures};
use harness_scenario::{Action, ActionKind, Request, SystemKind};

use super::{Case, Checker, Law, request, severity, steps};

const PATH: &str = "case.toml";

#[test]
#[ignore = "slow"]
fn drawn_cases_are_valid_and_have_every_action_key_and_target() {
    let (mut actions, mut keys, mut targets) = (BTreeSet::new(), BTreeSet::new(), String::new());
    for number in 0..600 {
        let case = Case::draw(number);
        assert_eq!(case, Case::draw(number));
        for case in case.with_extra().map(|(case, ..)| case).iter().chain([&case]) {
            let checked = request(case, Path::new(PATH));
            assert!(checked.is_ok(), "{}\n{}", checked.err().unwrap_or_default(), case.text());
        }
        let is_etcd = case.file.contains_key("world");
        for step in case.tables("step") {
            actions.insert((is_etcd, step["action"].as_str().expect("a name").to_owned()));
            keys.extend(step.keys().cloned());
            targets.extend(["on", "from", "to"].iter().filter_map(|key| step.get(*key)?.as_str()));
        }
    }
    for system in [SystemKind::Kubernetes, SystemKind::Standalone] {
        // `release` needs the key `manifests`, which random scenarios lack.
        let kinds = ActionKind::of(system).filter(|kind| *kind != ActionKind::Release);
        for keyword in kinds.map(ActionKind::keyword) {
            let action = (system == SystemKind::Standalone, keyword.to_owned());
            assert!(actions.contains(&action), "{keyword} is never drawn for {system:?}");
        }
    }
    let kinds =
        [SystemKind::Kubernetes, SystemKind::Standalone].into_iter().flat_map(ActionKind::of);
    let common = ["act", "action", "actor", "at", "every", "factor", "symptom", "times"];
    let expected = kinds.flat_map(ActionKind::keys).copied().chain(common).map(str::to_owned);
    assert_eq!(keys, BTreeSet::from_iter(expected));
    for form in [
        "all masters",
        "all nodes",
        "running",
        "largest",
        "leader",
        "follower",
        " to ",
        "load-b",
        "kubelets",
        "service ",
        ",",
        "{",
    ] {
        assert!(targets.contains(form), "{form}");
    }
}

#[test]
fn drawn_rules_have_every_key_of_a_condition() {
    let cases: Vec<Case> = (0..200).map(Case::draw).collect();
    let keys: BTreeSet<_> =
        cases.iter().flat_map(|it| it.tables("rule")).flat_map(|it| it.keys()).collect();
    for key in ["when", "for", "for-each", "until", "every", "times"] {
        assert!(keys.contains(&key.to_owned()), "{key}");
    }
}

#[test]
fn broken_law_is_shrunk_to_the_two_steps_that_break_it() {
    let has = |request: &Request, keyword: &str| {
        let steps = request.scenario.acts.iter().flat_map(|act| &act.steps);
        steps.map(|step| &step.action).map(Action::keyword).any(|known| known == keyword)
    };
    let execute = |request: &Request| match has(request, "kill") && has(request, "pause") {
        true => Err("the run panicked".to_owned()),
        false => Ok(fixtures::outcome(&fixtures::request())),
    };
    let checker = Checker { execute: &execute, shell: &|_| String::new() };
    let path = Path::new(PATH);
    let mut cases = (0..).map(Case::draw).filter(|case| case.tables("step").count() > 5);
    let no_views: super::views::Render = |_, _, _| Vec::new();
    let broken =
        cases.find_map(|case| Some((checker.check(&case, path, Law::Ends, no_views).err()?, case)));
    let (broken, case) = broken.expect("the range has no end");
    let (case, broken) = checker.shrink(case, broken, path, no_views);
    assert_eq!((broken.law, broken.evidence.as_str()), (Law::Ends, "the run panicked"));
    assert_eq!(case.tables("step").count(), 2, "{}", case.text());
    assert_eq!(case.tables("factor").filter(|it| it["kind"] != "environment".into()).count(), 0);
}

#[test]
fn second_computation_refutes_a_wrong_severity() {
    let request = fixtures::request();
    let mut outcome = fixtures::outcome(&request);
    assert_eq!(severity::check(&request.scenario, &outcome), Ok(true));
    outcome.severity = Severity::Degraded;
    assert!(severity::check(&request.scenario, &outcome).is_err());
}

#[test]
fn added_step_is_found_behind_the_rules_of_its_act() {
    let mut shifted = 0;
    for case in (0..200).map(Case::draw) {
        let Some((whole, act, number)) = case.with_extra() else { continue };
        let actions = |case: &Case| {
            let scenario = request(case, Path::new(PATH)).expect("a valid case").scenario;
            let own = scenario.acts.iter().find(|it| it.name == act).expect("the act");
            (Vec::from_iter(own.steps.iter().map(|it| it.action.clone())), scenario.clone())
        };
        let (mut with, scenario) = actions(&whole);
        let index = steps::index_among_rules(&scenario, &act, number);
        with.remove(index);
        assert_eq!(with, actions(&case).0, "{}", whole.text());
        shifted += usize::from(index != number);
    }
    assert!(shifted > 10, "{shifted}");
}
