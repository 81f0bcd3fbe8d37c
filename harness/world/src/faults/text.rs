//! Describes machines and durations in the events of faults.

use std::time::Duration;

use harness_scenario::describe_duration;

use crate::topology::API_BALANCER;

/// Formats a duration: `500 ms`, `1.5 s`, and from two minutes on `17 min`.
pub(super) fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        0 => format!("{} ms", duration.as_millis()),
        1..120 => format!("{} s", duration.as_millis() as f64 / 1e3),
        _ => describe_duration(duration.as_secs_f64()),
    }
}

/// Joins names with commas and "and".
pub fn join_names(machines: &[String]) -> String {
    match machines {
        [] => "no machine".to_owned(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

/// Describes the machines on one side of a path. Three or more with consecutive numbers are a range.
pub(super) fn describe_side(machines: &[String]) -> String {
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
        [API_BALANCER] => vec!["the load balancer".to_owned()],
        [first, _, .., last] => vec![format!("{first} to {last}")],
        few => few.iter().map(|name| (*name).to_owned()).collect(),
    };
    match ranges.into_iter().flat_map(describe).collect::<Vec<_>>() {
        // "and" stands between the two sides.
        parts if parts.len() > 1 => format!("({})", parts.join(", ")),
        parts => join_names(&parts),
    }
}

pub(super) fn are(machines: &[String]) -> String {
    format!("{} {}", join_names(machines), if machines.len() == 1 { "is" } else { "are" })
}

pub(super) fn have(machines: &[String]) -> String {
    format!("{} {}", join_names(machines), if machines.len() == 1 { "has" } else { "have" })
}
