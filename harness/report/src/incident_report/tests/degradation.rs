//! Tests of a run in which a fault degrades one journey and causes no outage.

use std::sync::Arc;

use super::*;
use harness_scenario::outcome::{Account, ActSpan, Chain, Link, Sample, StepOutcome};
use harness_scenario::{Request, find};

/// Tests the report of a partition between nodes and control plane from second 0 to 1080. Requests of
/// `customer-ops` fail from 600 to 630.
fn with_degradation<T>(test: impl FnOnce(&Report) -> T) -> T {
    let scenario = Arc::new(find("gce-2016").expect("the built-in scenario"));
    let request = Request::new(Arc::clone(&scenario), scenario.defaults(), 0);
    let entry = |at: f64, kind: &str, text: &str, step| TimelineEntry {
        at,
        actor: "network".to_owned(),
        kind: kind.to_owned(),
        text: text.to_owned(),
        step,
        ..TimelineEntry::default()
    };
    let timeline = vec![
        entry(0.0, "step.cut", "separates the nodes", Some(0)),
        entry(49.0, "node.lost", "node-1 is lost", None),
        entry(305.0, "node.evicted", "its pods are deleted", None),
    ];
    let step = StepOutcome {
        act: "night".to_owned(),
        actor: "network".to_owned(),
        action: "cut".to_owned(),
        taken: true,
        ended: Some(1080.0),
        ..StepOutcome::default()
    };
    let samples = (-240..2160).flat_map(|second| {
        let names = scenario.workload.journeys.iter().map(|journey| journey.name.as_str());
        names.map(move |name| Sample {
            journey: Arc::from(name),
            at: f64::from(second),
            ok: name != "customer-ops" || !(600..630).contains(&second),
        })
    });
    let record = RunRecord {
        samples: samples.collect(),
        acts: vec![ActSpan { name: "night".to_owned(), start: -240.0, end: 2160.0 }],
        timeline,
        steps: vec![step],
        ..RunRecord::default()
    };
    let (mut outcome, analyses) = (Outcome::of(&request, record), &Analyses::default());
    outcome.causal_chain = outcome.timeline.clone();
    let link = |n: usize| {
        let TimelineEntry { at, step, .. } = outcome.timeline[n];
        Link { at, entry: Some(n), step, ..Link::default() }
    };
    let chain = Chain {
        links: (0..3).map(link).collect(),
        arrows: vec![(0, 1), (1, 2)],
        ..Chain::default()
    };
    let journey = "customer-ops".to_owned();
    outcome.accounts =
        vec![Account { start: 600, journey, chains: vec![chain], ..Account::default() }];
    let scenario = &request.scenario;
    test(&Report { scenario, outcome: &outcome, events: &[], analyses, build: "" })
}

#[test]
fn overview_of_a_degradation_names_the_missed_objectives() {
    let overview = with_degradation(overview::overview);
    let sentences = [
        "No alert fired.",
        "No critical journey failed for a simulated minute.",
        "From 02:19:30, every journey met its objective.",
    ];
    assert_eq!(overview.sentences, sentences);
    let loss = "From 02:19:00 to 02:19:30, for 30 s, all 30 requests for customer-ops failed.";
    assert_eq!(overview.story[0], ("observed", loss.to_owned()));
    let figures: Vec<&str> = overview.figures.iter().map(|(_, value)| value.as_str()).collect();
    assert_eq!(figures, ["30 s", "no alert", "30 s", "30"]);
}

#[test]
fn graph_leads_from_a_fault_through_its_effects_to_the_missed_objectives() {
    let graph = with_degradation(cause_graph::causes).expect("the fault is a cause");
    let texts: Vec<&str> = graph.nodes.iter().map(|node| node.text.as_str()).collect();
    let expected = [
        "02:09:00 separates the nodes for 18 min 10 s",
        "02:09:49 node-1 is lost",
        "02:14:05 its pods are deleted",
        "02:19:00–02:19:30 Objectives missed",
    ];
    assert_eq!(texts, expected);
    assert_eq!(graph.edges.len(), 3);
    assert!(graph.nodes.is_sorted_by(|one, other| one.y < other.y));
}

#[test]
fn burn_rate_of_a_run_below_an_hour_is_that_of_an_hour_with_its_failures() {
    let journeys = with_degradation(impact::impact).journeys;
    let own = journeys.iter().find(|it| it.name == "customer-ops").expect("the journey");
    let expected = 30.0 / 3600.0 / (1.0 - own.objective);
    assert!(own.burn.is_some_and(|burn| (burn - expected).abs() < 1e-6), "{own:?}");
}

#[test]
fn curves_and_heat_map_have_a_resolution_of_ten_seconds() {
    with_degradation(|report| {
        let opening = opening::opening(report);
        assert_eq!(
            opening.losses,
            ["customer-ops, 02:19:00 to 02:19:30: 30 of 30 requests failed"]
        );
        let curve = &opening.curves[0];
        assert_eq!([&curve.name, &curve.minimum], ["customer-ops", "minimum 0.0 %"]);
        assert_eq!(curve.line, "M0 0H350L350 100H362.5L362.5 0H1000");
        assert_eq!(opening.markers, [('1', 100)]);
        let cells = health::health(report).strips.into_iter().flat_map(|it| it.cells);
        let failing = Vec::from_iter(cells.filter(|it| it.class != "s4").map(|it| it.text));
        assert_eq!(failing, ["02:19:00–02:19:30 customer-ops: 0 of 30"]);
    });
}

#[test]
fn graph_draws_a_feedback_loop_and_omits_shortcuts() {
    let line = |kind: &str, text: &str, causes: &[usize]| {
        serde_json::json!({ "kind": kind, "at": 1.0, "depth": 0, "text": text, "basis": "tested",
            "causes": causes, "in_loop": kind == "state" })
    };
    let lines = [
        line("step", "a surge", &[]),
        line("state", "retries", &[0, 2]),
        line("state", "overload", &[0, 1]),
    ];
    let story = serde_json::json!([{ "text": "", "basis": "tested",
        "attribution": { "lines": lines, "interactions": [], "failed": 30, "changes": [] } }]);
    with_degradation(|report| {
        let explanation = counterfactual::Explanation {
            digest: report.outcome.digest.clone(),
            story: serde_json::from_value(story).expect("a story"),
            causes: Vec::new(),
            ..found().explanation.expect("an explanation")
        };
        let analyses = &Analyses { explanation: Some(explanation), ..Analyses::default() };
        let report = Report { analyses, ..*report };
        let graph = cause_graph::causes(&report).expect("a graph");
        assert_eq!(Vec::from_iter(graph.edges.iter().map(|it| it.0)), ["link", "loop", "loop"]);
        let html = report.html(None, &[]);
        assert_eq!(
            ["url(#feedback)", "↻ loop", "red outline"].map(|it| html.matches(it).count()),
            [2, 2, 1]
        );
    });
}
