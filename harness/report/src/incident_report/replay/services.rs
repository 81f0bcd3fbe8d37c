//! The journeys of users, the services on their paths, and the paths.
//!
//! Journeys are on the left, one in each row. A service is as far to the right as its latest position
//! on a path, near the rows of its journeys.

use std::collections::{BTreeMap, BTreeSet};

use super::clock::ReplayClock;
use super::cluster::Cluster;
use super::service_state;
use super::track::{Health, Track};
use super::{Area, BOX_HEIGHT, Part, Report};
use crate::stand_in;
use harness_scenario::outcome::ComponentState;
use harness_scenario::outcome::buckets::{Bucket, WIDTH};
use harness_scenario::platform::Role;
use harness_scenario::{Action, Calls, EntryPoint, Journey};

const TOP: f64 = 34.0;
const ROW: f64 = 48.0;
const JOURNEY: f64 = 128.0;
/// The space for curves between two columns.
const GAP: f64 = 22.0;
/// The space between the services and the cluster.
const MARGIN: f64 = 12.0;

/// The left part of the drawing.
pub struct Services {
    pub height: f64,
    pub boxes: Vec<Part>,
    pub paths: Vec<Part>,
}

/// A service with its place in the grid.
struct Place<'a> {
    name: &'a str,
    column: usize,
    row: f64,
}

/// Returns the journeys, services and paths.
pub fn services(report: &Report, clock: &ReplayClock, cluster: &Cluster) -> Services {
    let journeys = rows(&report.scenario.workload.journeys);
    let calls = Calls::of(report.scenario, &report.outcome.settings);
    let places = places(report, &calls, &journeys);
    let columns = places.iter().map(|place| place.column + 1).max().unwrap_or(0);
    let rows = places.iter().map(|place| place.row + 1.0).fold(journeys.len() as f64, f64::max);
    let right = cluster.frame.x - if columns > 0 { MARGIN } else { 0.0 };
    let width = (right - JOURNEY) / columns.max(1) as f64 - GAP;
    let y = |row: f64| TOP + ROW * row;
    let area = |place: &Place| Area {
        x: JOURNEY + GAP + (width + GAP) * place.column as f64,
        y: y(place.row),
        width,
        height: BOX_HEIGHT,
    };
    let journey_area =
        |row: usize| Area { x: 1.0, y: y(row as f64), width: JOURNEY, height: BOX_HEIGHT };
    let mut boxes: Vec<Part> = Vec::new();
    for (row, journey) in journeys.iter().enumerate() {
        boxes.push(Part {
            id: format!("journey-{}", journey.name),
            kind: "journey",
            name: journey.name.clone(),
            title: format!("journey {}: {}", journey.name, journey.doc),
            area: journey_area(row),
            states: success(report, clock, &[journey], true),
            ..Part::default()
        });
    }
    let pods = pods(report, clock, &places);
    for (place, states) in places.iter().zip(pods) {
        boxes.push(Part {
            id: format!("service-{}", place.name),
            kind: "service",
            name: place.name.to_owned(),
            title: format!("service {}", place.name),
            area: area(place),
            states: service_state::with_failures(report, clock, place.name, &states),
            ..Part::default()
        });
    }
    let mut hops: BTreeMap<(usize, Option<&str>, &str), Vec<&Journey>> = BTreeMap::new();
    for (row, journey) in journeys.iter().enumerate() {
        for hop in calls.hops(&journey.name) {
            // Each journey has its own line to its first service.
            let row = if hop.from.is_none() { row } else { 0 };
            let users = hops.entry((row, hop.from.as_deref(), &hop.to)).or_default();
            if users.last().is_none_or(|last| last.name != journey.name) {
                users.push(journey);
            }
        }
    }
    let find = |name: &str| places.iter().find(|place| place.name == name).map(area);
    let mut paths: Vec<Part> = Vec::new();
    for ((row, from, to), users) in hops {
        let start = from.map_or(Some(journey_area(row)), find);
        let (Some(start), Some(end)) = (start, find(to)) else { continue };
        let from = from.unwrap_or(&users[0].name);
        paths.push(path(report, clock, &format!("{from}-{to}"), &users, &curve(start, end, width)));
    }
    if columns == 0 {
        for (row, journey) in journeys.iter().enumerate() {
            let start = journey_area(row);
            let (x, y) = (start.x + start.width, start.y + start.height / 2.0);
            let line = format!("M{x:.0} {y:.0}H{:.0}", cluster.frame.x - 3.0);
            paths.push(path(report, clock, &format!("{}-etcd", journey.name), &[journey], &line));
        }
    }
    Services { height: y(rows) - ROW + BOX_HEIGHT, boxes, paths }
}

/// Returns whether the drawing has a service.
pub fn has_services(report: &Report) -> bool {
    let calls = Calls::of(report.scenario, &report.outcome.settings);
    !places(report, &calls, &rows(&report.scenario.workload.journeys)).is_empty()
}

/// Returns the journeys, with those next to each other that begin at the same service.
fn rows(journeys: &[Journey]) -> Vec<&Journey> {
    let entry = |journey: &Journey| {
        journeys.iter().position(|other| other.path.first() == journey.path.first())
    };
    let mut rows: Vec<&Journey> = journeys.iter().collect();
    rows.sort_by_key(|journey| entry(journey));
    rows
}

/// Returns the place of each service on a path, and of those that a step names, that had
/// requests or that others depend on.
fn places<'a>(report: &Report<'a>, calls: &'a Calls, journeys: &[&'a Journey]) -> Vec<Place<'a>> {
    let mut columns: BTreeMap<&str, usize> = BTreeMap::new();
    for journey in journeys {
        let mut depths: BTreeMap<&str, usize> = BTreeMap::new();
        for hop in calls.hops(&journey.name) {
            let after =
                hop.from.as_deref().and_then(|from| depths.get(from)).map_or(0, |it| it + 1);
            let depth = depths.entry(&hop.to).or_default();
            *depth = after.max(*depth);
            let column = columns.entry(&hop.to).or_default();
            *column = after.max(*column);
        }
    }
    let last = columns.values().copied().max().unwrap_or(0);
    for step in report.scenario.steps() {
        if let Action::Deploy { service, .. } | Action::Scale { service, .. } = &step.action {
            columns.entry(service).or_insert(last);
        }
    }
    let scenario = report.scenario;
    let declared = scenario.services.iter().map(|service| service.name.as_str());
    let supporting = declared.filter(|name| scenario.platform.profile(name).role != Role::App);
    let used = report.outcome.services.iter().map(|service| service.name.as_str());
    for name in supporting.chain(used) {
        columns.entry(name).or_insert(last);
    }
    let mut places: Vec<Place> = Vec::new();
    for column in 0..=last {
        let inside = columns.iter().filter(|(_, other)| **other == column).map(|(name, _)| *name);
        let mut wanted: Vec<(f64, &str)> =
            inside.map(|name| (wanted_row(name, calls, journeys), name)).collect();
        wanted.sort_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(other.1)));
        let mut free = 0.0;
        let count = wanted.len();
        for (n, (row, name)) in wanted.into_iter().enumerate() {
            let latest = journeys.len() as f64 - (count - n) as f64;
            let row = row.min(latest).max(free);
            free = row + 1.0;
            places.push(Place { name, column, row });
        }
    }
    places
}

/// Returns the mean row of the journeys that need a service; the last row for other services.
fn wanted_row(service: &str, calls: &Calls, journeys: &[&Journey]) -> f64 {
    let needs = |(_, journey): &(usize, &&Journey)| {
        calls.hops(&journey.name).iter().any(|hop| hop.to == service)
    };
    let rows: Vec<f64> =
        journeys.iter().enumerate().filter(needs).map(|(row, _)| row as f64).collect();
    match rows.len() {
        0 => journeys.len() as f64,
        count => rows.iter().sum::<f64>() / count as f64,
    }
}

/// Returns the number of running pods of each service over time.
fn pods(report: &Report, clock: &ReplayClock, places: &[Place]) -> Vec<Track> {
    let mut running: Vec<BTreeSet<&str>> = vec![BTreeSet::new(); places.len()];
    let mut tracks = vec![Track::absent(); places.len()];
    for change in &report.outcome.state_changes {
        let Some(service) = service_of(&change.process, places) else { continue };
        let pods = &mut running[service];
        match change.state {
            ComponentState::Running => pods.insert(&change.process),
            _ => pods.remove(change.process.as_str()),
        };
        let (health, text) = match pods.len() {
            0 => (Health::Down, "no pods".to_owned()),
            1 => (Health::Ok, "1 pod".to_owned()),
            count => (Health::Ok, format!("{count} pods")),
        };
        tracks[service].push(clock.second(change.at), health, text);
    }
    tracks
}

/// Returns the index of the service of a pod. The name of a pod begins with the name of its service,
/// and one name can begin with another.
fn service_of(pod: &str, places: &[Place]) -> Option<usize> {
    let is_prefix =
        |place: &Place| pod.strip_prefix(place.name).is_some_and(|rest| rest.starts_with('-'));
    let services = (0..places.len()).filter(|n| is_prefix(&places[*n]));
    services.max_by_key(|n| places[*n].name.len())
}

fn path(report: &Report, clock: &ReplayClock, id: &str, users: &[&Journey], path: &str) -> Part {
    let names: Vec<&str> = users.iter().map(|journey| journey.name.as_str()).collect();
    Part {
        id: format!("path-{id}"),
        kind: "path",
        title: format!("{} requests", names.join(", ")),
        path: path.to_owned(),
        states: success(report, clock, users, false),
        ..Part::default()
    }
}

/// Returns the success ratio of journeys in each bucket of ten seconds. Buckets without requests
/// repeat the previous state. What the stand-in serves succeeds for users, but not on a path (no text).
fn success(report: &Report, clock: &ReplayClock, journeys: &[&Journey], has_text: bool) -> Track {
    let mut buckets: BTreeMap<i64, Bucket> = BTreeMap::new();
    for outcome in &report.outcome.journeys {
        let Some(journey) = journeys.iter().find(|it| it.name == outcome.name) else { continue };
        for bucket in &outcome.buckets {
            let sum = buckets.entry(bucket.start).or_default();
            sum.requests += bucket.requests;
            if has_text || !uses_stand_in(report, journey, bucket.start) {
                sum.ok += bucket.ok;
            }
        }
    }
    let objective = journeys.iter().map(|journey| journey.objective).fold(1.0, f64::min);
    let mut track = Track::absent();
    for (start, bucket) in &buckets {
        let Some(ratio) = bucket.ratio() else { continue };
        let health = match ratio {
            ratio if ratio >= objective => Health::Ok,
            ratio if ratio >= 0.5 => Health::Degraded,
            _ => Health::Down,
        };
        let text = match journeys {
            _ if !has_text => String::new(),
            [only] if health == Health::Ok && uses_stand_in(report, only, *start) => {
                "stand-in".to_owned()
            }
            _ => format!("{:.0} %", (ratio * 100.0).floor()),
        };
        track.push(clock.second(*start as f64), health, text);
    }
    track
}

/// Returns a curve between two boxes. It stays in the row of the first until the column before the
/// second.
fn curve(from: Area, to: Area, width: f64) -> String {
    let (x, y) = (from.x + from.width, from.y + from.height / 2.0);
    let (to_x, to_y) = (to.x - 3.0, to.y + to.height / 2.0);
    let turn = (to_x - GAP).max(x);
    let middle = f64::midpoint(turn, to_x);
    let straight = if turn > x + width / 2.0 { format!("H{turn:.0}") } else { String::new() };
    format!("M{x:.0} {y:.0}{straight}C{middle:.0} {y:.0} {middle:.0} {to_y:.0} {to_x:.0} {to_y:.0}")
}

/// Whether the stand-in serves a journey at the end of a bucket.
fn uses_stand_in(report: &Report, journey: &Journey, bucket: i64) -> bool {
    journey.entry == EntryPoint::DataCentre
        && stand_in::is_active(&report.outcome.timeline, (bucket + WIDTH) as f64)
}
