//! The summary agrees with the rest of the report, and shows what the journeys do not.

use harness_scenario::outcome::{
    ActSpan, ComponentState, ControlPlanePart, Downtime, Machine, Sample, StateChange, StepOutcome,
    StepResult,
};

use super::*;

/// Adds an etcd member, because a run without machines has no replay.
pub(super) fn add_machine(outcome: &mut Outcome) {
    let (machine, process) = ("etcd-1".to_owned(), "etcd".to_owned());
    outcome.machines = vec![Machine { name: machine.clone(), zone: "a".to_owned() }];
    let (at, state) = (outcome.acts[0].start, ComponentState::Running);
    outcome.state_changes = vec![StateChange { at, machine, process, state }];
}

/// Returns the text of the HTML without its data, and the Markdown.
fn pages(scenario: &Scenario, outcome: &Outcome, events: &[Event]) -> [String; 2] {
    let report = Report { scenario, outcome, events, analyses: &Analyses::default(), build: "" };
    let html = report.html(None, &[]);
    [html.split("<script").next().expect("the page").to_owned(), report.markdown(&[])]
}

#[test]
fn both_pages_name_the_simulation_dead_control_plane_and_idle_steps() {
    let request = fixtures::request();
    let mut scenario = (*request.scenario).clone();
    scenario.versions.clear();
    let mut outcome = Outcome::of(&request, RunRecord::default());
    let (part, why) = (ControlPlanePart::Etcd, "etcd has no quorum".to_owned());
    outcome.downtimes = vec![Downtime { part, start: 60.0, end: None, why }];
    outcome.steps = vec![StepOutcome {
        action: "rollback".to_owned(),
        result: StepResult::NoEffect,
        why: "it has no earlier version".to_owned(),
        ..StepOutcome::default()
    }];
    let pages = pages(&scenario, &outcome, &[]);
    for expected in [
        "A simulated run",
        "etcd has no quorum from 14:11:00 to the end",
        "no effect: rollback by",
        "assumed versions: etcd 3.4",
    ] {
        assert!(pages.iter().all(|page| page.contains(expected)), "{expected}");
    }
    assert!(pages[0].contains("met its objective. The control plane was down: etcd has"));
}

#[test]
fn alert_says_what_it_measured_and_that_stand_in_hides_it() {
    let request = fixtures::request();
    let mut outcome = fixtures::outcome(&request);
    add_machine(&mut outcome);
    let events = ["card-payment", "current-payment"].map(|name| alert(65.0, "alarm.raised", name));
    let [html, _] = pages(&request.scenario, &outcome, &events);
    let measured = "most requests to the cluster failed in the previous minute";
    assert!(html.contains(&format!("card-payment: {measured}; stand-in serves its users<")));
    assert!(html.contains(&format!("current-payment: {measured}<")));
}

#[test]
fn time_without_requests_is_no_recovery() {
    let request = fixtures::request();
    let journey: std::sync::Arc<str> = request.scenario.workload.journeys[0].name.as_str().into();
    let sample = |(at, ok)| Sample { journey: journey.clone(), at, ok };
    let record = RunRecord {
        samples: [(5.0, true), (65.0, false)].map(sample).into(),
        acts: vec![ActSpan { name: "outage".to_owned(), start: 0.0, end: 600.0 }],
        ..RunRecord::default()
    };
    let [html, _] = pages(&request.scenario, &Outcome::of(&request, record), &[]);
    assert!(html.contains("No later request shows that all of them recovered."));
    assert!(html.contains("<dt>Objectives met again after</dt><dd>not seen</dd>"));
}

#[test]
fn story_is_tested_only_by_an_explanation_of_this_run() {
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, &fixtures::outcome(&request));
    let prevention = |analyses: &Analyses| {
        let report = Report { scenario, outcome, events: &[], analyses, build: "" };
        overview::overview(&report).story.pop().expect("a story")
    };
    let mut analyses = found();
    assert_eq!(prevention(&analyses).0, "not tested", "the explanation is of another run");
    let explanation = analyses.explanation.as_mut().expect("an explanation");
    explanation.digest.clone_from(&outcome.digest);
    explanation.outages.clear();
    let (basis, text) = prevention(&analyses);
    assert!(basis == "tested" && text.contains("does not happen with"), "{text}");
}

#[test]
fn two_searches_for_one_severity_have_their_own_names_and_the_wider_one_is_summarized() {
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, &fixtures::outcome(&request));
    let mut analyses = found();
    analyses.cut_sets.truncate(1);
    analyses.cut_sets[0].searches.truncate(1);
    let summary = |analyses: &Analyses| {
        cause_text::summary(&Report { scenario, outcome, events: &[], analyses, build: "" })
    };
    let of_wide = summary(&analyses);
    let mut narrow = analyses.cut_sets[0].clone();
    narrow.searches[0].factors.truncate(1);
    narrow.searches[0].cuts.truncate(1);
    narrow.searches[0].cuts[0].order = 0;
    analyses.cut_sets.push(narrow);
    assert_eq!(summary(&analyses), of_wide);

    analyses.cut_sets[1] = analyses.cut_sets[0].clone();
    analyses.cut_sets[1].searches[0].factors[0].name = "another".to_owned();
    let report = Report { scenario, outcome, events: &[], analyses: &analyses, build: "" };
    let page = report.markdown(&[]);
    assert_eq!(page.matches(", varying another, ").count(), 2, "as cut sets and as fixes: {page}");
    assert!(page.contains("P(total \\| A1)") && page.contains("P(total \\| B1)"), "{page}");
}
