//! The servers' logs around each violation, and the command that stops just before it.

use std::collections::BTreeMap;

use anstream::adapter::strip_str;
use harness_scenario::commands::CLIENTS;
use harness_scenario::lists::group_by;
use harness_scenario::outcome::Event;
use serde::Serialize;

use super::Report;

/// The lines of each server before and after a violation. A count instead of a period keeps a quiet server's last
/// lines visible beside a noisy one.
const LINES_BEFORE: usize = 25;
const LINES_AFTER: usize = 15;
const LINE_CHARS_MAX: usize = 400;
/// The most servers for one violation. Those that logged closest to it are shown.
const SERVERS_MAX: usize = 12;

/// The violations of one moment.
#[derive(Serialize)]
pub struct Moment {
    time: String,
    violations: Vec<String>,
    command: Option<String>,
    /// Each server's name, and its lines before and after the moment.
    logs: Vec<(String, String, String)>,
    omitted: usize,
}

pub fn moments(report: &Report) -> Vec<Moment> {
    let (Report { scenario, outcome, .. }, calendar) = (report, &report.scenario.calendar);
    let details = outcome.violation_details().iter().zip(&outcome.violations).enumerate();
    let groups = group_by(details.map(|(n, (detail, it))| (n, detail.at, it)), |a, b| a.1 == b.1);
    let servers = if groups.is_empty() { BTreeMap::new() } else { server_logs(report) };
    let text = |events: &[&Event]| {
        let line = |event: &&Event| {
            let text = strip_str(&event.text).to_string();
            let text = String::from_iter(text.chars().take(LINE_CHARS_MAX));
            format!("{}  {text}\n", calendar.precise_time(event.at))
        };
        String::from_iter(events.iter().map(line))
    };
    let mut moments = Vec::new();
    for group in groups {
        let (index, at, _) = group[0];
        let mut shown = Vec::from_iter(&servers);
        shown.sort_by_cached_key(|(_, log)| {
            log.iter().map(|it| ((it.at - at).abs() * 1e3) as u64).min()
        });
        shown.truncate(SERVERS_MAX);
        shown.sort_by_key(|(name, _)| **name);
        let logs = shown.iter().map(|(name, log)| {
            let (before, after) = log.split_at(log.partition_point(|it| it.at < at));
            let before = &before[before.len().saturating_sub(LINES_BEFORE)..];
            ((**name).to_owned(), text(before), text(&after[..after.len().min(LINES_AFTER)]))
        });
        let violations = group.iter().map(|(.., it)| {
            let first = it.text.lines().next().unwrap_or_default();
            format!("{}: {}", it.checker, first.trim_end_matches(':'))
        });
        moments.push(Moment {
            time: calendar.precise_time(at),
            violations: violations.collect(),
            command: outcome.stop_command(scenario, index),
            logs: logs.collect(),
            omitted: servers.len() - shown.len(),
        });
    }
    moments
}

/// Returns the output of the real servers or, in a run without any, the events of the simulated machines.
fn server_logs<'r>(report: &Report<'r>) -> BTreeMap<&'r str, Vec<&'r Event>> {
    let (mut logs, clients) = (BTreeMap::<_, Vec<_>>::new(), &report.scenario.commands.clients);
    for event in report.events {
        let source = match report.outcome.real_programs {
            Some(_) => event.output_source(),
            None => Some(event.machine.as_str()).filter(|it| !it.is_empty()),
        };
        let is_client =
            event.machine == CLIENTS || clients.iter().any(|it| it.name == event.process);
        if let Some(source) = source.filter(|_| !is_client) {
            logs.entry(source).or_default().push(event);
        }
    }
    logs
}
