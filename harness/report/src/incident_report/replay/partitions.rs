//! The partitions between machines, and between whole zones.

use std::collections::{BTreeMap, BTreeSet};

use super::clock::ReplayClock;
use super::track::{Health, Track};
use super::{Area, Part, Report};
use harness_scenario::outcome::FaultRecord;
use serde::Serialize;

/// The height of the highest line between two zones above them.
pub const LIFT_MAX: f64 = 12.0;
const LIFT: f64 = 6.0;
/// The distance from the middle of a zone to the lines of its partitions.
const OFFSET: f64 = 12.0;
/// The bend of a line between two machines in the same column.
const BEND: f64 = 20.0;

/// An availability zone.
#[derive(Serialize)]
pub struct Zone {
    pub name: String,
    pub area: Area,
}

/// The ends of a line: the indexes of two machines, or of two zones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Ends {
    Machines(usize, usize),
    Zones(usize, usize),
}

/// Returns whether a fault blocks all packets between two machines.
pub fn is_partition(fault: &FaultRecord) -> bool {
    fault.targets.len() == 2 && fault.blocks_packets()
}

/// Returns a line for each partition. If all machines of two zones are separated, the line joins the
/// zones.
pub fn partitions(
    report: &Report,
    clock: &ReplayClock,
    zones: &[Zone],
    machines: &[Part],
) -> Vec<Part> {
    let place = |name: &String| machines.iter().position(|machine| machine.name == *name);
    let faults: Vec<&FaultRecord> =
        report.outcome.faults.iter().filter(|fault| is_partition(fault)).collect();
    let mut lines: BTreeMap<Ends, Vec<(f64, f64)>> = BTreeMap::new();
    for faults in faults.chunk_by(|one, other| (one.start, one.end) == (other.start, other.end)) {
        let pair = |fault: &&FaultRecord| {
            let (one, other) = (place(&fault.targets[0])?, place(&fault.targets[1])?);
            Some((one.min(other), one.max(other)))
        };
        let span = (
            clock.second(faults[0].start),
            faults[0].end.map_or(clock.seconds(), |end| clock.second(end)),
        );
        for ends in ends(faults.iter().filter_map(pair).collect(), zones, machines) {
            lines.entry(ends).or_default().push(span);
        }
    }
    let line = |(ends, spans): (Ends, Vec<(f64, f64)>)| {
        let states = track(spans, clock.seconds());
        let (names, path) = match ends {
            Ends::Machines(one, other) => {
                let (one, other) = (&machines[one], &machines[other]);
                ([one.name.clone(), other.name.clone()], curve(one.area, other.area))
            }
            Ends::Zones(one, other) => {
                let names = [one, other].map(|zone| format!("zone {}", zones[zone].name));
                (names, bracket(zones[one].area, zones[other].area, other - one))
            }
        };
        let [one, other] = &names;
        Part {
            id: format!("partition-{one}-{other}").replace(' ', "-"),
            kind: "partition",
            name: format!("{one} and {other}"),
            title: format!("partition between {one} and {other}"),
            path,
            states,
            ..Part::default()
        }
    };
    lines.into_iter().map(line).collect()
}

/// Replaces the pairs of machines that separate two whole zones. Zones with a single machine keep
/// the line between the machines.
fn ends(mut pairs: BTreeSet<(usize, usize)>, zones: &[Zone], machines: &[Part]) -> Vec<Ends> {
    let members = |zone: &Zone| -> Vec<usize> {
        let (from, to) = (zone.area.x, zone.area.x + zone.area.width);
        (0..machines.len()).filter(|n| (from..to).contains(&machines[*n].area.x)).collect()
    };
    let members: Vec<Vec<usize>> = zones.iter().map(members).collect();
    let mut ends = Vec::new();
    for (other, others) in members.iter().enumerate() {
        for (one, ones) in members[..other].iter().enumerate() {
            let all: BTreeSet<(usize, usize)> =
                ones.iter().flat_map(|one| others.iter().map(|other| (*one, *other))).collect();
            if all.len() > 1 && all.is_subset(&pairs) {
                pairs.retain(|pair| !all.contains(pair));
                ends.push(Ends::Zones(one, other));
            }
        }
    }
    ends.extend(pairs.into_iter().map(|(one, other)| Ends::Machines(one, other)));
    ends
}

/// Returns the states of a line with these partitions. A partition that lasts until the end of the
/// replay is also in its last frame.
fn track(mut spans: Vec<(f64, f64)>, end: f64) -> Track {
    spans.sort_by(|one, other| one.0.total_cmp(&other.0));
    let mut states = Track::absent();
    let mut until = 0.0_f64;
    for (start, end) in spans {
        if start > until {
            states.push(until, Health::Absent, "");
        }
        states.push(start.max(until), Health::Down, "partition");
        until = until.max(end);
    }
    if until < end {
        states.push(until, Health::Absent, "");
    }
    states
}

/// Returns a line above two zones. Lines between distant zones are higher.
fn bracket(one: Area, other: Area, distance: usize) -> String {
    let top = one.y - (LIFT * distance as f64).min(LIFT_MAX);
    let (from, to) = (one.x + one.width / 2.0 + OFFSET, other.x + other.width / 2.0 - OFFSET);
    format!("M{from:.0} {y:.0}V{top:.0}H{to:.0}V{y:.0}", y = one.y)
}

/// Returns a curve between two machines: through the gap between zones, or beside the column.
fn curve(one: Area, other: Area) -> String {
    let (left, right) = if one.x <= other.x { (one, other) } else { (other, one) };
    let (y, to_y) = (left.y + left.height / 2.0, right.y + right.height / 2.0);
    let from = left.x + left.width;
    let (to, bend) = if left.x < right.x { (right.x, 0.0) } else { (from, BEND) };
    let middle = f64::midpoint(from, to) + bend;
    format!("M{from:.0} {y:.0}C{middle:.0} {y:.0} {middle:.0} {to_y:.0} {to:.0} {to_y:.0}")
}
