//! The number of proxies without current service discovery.
//!
//! A proxy is stale from the exception that stops its updates until its pod stops. It is
//! unavailable while it cannot list the services of its namespace.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::Serialize;

use super::Report;
use super::axis::{Axis, round};
use harness_scenario::outcome::event_kind::{NAMER_FAILED, NAMER_FROZEN};

/// The proxies over time.
#[derive(Serialize)]
pub struct DiscoveryChart {
    pub y: f64,
    /// The stacked areas as SVG paths.
    pub stale: String,
    pub unavailable: String,
    /// The maximum.
    pub text: String,
}

/// The state of service discovery in a proxy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DiscoveryState {
    UpToDate,
    Stale,
    Unavailable,
}

/// The numbers of proxies from a time on.
#[derive(Clone, Copy)]
struct Step {
    at: f64,
    stale: usize,
    unavailable: usize,
    proxies: usize,
}

/// Returns the chart between `y` and `y + row`; none if all proxies are always up to date.
pub fn discovery_chart(report: &Report, axis: &Axis, y: f64, row: f64) -> Option<DiscoveryChart> {
    let main = axis.pieces.first()?;
    let steps = steps(report);
    let ends = steps.iter().skip(1).map(|step| step.at).chain([main.to]);
    let shown: Vec<(Step, f64)> = steps
        .iter()
        .copied()
        .zip(ends)
        .filter(|(step, end)| *end > step.at.max(main.from))
        .collect();
    let outdated = |step: &Step| step.stale + step.unavailable;
    let (worst, _) = shown.iter().rev().max_by_key(|(step, _)| outdated(step))?;
    let most = shown.iter().map(|(step, _)| step.proxies).max().unwrap_or(0);
    if outdated(worst) == 0 {
        return None;
    }
    let base = y + row - 8.0;
    let height = |count: usize| round((row - 14.0) * count as f64 / most.max(1) as f64);
    let (mut stale, mut unavailable) = (String::new(), String::new());
    for (step, end) in &shown {
        let (x, end) = (round(axis.x(step.at.max(main.from))), round(axis.x(*end)));
        let middle = round(base - height(step.stale));
        let top = round(middle - height(step.unavailable));
        if step.stale > 0 {
            let _ = write!(stale, "M{x} {base}V{middle}H{end}V{base}Z");
        }
        if step.unavailable > 0 {
            let _ = write!(unavailable, "M{x} {middle}V{top}H{end}V{middle}Z");
        }
    }
    let text = format!(
        "at worst {} stale, {} unavailable, of {}",
        worst.stale, worst.unavailable, worst.proxies
    );
    Some(DiscoveryChart { y, stale, unavailable, text })
}

fn steps(report: &Report) -> Vec<Step> {
    let mut proxies: BTreeMap<&str, DiscoveryState> = BTreeMap::new();
    let mut steps: Vec<Step> = Vec::new();
    for event in report.events {
        let state = match event.kind.as_str() {
            "mesh.namer.ready" => Some(DiscoveryState::UpToDate),
            NAMER_FROZEN => Some(DiscoveryState::Stale),
            NAMER_FAILED => Some(DiscoveryState::Unavailable),
            _ => None,
        };
        match (state, event.kind.as_str()) {
            (Some(state), _) => {
                proxies.insert(&event.process, state);
            }
            (None, "pod.stopped") => {
                let pod = event.fields.get("pod").and_then(|pod| pod.rsplit('/').next());
                if proxies.remove(pod.unwrap_or_default()).is_none() {
                    continue;
                }
            }
            _ => continue,
        }
        let count = |state| proxies.values().filter(|other| **other == state).count();
        let stale = count(DiscoveryState::Stale);
        let unavailable = count(DiscoveryState::Unavailable);
        steps.push(Step { at: event.at, stale, unavailable, proxies: proxies.len() });
    }
    steps
}
