//! Checks that a process writes nothing after another one has taken over its lease. With a lease for each shard, the
//! test cannot know which objects a lease covers, so a process may write as long as it holds any.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::Finished;
use crate::operator::state::fields::LEADER;
use crate::operator::state::mirror::Change;
use crate::search::{Entry, Fault, ProgramExit, RunResult, Violation};

pub(crate) const NAME: &str = "leases";
pub(super) const RULE: &str = "A replica writes nothing after it has lost its last lease.";

/// Objects that report what happened. A former leader may create them.
const REPORTS: &str = "events/";

/// The time in which a leader notices that it cannot renew its lease (client-go: `RenewDeadline` is 10 s), with a
/// margin for its shutdown.
const NOTICE: Duration = Duration::from_secs(20);

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Leases;

impl Check for Leases {
    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        find_former_holder(run.history, &run.result.machines, |write| {
            run.tolerance.ignores_object(&write.moment.object)
                || is_harmless(write, run.result, run.changes)
        })
    }
}

/// Marks the requests and events of the ConfigMaps and Endpoints that older clients use in place of a Lease.
pub(crate) fn mark_locks(history: &mut [Entry], changes: &[Change]) {
    let is_lock = |change: &&Change| {
        ["configmaps/", "endpoints/"].iter().any(|it| change.key.starts_with(it))
            && change.object().value()["metadata"]["annotations"][LEADER].is_string()
    };
    let locks: BTreeSet<_> = changes.iter().filter(is_lock).map(|it| &it.key).collect();
    history.iter_mut().for_each(|entry| entry.is_lock = locks.contains(&entry.moment.object));
}

/// Returns whether a write changes nothing, and comes from a process that was paused and ends soon. The election of
/// client-go cannot prevent such a write, and promises no fencing.
fn is_harmless(write: &Entry, run: &RunResult, changes: &[Change]) -> bool {
    let is_pause = |it: &Entry| {
        it.fault == Some(Fault::Pause) && it.sender.process() == write.sender.process()
    };
    let own = run.machines.get(write.sender.replica);
    let is_end =
        |exit: &ProgramExit| exit.process.as_ref() == own && exit.at.abs_diff(write.at) <= NOTICE;
    let write_alone = std::slice::from_ref(write);
    write.api().is_some_and(|api| !api.is_release)
        && run.history.iter().any(is_pause)
        && run.exits.iter().any(is_end)
        && !changes.iter().any(|change| change.is_by_program(write_alone))
}

/// Returns the first write that a former holder of a lease sent after the next holder had taken over.
/// A write that was sent earlier and arrives later is allowed, because no program can prevent it.
fn find_former_holder(
    history: &[Entry],
    machines: &[String],
    is_excused: impl Fn(&Entry) -> bool,
) -> Option<Violation> {
    // The process that holds each lease.
    let mut holders = BTreeMap::new();
    // For each former holder, the lease and the end of its term.
    let mut former: BTreeMap<_, (&str, Duration)> = BTreeMap::new();
    for entry in history.iter().filter(|entry| entry.is_accepted_write()) {
        let process = entry.sender.process();
        let object = entry.moment.object.as_str();
        match entry.api().and_then(|api| api.holder.as_ref()) {
            // The holder releases the lease.
            Some(holder) if holder.is_empty() => {}
            Some(_) => {
                former.remove(&process);
                if let Some(previous) = holders.insert(object, process).filter(|it| *it != process)
                    && !holders.values().any(|holder| *holder == previous)
                {
                    former.insert(previous, (object, entry.at));
                }
            }
            None => {
                let Some((lease, end)) = former.get(&process) else { continue };
                if entry.sender.sent > *end && !object.starts_with(REPORTS) && !is_excused(entry) {
                    let details = vec![
                        format!("{:.3} s: another replica takes over {lease}", end.as_secs_f64()),
                        format!(
                            "{:.3} s: {} sends {}",
                            entry.sender.sent.as_secs_f64(),
                            machines[entry.sender.replica],
                            entry.moment,
                        ),
                    ];
                    let subjects = [*lease, object].map(str::to_owned).into();
                    let violation =
                        Violation::new(NAME, "a replica writes after losing its lease", details);
                    return Some(Violation { subjects, ..violation.skippable(true) });
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::{ApiRequest, History, Kind, Request, Sender};

    /// Checks writes: the replica, the second at which it sends, the second at which the write arrives, the
    /// object, and the holder that it writes into a lease.
    fn is_accepted(writes: &[(usize, u64, u64, &str, Option<&str>)]) -> bool {
        let mut history = History::default();
        for (replica, sent, at, object, holder) in writes {
            let [sent, at] = [sent, at].map(|seconds| Duration::from_secs(*seconds));
            let kind = Kind::Request(Request {
                is_write: true,
                status: Some(200),
                api: Some(Box::new(ApiRequest {
                    holder: holder.map(str::to_owned),
                    ..ApiRequest::default()
                })),
                ..Request::default()
            });
            let sender = Sender { replica: *replica, incarnation: 0, sent };
            history.add(at, sender, "PATCH", object, kind);
        }
        find_former_holder(&history.entries, &["a".into(), "b".into()], |_| false).is_none()
    }

    #[test]
    fn writes_of_one_holder_at_a_time_are_accepted() {
        let (lease, a, b) = ("leases/d/l", Some("a"), Some("b"));
        for history in [
            &[(0, 1, 1, lease, a), (0, 2, 2, "pods/d/p", None)][..],
            // A write that waited in the network.
            &[(0, 1, 1, lease, a), (1, 20, 20, lease, b), (0, 19, 30, "pods/d/p", None)],
            // The first holder loses one of two shards.
            &[
                (0, 1, 1, lease, a),
                (0, 1, 1, "leases/d/m", a),
                (1, 20, 20, lease, b),
                (0, 21, 21, "pods/d/p", None),
            ],
            // The first holder is elected again.
            &[
                (0, 1, 1, lease, a),
                (1, 20, 20, lease, b),
                (0, 40, 40, lease, a),
                (0, 41, 41, "pods/d/p", None),
            ],
            // The holder has released its lease, and no other process has taken it.
            &[(0, 1, 1, lease, a), (0, 2, 2, lease, Some("")), (0, 3, 3, "pods/d/p", None)],
            &[(0, 1, 1, lease, a), (1, 20, 20, lease, b), (0, 21, 21, "events/d/e", None)],
            &[(0, 1, 1, lease, a), (1, 2, 2, "leases/d/other", b), (0, 3, 3, "pods/d/p", None)],
        ] {
            assert!(is_accepted(history), "{history:?}");
        }
    }

    #[test]
    fn paused_container_is_excused_only_by_its_own_exit() {
        let machines = ["manager-x2x9q/manager", "manager-bb7zt/manager"];
        let excused = machines.map(|name| {
            let mut history = History::new(&"pause@PUT a".parse().expect("a schedule"));
            let write = Kind::Request(Request { api: Some(Box::default()), ..Request::default() });
            history.add(Duration::ZERO, Sender::default(), "PUT", "a", write);
            let run = RunResult {
                history: history.entries,
                machines: machines.map(String::from).into(),
                exits: vec![ProgramExit::ended(NOTICE, name, None)],
                ..RunResult::default()
            };
            is_harmless(&run.history[0], &run, &[])
        });
        assert_eq!(excused, [true, false]);
    }

    #[test]
    fn write_of_a_former_holder_is_rejected() {
        let (lease, a, b) = ("leases/d/l", Some("a"), Some("b"));
        let taken_over = [(0, 1, 1, lease, a), (1, 20, 20, lease, b)];
        let late = [(0, 21, 21, "pods/d/p", None)];
        assert!(!is_accepted(&[&taken_over[..], &late].concat()));
        let released = [(0, 1, 1, lease, a), (0, 2, 2, lease, Some("")), (1, 3, 3, lease, b)];
        assert!(!is_accepted(&[&released[..], &late].concat()));
    }
}
