//! Derives the typed states of a finished run from its records, and links them.
//!
//! A link needs a record that names both ends: a write names its step, a pod its node, a request
//! its path. Closeness in time is no link, and a state without such a record has no cause.
//!
//! * `objects`: the history of API objects, decoded from etcd's log
//! * `facts`: states per pod or process, which are merged per service at the end
//! * `steps`, `processes`, `cluster`, `reports`: the facts in each kind of record
//! * `links`, `triggers`, `requests`, `callers` and `certificates`: the causes of facts, rule triggers and failed requests
//! * `accounts`: the chains behind each outage

mod accounts;
mod callers;
mod certificates;
mod cluster;
mod facts;
mod links;
pub mod objects;
mod processes;
mod reports;
mod requests;
mod steps;
#[cfg(test)]
mod tests;
mod triggers;

use std::collections::BTreeMap;

use harness_scenario::outcome::{StateKind, TimelineEntry};
use harness_scenario::{Outcome, Scenario};
use harness_sim::Event;

use super::telemetry::{FailureKind, Miss, Note, RealServices, Record, Trigger, Write};
use facts::Facts;
use objects::Objects;

/// The events of a run by kind, with their times.
type Events<'r> = BTreeMap<&'r str, Vec<(f64, &'r Event)>>;

/// Everything that a run has recorded.
#[derive(Clone, Copy)]
struct Records<'r> {
    scenario: &'r Scenario,
    outcome: &'r Outcome,
    objects: &'r Objects,
    events: &'r Events<'r>,
    writes: &'r [Write],
    triggers: &'r [Trigger],
    /// The commit time of each etcd revision.
    commits: &'r BTreeMap<i64, f64>,
    notes: &'r [Note],
    real: &'r RealServices,
    /// The failed requests, in order of their start.
    misses: &'r [Miss],
}

/// The records, and the facts that have been derived from them so far.
struct Run<'r> {
    records: Records<'r>,
    facts: Facts,
    paths: steps::Paths<'r>,
    /// When the last container of each deleted pod stopped.
    stopped: BTreeMap<usize, f64>,
}

impl<'r> Records<'r> {
    fn events(self, kind: &str) -> impl DoubleEndedIterator<Item = (f64, &'r Event)> + use<'r> {
        self.events.get(kind).into_iter().flatten().copied()
    }

    /// Returns the start of the first act.
    fn start(self) -> f64 {
        self.outcome.acts.first().map_or(f64::MIN, |act| act.start)
    }

    fn derive(self) -> Facts {
        let (facts, paths) = (Facts::default(), steps::paths(self.outcome));
        let mut run = Run { records: self, facts, paths, stopped: BTreeMap::new() };
        run.add_steps();
        run.add_processes();
        run.add_reports();
        run.add_cluster();
        run.add_proxies();
        run.add_downtimes();
        run.add_requests();
        run.link_hindrances();
        run.link();
        run.facts
    }
}

/// Returns a field of an event, or an empty string.
fn field<'e>(event: &'e Event, name: &str) -> &'e str {
    event.fields.get(name).map_or("", String::as_str)
}

fn by_kind<'r>(events: &'r [Event], scenario: &Scenario) -> Events<'r> {
    let mut all = Events::new();
    for event in events {
        let at = scenario.calendar.offset_of(harness_env::WallTime(event.wall));
        all.entry(&event.kind).or_default().push((at, event));
    }
    all
}

/// Adds failures, service metrics, states and accounts to an outcome. Returns the timeline entries
/// that it added for states that no event reports.
pub fn complete(
    outcome: &mut Outcome,
    mut record: Record,
    events: &[Event],
    scenario: &Scenario,
) -> Vec<TimelineEntry> {
    let events = &by_kind(events, scenario);
    let objects = &Objects::decode(&record.store.entries, scenario, &outcome.settings);
    super::restarts::add_services(outcome, &mut record, objects);
    reports::correct_reasons(&mut record.figures.misses, events);
    for (n, (series, kind)) in record.figures.failures(&outcome.acts).into_iter().enumerate() {
        outcome.failures.push(series);
        if kind == FailureKind::NxDomain {
            outcome.classification.get_or_insert_default().nxdomain_failures.insert(n);
        }
    }
    record.figures.misses.sort_by(|one, other| one.began.total_cmp(&other.began));
    let (Record { writes, notes, real, .. }, misses) = (&record, &record.figures.misses);
    let (triggers, commits) = (&record.triggers, &record.store.commits);
    let records = Records {
        scenario,
        outcome,
        objects,
        events,
        writes,
        notes,
        real,
        misses,
        triggers,
        commits,
    };
    let mut facts = records.derive();
    let mut states = facts.merge(records.start());
    for state in states.iter_mut().filter(|it| it.kind == StateKind::ApiserverOverloaded) {
        let samples = record.cpu_waits.get(&state.subject).into_iter().flatten();
        let waits = samples.filter(|it| state.overlaps(it.0, it.0)).map(|it| it.1).collect();
        state.set_cpu_wait(waits);
    }
    let added = reports::unreported(&states, events);
    for entry in &added {
        let n = outcome.timeline.partition_point(|it| it.at <= entry.at);
        outcome.timeline.insert(n, entry.clone());
    }
    let records = Records {
        scenario,
        outcome,
        objects,
        events,
        writes,
        notes,
        real,
        misses,
        triggers,
        commits,
    };
    outcome.accounts = accounts::accounts(records, &facts, &states);
    outcome.states = Some(states);
    super::edges::add(outcome, &record.figures, scenario);
    added
}
