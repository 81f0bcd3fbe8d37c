//! Tests of the numbers in the summary card, the availability chart and the metrics.

use super::*;
use harness_scenario::SystemKind;

fn close(a: Option<f64>, b: f64) -> bool {
    a.is_some_and(|a| (a - b).abs() < 1e-6)
}

#[test]
fn impact_of_the_sample_run_is_measured() {
    let impact = with_report(impact::impact);
    assert_eq!((impact.outage, impact.total), (4860.0, 1070.0));
    assert_eq!((impact.failed, impact.requests), (9277, 36_000));
    // Seven buckets before the alert. Payments succeed from 4870 on.
    assert_eq!((impact.detected_after, impact.undetected), (Some(65.0), Some(65.0)));
    assert_eq!(impact.mitigated_after, Some(4870.0));
    assert_eq!(
        (impact.blast_radius, impact.data_errors, impact.replayed_payments),
        (5, Some(0), None)
    );
    let paid = &impact.journeys[2];
    assert_eq!((paid.name.as_str(), paid.depth), ("current-payment", 1.0));
    assert!(close(Some(paid.lost), 4863.0), "{paid:?}");
    assert!(close(paid.burn, 100.0), "no success for an hour, 1 % errors allowed: {paid:?}");
    assert!(close(paid.budget, 4863.0 / (30.0 * 864.0)), "{paid:?}");
}

#[test]
fn payments_replayed_by_stand_in_are_counted_as_late() {
    let replayed = |payments: &str| {
        let fields = BTreeMap::from([("payments".to_owned(), payments.to_owned())]);
        Event { kind: "reconciled".to_owned(), fields, ..Event::default() }
    };
    let events = [replayed("2341"), replayed("2366")];
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, fixtures::outcome(&request));
    let analyses = Analyses::default();
    let report =
        Report { scenario, outcome: &outcome, events: &events, analyses: &analyses, build: "" };
    let figures = summary_card::card(&report).figures;
    assert!(figures.contains(&("payments booked late".to_owned(), "4,707".to_owned())));
}

#[test]
fn scenario_without_monitoring_has_no_undetected_time() {
    let request = fixtures::request();
    let mut scenario = (*request.scenario).clone();
    scenario.world = SystemKind::Standalone;
    let outcome = fixtures::outcome(&request);
    let analyses = Analyses::default();
    let report = Report {
        scenario: &scenario,
        outcome: &outcome,
        events: &[],
        analyses: &analyses,
        build: "",
    };
    assert_eq!(impact::impact(&report).undetected, None);
    let health = health::health(&report);
    assert!(health.strips.iter().all(|strip| strip.undetected.is_empty()));
    assert!(health.rows.iter().all(|row| row.undetected == "–"));
}

#[test]
fn row_of_a_service_counts_only_the_failures_in_it_and_on_the_way_to_it() {
    use harness_scenario::outcome::{
        Failure, FailurePlace, FailureReason, FailureSeries, ServiceFigures, ServiceOutcome,
    };
    let request = fixtures::request();
    let (scenario, mut outcome) = (&request.scenario, fixtures::outcome(&request));
    let figures = ServiceFigures { requests: 10, failed: 10, ..ServiceFigures::default() };
    let service = |name: &str| ServiceOutcome {
        name: name.to_owned(),
        buckets: vec![figures],
        ..ServiceOutcome::default()
    };
    let failed = |name: &str, place| FailureSeries {
        journey: "app-feed".to_owned(),
        failure: Failure { place, ..Failure::at(name, FailureReason::TimedOut, "") },
        machines: [].into(),
        latency: 1.0,
        buckets: [(0, 10)].into(),
    };
    outcome.services = vec![service("edge"), service("feed")];
    outcome.failures =
        vec![failed("ledger", FailurePlace::Proxy), failed("feed", FailurePlace::Service)];
    let analyses = &Analyses::default();
    let health =
        health::health(&Report { scenario, outcome: &outcome, events: &[], analyses, build: "" });
    let strip = |name: &str| health.strips.iter().find(|s| s.name == name).expect("a row");
    assert!(health.services.is_some_and(|y| y < strip("edge").y));
    let classes = |name: &str| strip(name).cells.iter().map(|c| c.class).collect::<Vec<_>>();
    assert_eq!(["edge", "feed", "ledger"].map(classes), [["s4"], ["s0"], ["s0"]]);
    assert_eq!((strip("edge").undetected.len(), strip("ledger").undetected.len()), (0, 1));
}

#[test]
fn failures_of_a_service_are_marked_in_its_row() {
    let event = |kind: &str, field: &str, value: &str| {
        let fields = BTreeMap::from([(field.to_owned(), value.to_owned())]);
        Event { at: 60.0, kind: kind.to_owned(), fields, ..Event::default() }
    };
    let events = [
        event("endpoints.update-failed", "service", "default/ledger"),
        event("pod.mount-failed", "pod", "default/ledger-3208161613-9v29j"),
        event("pod.mount-failed", "pod", "default/prepaid-ledger-3208161613-9v29j"),
    ];
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, fixtures::outcome(&request));
    let analyses = Analyses::default();
    let report =
        Report { scenario, outcome: &outcome, events: &events, analyses: &analyses, build: "" };
    let strips = health::health(&report).strips;
    let marks = |name: &str| strips.iter().find(|s| s.name == name).expect("a row").events.len();
    assert_eq!((marks("ledger"), marks("prepaid-ledger"), marks("edge")), (2, 1, 0));
}

#[test]
fn metrics_count_attempts_and_not_events() {
    let attempts = |at: f64, times: &str| {
        let fields = BTreeMap::from([("times".to_owned(), times.to_owned())]);
        Event { at, kind: "watch.failed".to_owned(), fields, ..Event::default() }
    };
    let events = [attempts(30.0, "1"), attempts(90.0, "58")];
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, fixtures::outcome(&request));
    let analyses = Analyses::default();
    let report =
        Report { scenario, outcome: &outcome, events: &events, analyses: &analyses, build: "" };
    let drawn = indicators::indicators(&report);
    let [row] = &drawn.rows[..] else { panic!("{} rows", drawn.rows.len()) };
    assert_eq!((row.total, row.peak, row.peak_at.as_str()), (59, 58, "14:11"));
    let names: Vec<&str> = drawn.success.iter().map(|line| line.name.as_str()).collect();
    assert_eq!(names, ["all requests", "prepaid-payment", "current-payment", "card-payment"]);
    assert_eq!(drawn.success[2].text, "success ratio, minimum 0.0 %");
}

#[test]
fn proxy_is_stale_from_its_exception_until_its_pod_stops() {
    let event = |at: f64, process: &str, kind: &str| {
        let pod = ("pod".to_owned(), format!("default/{process}"));
        Event {
            at,
            process: process.to_owned(),
            kind: kind.to_owned(),
            fields: BTreeMap::from([pod]),
            ..Event::default()
        }
    };
    let request = fixtures::request();
    let (scenario, outcome) = (&request.scenario, fixtures::outcome(&request));
    let analyses = Analyses::default();
    let chart = |events: &[Event]| {
        let report = Report { scenario, outcome: &outcome, events, analyses: &analyses, build: "" };
        indicators::indicators(&report).discovery
    };
    let mut events = vec![
        event(-200.0, "linkerd-a", "mesh.namer.ready"),
        event(-200.0, "linkerd-b", "mesh.namer.ready"),
    ];
    assert!(chart(&events).is_none(), "both are up to date");
    events.push(event(100.0, "linkerd-a", "mesh.namer.frozen"));
    events.push(event(200.0, "linkerd-a", "pod.stopped"));
    events.push(event(300.0, "linkerd-b", "mesh.namer.failed"));
    events.push(event(400.0, "linkerd-b", "mesh.namer.ready"));
    let drawn = chart(&events).expect("two outdated proxies");
    assert_eq!(drawn.text, "at worst 1 stale, 0 unavailable, of 2");
    assert_eq!((drawn.stale.matches('M').count(), drawn.unavailable.matches('M').count()), (1, 1));
}
