//! Locks: two clients never hold the same lock at the same time.
//!
//! The lock is the one of etcd's concurrency recipe (clientv3/concurrency `Mutex`): each client
//! creates a key under a prefix, bound to a lease, and the oldest key holds the lock. Jepsen's
//! analysis of etcd 3.4.3 (jepsen.io/analyses, 2020) shows that such a lock is unsafe if a holder
//! continues after its lease has expired. So a holder here assumes that its lease ends one time to
//! live after its last keep-alive *request* was sent. Before that, etcd cannot give the lock to
//! another client. Writes under the lock are conditional on the holder's key, so the revisions of
//! two holders do not interleave either.

use std::time::Duration;

use crate::Violation;

/// The name in [`Violation::checker`].
pub const NAME: &str = "lock";

/// A period in which a client holds a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hold {
    /// The name of the lock.
    pub lock: String,
    /// The client.
    pub holder: String,
    /// When the client learned that it holds the lock.
    pub from: Duration,
    /// When the client released the lock or had to assume that it is lost.
    pub until: Duration,
    /// The revisions of the writes under the lock.
    pub revisions: Vec<i64>,
}

/// Checks each pair of holds of the same lock.
pub fn check(holds: &[Hold]) -> Vec<Violation> {
    let mut found = Vec::new();
    for (n, a) in holds.iter().enumerate() {
        for b in holds[n + 1..].iter().filter(|b| b.lock == a.lock) {
            let (first, second) = if a.from <= b.from { (a, b) } else { (b, a) };
            if second.from < first.until {
                found.push(format!(
                    "{} acquired {} at {:.3} s, but {} held it until {:.3} s",
                    second.holder,
                    first.lock,
                    second.from.as_secs_f64(),
                    first.holder,
                    first.until.as_secs_f64(),
                ));
            }
            if let Some(revision) = interleaved(a, b).or_else(|| interleaved(b, a)) {
                found.push(format!(
                    "writes by {} and {} under {} interleave at revision {revision}",
                    a.holder, b.holder, a.lock
                ));
            }
        }
    }
    let violation = |text| Violation { checker: NAME.to_owned(), text, data_loss: false };
    found.into_iter().map(violation).collect()
}

/// Returns a revision of `b` between two revisions of `a`.
fn interleaved(a: &Hold, b: &Hold) -> Option<i64> {
    let (first, last) = (a.revisions.iter().min()?, a.revisions.iter().max()?);
    b.revisions.iter().copied().find(|revision| first < revision && revision < last)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(holder: &str, from: u64, until: u64, revisions: &[i64]) -> Hold {
        Hold {
            lock: "l".into(),
            holder: holder.into(),
            from: Duration::from_secs(from),
            until: Duration::from_secs(until),
            revisions: revisions.to_vec(),
        }
    }

    fn texts(holds: &[Hold]) -> Vec<String> {
        check(holds).into_iter().map(|violation| violation.text).collect()
    }

    #[test]
    fn consecutive_holds_are_accepted() {
        let holds = [hold("b", 4, 6, &[7, 9]), hold("a", 1, 4, &[3, 5]), hold("a", 6, 8, &[])];
        assert_eq!(texts(&holds), [""; 0]);
        assert_eq!(texts(&[]), [""; 0]);
    }

    #[test]
    fn overlapping_holds_of_different_locks_are_accepted() {
        let other = Hold { lock: "m".into(), ..hold("b", 2, 3, &[4]) };
        assert_eq!(texts(&[hold("a", 1, 4, &[3, 5]), other]), [""; 0]);
    }

    #[test]
    fn overlapping_holds_are_reported() {
        let found = texts(&[hold("b", 3, 6, &[]), hold("a", 1, 4, &[])]);
        assert_eq!(found, ["b acquired l at 3.000 s, but a held it until 4.000 s"]);
    }

    #[test]
    fn interleaved_writes_are_reported() {
        let found = texts(&[hold("a", 1, 4, &[3, 8]), hold("b", 4, 6, &[5, 9])]);
        assert_eq!(found, ["writes by a and b under l interleave at revision 5"]);
        let found = texts(&[hold("a", 1, 4, &[5]), hold("b", 4, 6, &[3, 9])]);
        assert_eq!(found.len(), 1);
    }
}
