//! Tracks the creations and deletions that a controller's informer has not shown yet.
//!
//! The informer lags behind: a controller that has just created three pods does not see them and
//! would create three more. It therefore leaves an owner's pods unchanged until the informer has
//! shown all its operations (`ControllerExpectations`) or 5 minutes have passed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

/// `ExpectationsTimeout` of `pkg/controller/controller_utils.go`.
const TIMEOUT: Duration = Duration::from_mins(5);

/// Pending creations and deletions of pods, by owner.
#[derive(Debug, Default)]
pub struct Expectations {
    owners: Mutex<BTreeMap<String, PendingOperations>>,
}

#[derive(Debug)]
struct PendingOperations {
    since: Instant,
    /// Keys of pods.
    created: BTreeSet<String>,
    deleted: BTreeSet<String>,
}

impl Expectations {
    /// Records the pods that the controller is about to create and delete for `owner`.
    pub fn expect(&self, owner: &str, created: &[String], deleted: &[String]) {
        if created.is_empty() && deleted.is_empty() {
            return;
        }
        let pending = PendingOperations {
            since: Instant::now(),
            created: created.iter().cloned().collect(),
            deleted: deleted.iter().cloned().collect(),
        };
        self.lock().insert(owner.to_string(), pending);
    }

    /// Records that a creation was observed or has failed.
    pub fn created(&self, owner: &str, pod: &str) {
        if let Some(pending) = self.lock().get_mut(owner) {
            pending.created.remove(pod);
        }
    }

    /// Records that a deletion was observed or has failed.
    pub fn deleted(&self, owner: &str, pod: &str) {
        if let Some(pending) = self.lock().get_mut(owner) {
            pending.deleted.remove(pod);
        }
    }

    /// Whether no operation is pending.
    pub fn is_satisfied(&self, owner: &str) -> bool {
        let mut owners = self.lock();
        let satisfied = owners.get(owner).is_none_or(|pending| {
            pending.created.is_empty() && pending.deleted.is_empty()
                || pending.since.elapsed() >= TIMEOUT
        });
        if satisfied {
            owners.remove(owner);
        }
        satisfied
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, PendingOperations>> {
        self.owners.lock().expect("no panic with the lock")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn owner_is_blocked_until_all_operations_are_observed_or_time_out() {
        let expectations = Expectations::default();
        assert!(expectations.is_satisfied("o"));
        expectations.expect("o", &["a".into()], &["b".into()]);
        expectations.created("o", "a");
        assert!(!expectations.is_satisfied("o"));
        expectations.deleted("o", "b");
        assert!(expectations.is_satisfied("o"));
        expectations.expect("o", &["c".into()], &[]);
        assert!(!expectations.is_satisfied("o"));
        tokio::time::advance(TIMEOUT).await;
        assert!(expectations.is_satisfied("o"));
    }
}
