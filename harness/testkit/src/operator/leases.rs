//! Checks that a process writes nothing after another one has taken over its lease.

use std::collections::BTreeMap;
use std::time::Duration;

use super::names::machine;
use crate::search::{Entry, Kind, Violation};

/// Objects that report what happened. A former leader may create them.
const REPORTS: &str = "events/";

/// Returns the first write that a former holder of a lease sent after the next holder had taken over.
/// A write that was sent earlier and arrives later is allowed, because no program can prevent it.
pub(crate) fn find_former_holder(history: &[Entry]) -> Option<Violation> {
    // The process that holds each lease.
    let mut holders = BTreeMap::new();
    // For each former holder, the lease and the end of its term.
    let mut former: BTreeMap<_, (&str, Duration)> = BTreeMap::new();
    for entry in history.iter().filter(|entry| entry.is_accepted_write()) {
        let Kind::Request(request) = &entry.kind else { continue };
        let process = entry.sender.process();
        let object = entry.moment.object.as_str();
        match &request.holder {
            // The holder releases the lease.
            Some(holder) if holder.is_empty() => {}
            Some(_) => {
                former.remove(&process);
                if let Some(previous) = holders.insert(object, process).filter(|it| *it != process)
                {
                    former.insert(previous, (object, entry.at));
                }
            }
            None => {
                let Some((lease, end)) = former.get(&process) else { continue };
                if entry.sender.sent > *end && !object.starts_with(REPORTS) {
                    let details = vec![
                        format!("{:.3} s: another replica takes over {lease}", end.as_secs_f64()),
                        format!(
                            "{:.3} s: {} sends {}",
                            entry.sender.sent.as_secs_f64(),
                            machine(entry.sender.replica),
                            entry.moment,
                        ),
                    ];
                    return Some(Violation::new("a former holder of a lease writes", details));
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::{History, Request, Sender};

    /// Checks writes: the replica, the second at which it sends, the second at which the write arrives, the
    /// object, and the holder that it writes into a lease.
    fn is_accepted(writes: &[(usize, u64, u64, &str, Option<&str>)]) -> bool {
        let mut history = History::default();
        for (replica, sent, at, object, holder) in writes {
            let [sent, at] = [sent, at].map(|seconds| Duration::from_secs(*seconds));
            let kind = Kind::Request(Request {
                is_write: true,
                status: Some(200),
                holder: holder.map(str::to_owned),
                ..Request::default()
            });
            let sender = Sender { replica: *replica, incarnation: 0, sent };
            history.add(at, sender, "PATCH", object, kind);
        }
        find_former_holder(&history.entries).is_none()
    }

    #[test]
    fn writes_of_one_holder_at_a_time_are_accepted() {
        let (lease, a, b) = ("leases/d/l", Some("a"), Some("b"));
        for history in [
            &[(0, 1, 1, lease, a), (0, 2, 2, "pods/d/p", None)][..],
            // A write that waited in the network.
            &[(0, 1, 1, lease, a), (1, 20, 20, lease, b), (0, 19, 30, "pods/d/p", None)],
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
    fn write_of_a_former_holder_is_rejected() {
        let (lease, a, b) = ("leases/d/l", Some("a"), Some("b"));
        let taken_over = [(0, 1, 1, lease, a), (1, 20, 20, lease, b)];
        let late = [(0, 21, 21, "pods/d/p", None)];
        assert!(!is_accepted(&[&taken_over[..], &late].concat()));
        let released = [(0, 1, 1, lease, a), (0, 2, 2, lease, Some("")), (1, 3, 3, lease, b)];
        assert!(!is_accepted(&[&released[..], &late].concat()));
    }
}
