//! The availability of each journey and service per 10 s, with the alerts.
//!
//! The row of a service counts the requests that failed in it or on the way to it. A bar at the bottom
//! means that an alert was firing. Hatching means that the objective was missed without an alert: users
//! saw a failure that monitoring did not see ("differential observability", Huang et al., "Gray
//! failure", HotOS 2017).

use std::collections::BTreeMap;

use serde::Serialize;

use super::alerts::Alerts;
use super::axis::{Axis, Tick, round};
use super::impact::{self, Impact};
use super::{DRAWING_WIDTH, Report};
use crate::terminal::duration;
use harness_scenario::outcome::buckets::{Bucket, WIDTH as BUCKET};
use harness_scenario::outcome::event_kind::{ENDPOINTS_UPDATE_FAILED, POD_MOUNT_FAILED};
use harness_scenario::outcome::{
    Event, FailurePlace, FailureReason, FailureSeries, JourneyOutcome, pod_service,
};
use harness_scenario::platform::Role;
use harness_scenario::{Calls, Outcome};

const LEFT: f64 = 130.0;
const ROW: f64 = 26.0;
const TOP: f64 = 24.0;
/// The space between journeys and services.
const GAP: f64 = 22.0;

/// The drawing of the main act.
#[derive(Serialize)]
pub struct Health {
    pub width: f64,
    /// The left edge of the axis.
    pub left: f64,
    pub height: f64,
    pub ticks: Vec<Tick>,
    pub strips: Vec<Strip>,
    /// The position of the first service, if there is one.
    pub services: Option<f64>,
    /// The table of journeys.
    pub rows: Vec<Row>,
    /// Whether the scenario has monitoring.
    pub monitored: bool,
}

/// A journey or a service over time.
#[derive(Serialize)]
pub struct Strip {
    pub name: String,
    pub doc: String,
    pub y: f64,
    pub height: f64,
    pub cells: Vec<Cell>,
    /// The times with a firing alert.
    pub alerts: Vec<Span>,
    /// The times with a missed objective and no alert.
    pub undetected: Vec<Span>,
    /// Failures of a service that the cluster logged.
    pub events: Vec<EventMark>,
}

/// A journey in the table.
#[derive(Serialize)]
pub struct Row {
    pub name: String,
    pub doc: String,
    pub success: String,
    pub objective: String,
    /// The failed share in the worst ten seconds.
    pub depth: String,
    /// The time in which the objective was missed.
    pub missed: String,
    /// The part of this time without an alert.
    pub undetected: String,
    /// The time to detect.
    pub detected: Option<String>,
    /// The burn rate of the error budget in the worst hour.
    pub burn: String,
    /// The consumed share of the error budget of 30 days.
    pub budget: String,
}

/// Consecutive buckets with the same colour.
#[derive(Serialize)]
pub struct Cell {
    pub x: f64,
    pub width: f64,
    /// `s0` (all requests fail) to `s4` (the objective is met).
    pub class: &'static str,
    pub text: String,
}

/// A period on the axis.
#[derive(Serialize)]
pub struct Span {
    pub x: f64,
    pub width: f64,
}

/// An event in the row of a service.
#[derive(Serialize)]
pub struct EventMark {
    pub x: f64,
    pub text: String,
}

/// The data of a strip.
struct Line<'a> {
    name: &'a str,
    doc: &'a str,
    objective: f64,
    buckets: Vec<Bucket>,
    journeys: Vec<&'a str>,
    service: bool,
}

/// Returns the drawing.
pub fn health(report: &Report) -> Health {
    let Report { scenario, outcome, events, .. } = report;
    let axis = Axis::of_main(scenario, outcome, LEFT, DRAWING_WIDTH - 18.0);
    let (from, to) = axis.pieces.first().map_or((0.0, 0.0), |main| (main.from, main.to));
    let alerts = Alerts::of(events, to);
    let monitored = impact::is_monitored(scenario);
    let journeys = journeys(report, from);
    let services = services(report, &journeys, from);
    let begin = TOP + ROW * journeys.len() as f64;
    let gap = if services.is_empty() { 0.0 } else { GAP };
    let strips: Vec<Strip> = journeys
        .iter()
        .chain(&services)
        .enumerate()
        .map(|(n, line)| {
            let y = TOP + ROW * n as f64 + if line.service { gap } else { 0.0 };
            Strip {
                name: line.name.to_owned(),
                doc: line.doc.to_owned(),
                y,
                height: ROW - 4.0,
                cells: cells(report, &axis, line),
                alerts: if line.service { Vec::new() } else { alert_spans(&axis, &alerts, line) },
                undetected: match monitored {
                    true => undetected_spans(&axis, &alerts, line),
                    false => Vec::new(),
                },
                events: if line.service { event_marks(report, &axis, line) } else { Vec::new() },
            }
        })
        .collect();
    Health {
        width: DRAWING_WIDTH,
        left: LEFT,
        height: TOP + ROW * strips.len() as f64 + gap + 6.0,
        ticks: axis.ticks(scenario),
        services: (!services.is_empty()).then_some(begin + GAP - 6.0),
        strips,
        rows: rows(report, &impact::impact(report)),
        monitored,
    }
}

fn journeys<'a>(report: &Report<'a>, from: f64) -> Vec<Line<'a>> {
    let planned = &report.scenario.workload.journeys;
    let line = |journey: &'a JourneyOutcome| {
        let buckets = journey.buckets.iter().filter(|bucket| bucket.start as f64 >= from);
        let known = planned.iter().find(|known| known.name == journey.name);
        Line {
            name: journey.name.as_str(),
            doc: known.map_or("", |known| known.doc.as_str()),
            objective: known.map_or(1.0, |known| known.objective),
            buckets: buckets.copied().collect(),
            journeys: vec![journey.name.as_str()],
            service: false,
        }
    };
    report.outcome.journeys.iter().map(line).collect()
}

/// Returns the services that journeys need, in the order of their calls, and then those of DNS. The objective of a
/// service is the lowest of its journeys.
fn services<'a>(report: &Report<'a>, journeys: &[Line<'a>], from: f64) -> Vec<Line<'a>> {
    let scenario = report.scenario;
    let calls = Calls::of(scenario, &report.outcome.settings);
    let needed = |journey: &str| calls.hops(journey).iter().filter(|hop| !hop.is_optional);
    let is_dns = |name: &str| scenario.platform.profile(name).role == Role::Dns;
    let called = scenario.workload.journeys.iter().flat_map(|journey| needed(&journey.name));
    let known = || scenario.services.iter().map(|service| service.name.as_str());
    let called = called.filter_map(|hop| known().find(|name| *name == hop.to));
    let mut names: Vec<&str> = Vec::new();
    for name in called.chain(known().filter(|name| is_dns(name))) {
        names.extend((!names.contains(&name)).then_some(name));
    }
    let service = |name: &'a str| {
        let needs = |line: &&Line| {
            !line.buckets.is_empty() && needed(line.name).any(|hop| hop.to == name || is_dns(name))
        };
        let mut buckets = requests(report.outcome, name, is_dns(name));
        buckets.retain(|bucket| bucket.start as f64 >= from);
        Line {
            name,
            doc: "",
            objective: journeys.iter().filter(needs).map(|l| l.objective).fold(1.0, f64::min),
            buckets,
            journeys: journeys.iter().filter(needs).map(|line| line.name).collect(),
            service: true,
        }
    };
    names.into_iter().map(service).filter(|line| !line.journeys.is_empty()).collect()
}

/// Returns the requests that were meant for a service. One that fails in a later service is a success of this one.
fn requests(outcome: &Outcome, service: &str, is_dns: bool) -> Vec<Bucket> {
    let mut all: BTreeMap<i64, Bucket> = BTreeMap::new();
    for own in outcome.services.iter().filter(|it| it.name == service).flat_map(|it| &it.buckets) {
        // DNS calls no other service, so each failure is its own.
        let ok = own.requests - if is_dns { own.failed } else { 0 };
        all.insert(own.start, Bucket { start: own.start, requests: own.requests, ok });
    }
    for (n, FailureSeries { failure, buckets, .. }) in outcome.failures.iter().enumerate() {
        let is_look_up = failure.reason == FailureReason::NoName;
        let has_arrived = failure.place == FailurePlace::Service && !is_look_up;
        let is_own = match is_look_up {
            true => is_dns && !outcome.is_nxdomain(n),
            false => failure.service == service,
        };
        for (start, count) in buckets.iter().filter(|_| is_own) {
            let sum = all.entry(*start).or_insert(Bucket { start: *start, ..Bucket::default() });
            match has_arrived {
                true => sum.ok = sum.ok.saturating_sub(*count),
                false => sum.requests += count,
            }
        }
    }
    all.into_values().filter(|bucket| bucket.requests > 0).collect()
}

fn rows(report: &Report, impact: &Impact) -> Vec<Row> {
    let percent = |share: f64| format!("{:.1} %", share * 100.0);
    let row = |one: &impact::JourneyImpact| {
        let known = report.scenario.workload.journeys.iter().find(|known| known.name == one.name);
        Row {
            name: one.name.clone(),
            doc: known.map_or_default(|known| known.doc.clone()),
            success: percent(one.success),
            objective: percent(one.objective),
            depth: percent(one.depth),
            missed: duration(one.missed),
            undetected: one.undetected.map_or("–".to_owned(), duration),
            detected: one.detected_after.map(duration),
            burn: one.burn.map_or("–".to_owned(), |burn| format!("{burn:.1}×")),
            budget: one.budget.map_or("–".to_owned(), percent),
        }
    };
    impact.journeys.iter().map(row).collect()
}

fn cells(report: &Report, axis: &Axis, line: &Line) -> Vec<Cell> {
    let class = |bucket: &Bucket| match bucket.ratio().unwrap_or(1.0) {
        r if r >= line.objective => "s4",
        r if r >= 0.9 => "s3",
        r if r >= 0.5 => "s2",
        r if r >= 0.05 => "s1",
        _ => "s0",
    };
    let cell = |buckets: &[Bucket]| {
        let times =
            [buckets[0].start, buckets[buckets.len() - 1].start + BUCKET].map(|at| at as f64);
        let ([x, end], sum) = (times.map(|at| round(axis.x(at))), Bucket::sum(buckets));
        let clock = times.map(|at| report.scenario.calendar.time(at)).join("–");
        let text = format!("{clock} {}: {} of {}", line.name, sum.ok, sum.requests);
        Cell { x, width: round((end - x).max(0.5)), class: class(&buckets[0]), text }
    };
    let continues =
        |one: &Bucket, next: &Bucket| next.start - one.start == BUCKET && class(one) == class(next);
    line.buckets.chunk_by(continues).map(cell).collect()
}

fn span(axis: &Axis, from: f64, to: f64) -> Span {
    let x = axis.x(from);
    Span { x: round(x), width: round(axis.x(to) - x) }
}

fn alert_spans(axis: &Axis, alerts: &Alerts, line: &Line) -> Vec<Span> {
    let spans = alerts.of_journey(line.name).iter();
    spans.map(|(since, until)| span(axis, *since, *until)).collect()
}

/// Returns the times at which the objective is missed and no alert of a journey in the row is
/// firing.
fn undetected_spans(axis: &Axis, alerts: &Alerts, line: &Line) -> Vec<Span> {
    let mut spans: Vec<(i64, i64)> = Vec::new();
    for bucket in &line.buckets {
        let missed = bucket.ratio().is_some_and(|ratio| ratio < line.objective);
        if !missed || alerts.is_firing(&line.journeys, bucket.start as f64) {
            continue;
        }
        match spans.last_mut() {
            Some(last) if last.1 == bucket.start => last.1 += BUCKET,
            _ => spans.push((bucket.start, bucket.start + BUCKET)),
        }
    }
    spans.into_iter().map(|(since, until)| span(axis, since as f64, until as f64)).collect()
}

/// Returns the failures to update the Endpoints of a service or to start one of its pods.
fn event_marks(report: &Report, axis: &Axis, line: &Line) -> Vec<EventMark> {
    let from = axis.pieces.first().map_or(0.0, |main| main.from);
    let calendar = &report.scenario.calendar;
    let later = report.events.iter().filter(|event| event.at >= from);
    let events = later.filter(|event| affected_service(event) == Some(line.name));
    let mark = |event: &Event| {
        let text = format!("{} {}", calendar.time(event.at), event.text);
        EventMark { x: round(axis.x(event.at)), text }
    };
    events.map(mark).collect()
}

fn affected_service(event: &Event) -> Option<&str> {
    match event.kind.as_str() {
        ENDPOINTS_UPDATE_FAILED => event.fields.get("service")?.rsplit('/').next(),
        POD_MOUNT_FAILED => pod_service(event.fields.get("pod")?),
        _ => None,
    }
}
