//! The machines of the cluster in their availability zones.

use std::collections::BTreeMap;

use super::clock::ReplayClock;
use super::cluster_state::{self, ClusterState, KERNEL, PROXY, Role};
use super::partitions::{self, LIFT_MAX, Zone};
use super::track::Track;
use super::{Area, BOX_HEIGHT, DRAWING_WIDTH, Part, Report};
use harness_scenario::outcome::event_kind::ETCD_LEADER;

/// The left edge of the cluster in systems with and without services.
const LEFT: f64 = 592.0;
const LEFT_WITHOUT_SERVICES: f64 = 176.0;
const TOP: f64 = 26.0;
/// The space between the frame and the zones. Partitions between zones are above these.
const MARGIN: f64 = 8.0;
/// The space between two zones, and between a zone and its machines.
const ZONE_GAP: f64 = 16.0;
const PADDING: f64 = 6.0;
/// The height of the name of a zone.
const HEAD: f64 = 24.0;
/// The space between two machines.
const GAP: f64 = 6.0;
/// The space between machines of different roles.
const ROLE_GAP: f64 = 6.0;
/// The minimum width of a machine in a zone with several columns.
const MACHINE_MIN: f64 = 130.0;
/// More machines of one role in a zone are drawn as dots without a label.
const LABELS_MAX: usize = 9;
const DOT: f64 = 11.0;
const DOT_GAP: f64 = 3.0;

/// The machines of a run.
pub struct Cluster {
    pub frame: Area,
    pub zones: Vec<Zone>,
    pub machines: Vec<Part>,
    pub partitions: Vec<Part>,
}

/// Returns the machines; none if the run recorded none. A cluster leaves out those without a role in it.
pub fn cluster(report: &Report, clock: &ReplayClock, has_services: bool) -> Option<Cluster> {
    let outcome = report.outcome;
    let mut roles: BTreeMap<&str, Role> = BTreeMap::new();
    for change in &outcome.state_changes {
        if let Some(role) = Role::of_process(&change.process) {
            roles.insert(&change.machine, role);
        }
    }
    let has_proxies = outcome.state_changes.iter().any(|change| change.process.starts_with(PROXY));
    for role in roles.values_mut().filter(|role| **role == Role::Worker && !has_proxies) {
        *role = Role::WorkerWithoutProxy;
    }
    // A real program does not report which member is the leader.
    let is_unknown = outcome.real_programs.is_some()
        && report.events.iter().all(|event| event.kind != ETCD_LEADER);
    if roles.is_empty() || is_unknown {
        let used =
            outcome.state_changes.iter().filter(|change| !["", KERNEL].contains(&&*change.process));
        // The machines of the clients and of the staff are not part of the system.
        let is_inside = |name: &&str| {
            outcome.machines.iter().any(|it| it.name == *name && it.zone != "outside")
        };
        for machine in used.map(|change| change.machine.as_str()).filter(is_inside) {
            let role = roles.entry(machine).or_insert(Role::Other);
            if *role == Role::Etcd {
                *role = Role::Other;
            }
        }
    }
    let tracks = tracks(report, clock, &roles);
    let mut zones: Vec<(&str, BTreeMap<Role, Vec<&str>>)> = Vec::new();
    for machine in &outcome.machines {
        let Some(role) = roles.get(machine.name.as_str()) else { continue };
        let known = zones.iter().position(|(zone, _)| *zone == machine.zone);
        let zone = known.unwrap_or_else(|| {
            zones.push((&machine.zone, BTreeMap::new()));
            zones.len() - 1
        });
        zones[zone].1.entry(*role).or_default().push(&machine.name);
    }
    if zones.is_empty() {
        return None;
    }
    let x = if has_services { LEFT } else { LEFT_WITHOUT_SERVICES };
    let mut frame = Area { x, y: TOP, width: DRAWING_WIDTH - 1.0 - x, height: 0.0 };
    let count = zones.len() as f64;
    let width = (frame.width - 2.0 * MARGIN - ZONE_GAP * (count - 1.0)) / count;
    let top = TOP + MARGIN + LIFT_MAX;
    let mut bottom: f64 = 0.0;
    let (mut areas, mut machines) = (Vec::new(), Vec::new());
    for (n, (zone, roles)) in zones.iter().enumerate() {
        let x = x + MARGIN + (width + ZONE_GAP) * n as f64;
        let mut y = top + HEAD;
        for names in roles.values() {
            let inside = Area { x: x + PADDING, y, width: width - 2.0 * PADDING, height: 0.0 };
            let (kind, places) = grid(inside, names.len());
            y = places.last().map_or(y, |last| last.y + last.height) + GAP + ROLE_GAP;
            machines.extend(names.iter().zip(places).map(|(name, area)| Part {
                id: format!("machine-{name}"),
                kind,
                name: (*name).to_owned(),
                title: format!("{name} in zone {zone}"),
                area,
                states: tracks[name].clone(),
                ..Part::default()
            }));
        }
        bottom = bottom.max(y - ROLE_GAP);
        areas.push(Zone { name: (*zone).to_owned(), area: Area { x, y: top, width, height: 0.0 } });
    }
    areas.iter_mut().for_each(|zone| zone.area.height = bottom - top);
    frame.height = bottom + MARGIN - TOP;
    let partitions = partitions::partitions(report, clock, &areas, &machines);
    Some(Cluster { frame, zones: areas, machines, partitions })
}

/// Returns the places of `count` machines below the top of `area`, and their kind.
fn grid(area: Area, count: usize) -> (&'static str, Vec<Area>) {
    let columns = |width: f64, gap: f64| ((area.width + gap) / (width + gap)).floor().max(1.0);
    let (kind, columns, width, height, gap) = if count > LABELS_MAX {
        ("dot", columns(DOT, DOT_GAP), DOT, DOT, DOT_GAP)
    } else {
        let columns = columns(MACHINE_MIN, GAP);
        ("machine", columns, (area.width + GAP) / columns - GAP, BOX_HEIGHT, GAP)
    };
    let place = |n: usize| {
        let (column, row) = (n as f64 % columns, (n as f64 / columns).floor());
        let (x, y) = (area.x + (width + gap) * column, area.y + (height + gap) * row);
        Area { x, y, width, height }
    };
    (kind, (0..count).map(place).collect())
}

fn tracks<'a>(
    report: &Report<'a>,
    clock: &ReplayClock,
    roles: &BTreeMap<&'a str, Role>,
) -> BTreeMap<&'a str, Track> {
    let mut state = ClusterState::default();
    let mut tracks: BTreeMap<&str, Track> =
        roles.keys().map(|name| (*name, Track::absent())).collect();
    for (at, change) in cluster_state::changes(report.outcome, report.events) {
        if !state.apply(&change) {
            continue;
        }
        let second = clock.second(at);
        for (name, role) in roles {
            let (health, text) = state.machine(name, *role);
            tracks.entry(name).or_default().push(second, health, text);
        }
    }
    tracks
}
