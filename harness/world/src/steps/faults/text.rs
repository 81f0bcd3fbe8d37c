//! Describes machines and durations in the events of faults.

use std::time::Duration;

use harness_scenario::describe_duration;

use crate::base::topology::{API_BALANCER, EDGE_BALANCER};
use crate::base::wording::join_names;

/// Formats a duration: `500 ms`, `1.5 s`, and from two minutes on `17 min`.
pub(super) fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        0 => format!("{} ms", duration.as_millis()),
        1..120 => format!("{} s", duration.as_millis() as f64 / 1e3),
        _ => describe_duration(duration.as_secs_f64()),
    }
}

/// Describes a partition.
pub(super) fn describe_partition(from: &[String], to: &[String], one_way: bool) -> String {
    match distinct_sides(from, to) {
        None => format!("a partition separates {} from each other", describe_side(from)),
        Some((one, other)) if one_way => format!("a partition drops packets from {one} to {other}"),
        Some((one, other)) => format!("a partition separates {one} and {other}"),
    }
}

/// Describes both sides of a path, after "between".
pub(super) fn describe_sides(from: &[String], to: &[String]) -> String {
    match distinct_sides(from, to) {
        Some((one, other)) => format!("{one} and {other}"),
        None => format!("any two of {}", describe_side(from)),
    }
}

/// Describes each side; none if they are the same. No fault separates a machine from itself, so one
/// that is a side of its own is left out of the other.
fn distinct_sides(from: &[String], to: &[String]) -> Option<(String, String)> {
    let side = |own: &[String], other: &[String]| {
        let rest = own.iter().filter(|name| other != std::slice::from_ref(*name));
        describe_side(&rest.cloned().collect::<Vec<_>>())
    };
    let is_same = from.len() == to.len() && from.iter().all(|name| to.contains(name));
    (!is_same).then(|| (side(from, to), side(to, from)))
}

/// Describes one side of a path. A list gets parentheses, because "and" or "to" joins the two sides.
pub(super) fn describe_side(machines: &[String]) -> String {
    let list = describe_machines(machines);
    if machines.len() > 1 { format!("({list})") } else { list }
}

/// Lists machines. Three or more with consecutive numbers are a range.
pub(super) fn describe_machines(machines: &[String]) -> String {
    let mut ranges: Vec<Vec<&str>> = Vec::new();
    let number = |name: &str| -> Option<(String, u32)> {
        let (kind, number) = name.rsplit_once('-')?;
        Some((kind.to_owned(), number.parse().ok()?))
    };
    for machine in machines {
        let is_next = |range: &&mut Vec<&str>| {
            let last = range.last().and_then(|last| number(last));
            last.is_some_and(|(kind, last)| number(machine) == Some((kind, last + 1)))
        };
        match ranges.last_mut().filter(is_next) {
            Some(range) => range.push(machine),
            None => ranges.push(vec![machine]),
        }
    }
    let describe = |range: Vec<&str>| match &range[..] {
        [API_BALANCER] => vec!["the API load balancer".to_owned()],
        [EDGE_BALANCER] => vec!["the users' load balancer".to_owned()],
        [first, _, .., last] => vec![format!("{first} to {last}")],
        few => few.iter().map(|name| (*name).to_owned()).collect(),
    };
    match ranges.into_iter().flat_map(describe).collect::<Vec<_>>() {
        parts if machines.len() > 1 => parts.join(", "),
        parts => join_names(&parts),
    }
}

pub(super) fn are(machines: &[String]) -> String {
    format!("{} {}", join_names(machines), if machines.len() == 1 { "is" } else { "are" })
}

pub(super) fn have(machines: &[String]) -> String {
    format!("{} {}", join_names(machines), if machines.len() == 1 { "has" } else { "have" })
}
