//! The whole timeline of a run: requests, events, exits and the program's own log.

use std::fmt::Write;
use std::time::Duration;

use crate::search::record::history::{Entry, Kind};
use crate::search::record::injection::Fault;
use crate::search::record::result::RunResult;
use crate::search::run::injector::PARTITION;

/// Returns the timeline of a run.
pub(crate) fn describe(run: &RunResult) -> String {
    let partitions: Vec<_> =
        run.history.iter().filter(|it| it.fault == Some(Fault::Partition)).collect();
    let entries = run.history.iter().map(|entry| {
        // The gateway has the event, but the program cannot receive it yet.
        let holds = |fault: &&&Entry| {
            matches!(entry.kind, Kind::Event { .. })
                && fault.sender.replica == entry.sender.replica
                && (fault.at..fault.at + PARTITION).contains(&entry.at)
        };
        let text = line(entry, &run.machines);
        match partitions.iter().find(holds) {
            Some(fault) => (fault.at + PARTITION, format!("{text}, held by the partition")),
            None => (entry.at, text),
        }
    });
    let log = run.log.iter().map(|it| (it.at, it.describe()));
    let exits = run.exits.iter().map(|it| (it.at, it.text.clone()));
    let mut lines: Vec<(Duration, String)> = entries.chain(log).chain(exits).collect();
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().fold(String::new(), |mut text, (at, line)| {
        let _ = writeln!(text, "  {:>9.3} s  {line}", at.as_secs_f64());
        text
    })
}

/// Describes an entry.
pub(super) fn line(entry: &Entry, machines: &[String]) -> String {
    let moment = entry.moment.bare();
    let mut text = match &entry.kind {
        Kind::Event { .. } => format!("event {moment}"),
        Kind::User => moment.to_string(),
        Kind::Request(request) => match request.status {
            Some(status) => format!("{moment} → {status}"),
            None => format!("{moment} → no response"),
        },
    };
    let is_replica = entry.sender.replica > 0 && entry.kind != Kind::User;
    let machine = machines.get(entry.sender.replica);
    match (&entry.moment.program, machine) {
        (Some(program), _) => text = format!("{program}: {text}"),
        (None, Some(machine)) if is_replica => text = format!("{machine}: {text}"),
        (None, _) => {}
    }
    if let Some(fault) = entry.fault {
        let _ = write!(text, "  ← {}", fault.name());
        if !entry.has_effect {
            text += " (no effect)";
        }
    }
    text
}

#[test]
fn event_during_a_partition_is_listed_at_its_end() {
    use crate::search::record::history::{History, Request, Sender};
    let mut history = History::new(&"partition@PUT a".parse().expect("a schedule"));
    let (at, sender) = (Duration::from_secs, Sender::default());
    history.add(at(1), sender, "PUT", "a", Kind::Request(Request::default()));
    history.add(at(2), sender, "MODIFIED", "a", Kind::Event { is_terminating: false });
    let text = describe(&RunResult { history: history.entries, ..RunResult::default() });
    assert!(text.ends_with("121.000 s  event MODIFIED a, held by the partition\n"), "{text}");
}
