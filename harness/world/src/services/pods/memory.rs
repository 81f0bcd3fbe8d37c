//! The memory of containers, and the kernel's choice of a victim when it runs out.

use std::sync::{Arc, Weak};

use harness_env::Lock;
use harness_scenario::platform::{Profile, describe_size};
use tokio::sync::watch;

/// The memory of a worker. Clones share it.
#[derive(Clone, Default)]
pub struct NodeMemory {
    capacity: Option<u64>,
    accounts: Arc<Lock<Vec<Weak<Account>>>>,
}

/// The memory of one container.
pub struct Account {
    node: NodeMemory,
    request: u64,
    limit: Option<u64>,
    used: Lock<u64>,
    /// The reason for which it is killed.
    verdict: watch::Sender<Option<String>>,
}

impl NodeMemory {
    pub fn new(capacity: Option<u64>) -> Self {
        NodeMemory { capacity, accounts: Arc::default() }
    }

    /// Opens the account of a container that starts.
    pub fn open(&self, profile: &Profile) -> Arc<Account> {
        let account = Arc::new(Account {
            node: self.clone(),
            request: profile.requests()[1],
            limit: profile.memory_limit,
            used: Lock::default(),
            verdict: watch::Sender::default(),
        });
        self.accounts.lock().retain(|account| account.strong_count() > 0);
        self.accounts.lock().push(Arc::downgrade(&account));
        account.allocate(profile.memory);
        account
    }

    /// Kills the containers that exceed their requests most, until the others fit. The kubelet sets
    /// `oom_score_adj` to that end.
    fn reclaim(&self) {
        let Some(capacity) = self.capacity else { return };
        let mut alive: Vec<_> = self.accounts.lock().iter().filter_map(Weak::upgrade).collect();
        alive.retain(|account| account.verdict.borrow().is_none());
        alive.sort_by_key(|account| account.used().saturating_sub(account.request));
        while alive.iter().map(|account| account.used()).sum::<u64>() > capacity
            && let Some(victim) = alive.pop()
        {
            victim.kill(format!("its node has only {}", describe_size(capacity)));
        }
    }
}

impl Account {
    pub fn used(&self) -> u64 {
        *self.used.lock()
    }

    fn kill(&self, why: String) {
        self.verdict.send_replace(Some(why));
    }

    pub fn allocate(&self, bytes: u64) {
        if bytes == 0 {
            return;
        }
        let used = self.used().saturating_add(bytes);
        *self.used.lock() = used;
        match self.limit {
            Some(limit) if used > limit => {
                self.kill(format!("its limit is {}", describe_size(limit)))
            }
            _ => self.node.reclaim(),
        }
    }

    pub fn free(&self, bytes: u64) {
        if let Some(mut used) = self.used.lock_unless_poisoned() {
            *used = used.saturating_sub(bytes);
        }
    }

    /// Waits until the container is killed, and returns why.
    pub async fn killed(&self) -> String {
        let mut verdict = self.verdict.subscribe();
        let why = verdict.wait_for(Option::is_some).await.expect("the account has the sender");
        why.clone().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn full_node_kills_the_container_that_exceeds_its_request_and_not_the_one_that_allocates() {
        let (node, mut reserved) = (NodeMemory::new(Some(100)), Profile::default());
        reserved.memory_request = Some(80);
        let (large, greedy) = (node.open(&reserved), node.open(&Profile::default()));
        greedy.allocate(30);
        large.allocate(70);
        assert_eq!(greedy.killed().now_or_never(), None);
        large.allocate(1);
        assert_eq!(greedy.killed().now_or_never().as_deref(), Some("its node has only 100 B"));
        assert_eq!(large.killed().now_or_never(), None);
    }
}
