//! Runs all checkers on the recorded history.

use std::collections::{BTreeMap, BTreeSet};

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
    let text = match report.verdict {
        Verdict::Linearizable => return None,
        Verdict::NotLinearizable(found) => {
            let culprits = found.before.iter().chain([&found.operation]);
            data.culprits.extend(culprits.map(|it| it.called.order));
            found.to_string()
        }
        // Not a known violation, but the check has no result.
        Verdict::Unknown => "not decided within the budget of the search".to_owned(),
    };
    Some(Violation { checker: linearizability::NAME.to_owned(), text, data_loss: false })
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
