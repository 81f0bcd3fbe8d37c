//! Runs all checkers on the recorded history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anatomy_proto::mvccpb::{Event, KeyValue};
use bytes::Bytes;

use super::client_history::{ClientHistory, HistoryData};
use super::observers::MemberObservers;
use super::transfer;
use harness_checkers::linearizability::{self, Verdict};
use harness_checkers::{Violation, lock, revisions, transfers, watch};

/// The number of violations that each checker may report.
const VIOLATIONS_MAX: usize = 5;

/// The violations of a run.
pub fn violations(history: &ClientHistory, observers: &MemberObservers) -> Vec<Violation> {
    let mut data = history.data();
    let mut found = data.violations.clone();
    found.extend(observers.raft.violations());
    found.extend(check_linearizability(&mut data));
    found.extend(revisions::check(&data.stamps));
    found.extend(lock::check(&data.holds));
    let readings = data.readings.iter().filter(|reading| !reading.balances.is_empty());
    let readings: Vec<_> = readings.cloned().collect();
    found.extend(transfers::check(&readings, transfer::ACCOUNTS, transfer::TOTAL));
    let history = revision_history(&data);
    found.extend(data.watches.iter().flat_map(|watch| watch::check(watch, &history)));
    let mut count: BTreeMap<String, usize> = BTreeMap::new();
    found.retain(|violation| {
        let count = count.entry(violation.checker.clone()).or_default();
        *count += 1;
        *count <= VIOLATIONS_MAX
    });
    found
}

fn check_linearizability(data: &mut HistoryData) -> Option<Violation> {
    let report = linearizability::check(&data.operations, linearizability::BUDGET);
    let (text, at) = match report.verdict {
        Verdict::Linearizable => return None,
        Verdict::NotLinearizable(found) => {
            let culprits = found.before.iter().chain([&found.operation]);
            data.culprits.extend(culprits.map(|it| it.called.order));
            (found.to_string(), Some(found.operation.called.at))
        }
        // Not a known violation, but the check has no result.
        Verdict::Unknown => ("not decided within the search budget".to_owned(), None),
    };
    let violation = Violation { checker: linearizability::NAME.to_owned(), text, data_loss: false };
    data.violation_times.extend(at.map(|at| (violation.clone(), at)));
    Some(violation)
}

/// Returns when a violation first showed, on the history's clock; `None` if only the final checks show it.
pub(crate) fn time_of(violation: &Violation, data: &HistoryData) -> Option<Duration> {
    // Finds the record with which a checker begins to report the violation.
    let first = |count: usize, check: &dyn Fn(usize) -> Vec<Violation>| {
        Vec::from_iter(1..=count).partition_point(|length| !check(*length).contains(violation))
    };
    match violation.checker.as_str() {
        revisions::NAME => {
            let index = first(data.stamps.len(), &|n| revisions::check(&data.stamps[..n]));
            Some(data.stamps.get(index)?.called.at)
        }
        lock::NAME => {
            let mut holds = data.holds.clone();
            holds.sort_by_key(|hold| hold.from);
            Some(holds.get(first(holds.len(), &|n| lock::check(&holds[..n])))?.from)
        }
        transfers::NAME => {
            let check = |n: usize| {
                transfers::check(&data.readings[..n], transfer::ACCOUNTS, transfer::TOTAL)
            };
            data.reading_times.get(first(data.readings.len(), &check)).copied()
        }
        watch::NAME => {
            let history = revision_history(data);
            data.response_times.iter().find_map(|(index, times)| {
                let check = |n| {
                    let mut part =
                        watch::Watch { complete_until: None, ..data.watches[*index].clone() };
                    part.responses.truncate(n);
                    watch::check(&part, &history)
                };
                times.get(first(times.len(), &check)).copied()
            })
        }
        _ => data.violation_times.iter().find(|(known, _)| known == violation).map(|it| it.1),
    }
}

/// The true history of etcd: the events of all watches together, and the acknowledged writes.
fn revision_history(data: &HistoryData) -> watch::History {
    let mut events: BTreeMap<(i64, Bytes), Event> = BTreeMap::new();
    let mut delivered = BTreeSet::new();
    let responses = data.watches.iter().flat_map(|watch| &watch.responses);
    for event in responses.flat_map(|response| &response.events) {
        let Some(kv) = &event.kv else { continue };
        delivered.insert(kv.mod_revision);
        let event = Event { prev_kv: None, ..event.clone() };
        events.entry((kv.mod_revision, kv.key.clone())).or_insert(event);
    }
    // An acknowledged write that no watch has delivered is missing in all of them.
    for (key, written) in &data.acknowledged {
        if !delivered.contains(&written.revision) {
            let (key, revision) = (Bytes::from(key.clone()), written.revision);
            let kv = KeyValue {
                key: key.clone(),
                value: Bytes::from(written.value.clone()),
                mod_revision: revision,
                ..KeyValue::default()
            };
            let event = Event { kv: Some(kv), ..Event::default() };
            events.insert((revision, key), event);
        }
    }
    watch::History::new(2, events.into_values()).compacted(data.compacted)
}

#[test]
fn violation_has_the_time_of_the_first_record_that_shows_it() {
    let (history, second) = (ClientHistory::new(None), Duration::from_secs);
    for (n, revision) in [(1, 5), (2, 6), (3, 4), (4, 7)] {
        let [called, returned] =
            [0, 1].map(|it| linearizability::Moment { order: 2 * n + it, at: second(n) });
        let (mut data, what) = (history.data(), "put".to_owned());
        data.stamps.push(revisions::RevisionedResponse {
            what,
            called,
            returned,
            revision,
            writes: true,
        });
        let until = second(10 * n + if n == 1 { 15 } else { 5 });
        data.holds.push(lock::Hold { from: second(10 * n), until, ..lock::Hold::default() });
        let balances = BTreeMap::from_iter((n == 4).then(|| ("a".to_owned(), 1)));
        data.readings.push(transfers::Reading { by: n.to_string(), balances });
        data.reading_times.push(second(100 * n));
    }
    let found = violations(&history, &MemberObservers::default());
    let times = Vec::from_iter(found.iter().map(|it| time_of(it, &history.data())));
    assert_eq!(times, [3, 20, 400].map(|it| Some(second(it))));
}
