//! Limits the connections of clients and members, so that descriptors remain for the log, the
//! snapshots and this member's own connections.
//!
//! etcd keeps 150 descriptors from its clients and lets further connections wait (3.4 embed/etcd.go
//! `reservedInternalFDNum`). Here a new connection replaces the oldest one that has not begun to
//! speak, and is closed at once if there is none.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::Lock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The descriptors that clients cannot use, or half of all if that is less. Members can use half of
/// these.
const RESERVED: u64 = 150;
/// The maximum number of client connections with any number of descriptors.
const CLIENTS_MAX: u64 = 50_000;

/// The places for one kind of connection.
pub(crate) struct Slots {
    kind: &'static str,
    max: usize,
    free: Arc<Semaphore>,
    inner: Lock<Inner>,
}

#[derive(Default)]
struct Inner {
    taken: u64,
    /// The connections that have not begun to speak, the oldest first. Removing one closes it.
    silent: BTreeMap<u64, oneshot::Sender<()>>,
    /// Whether the last connection found no free slot.
    is_full: bool,
}

/// The place of one connection, until it is dropped.
pub(crate) struct Slot {
    slots: Arc<Slots>,
    id: u64,
    replaced: oneshot::Receiver<()>,
    _permit: OwnedSemaphorePermit,
}

impl Slots {
    /// Returns the slots for clients and those for members in a process with so many descriptors.
    pub fn divide(descriptors: Option<u64>) -> (Arc<Slots>, Arc<Slots>) {
        let (clients, peers) = descriptors.map_or((u64::MAX, u64::MAX), |all| {
            let reserved = RESERVED.min(all / 2);
            (CLIENTS_MAX.min(all - reserved), reserved / 2)
        });
        (Slots::new("client", clients), Slots::new("peer", peers))
    }

    fn new(kind: &'static str, max: u64) -> Arc<Slots> {
        let max = max.min(Semaphore::MAX_PERMITS as u64) as usize;
        Arc::new(Slots { kind, max, free: Arc::new(Semaphore::new(max)), inner: Lock::default() })
    }

    /// Returns a slot for a new connection, or `None` if that must be closed.
    pub async fn take(self: &Arc<Self>) -> Option<Slot> {
        let permit = self.free.clone().try_acquire_owned().ok();
        let was_full = std::mem::replace(&mut self.inner.lock().is_full, permit.is_none());
        let permit = match permit {
            Some(permit) => permit,
            None => {
                if !was_full {
                    let (kind, max) = (self.kind, self.max);
                    tracing::warn!(
                        kind = "etcd.connections.full",
                        "{max} {kind} connections are open, which is the limit: closing silent \
                         ones, or else new ones (see `ulimit -n`)"
                    );
                }
                self.inner.lock().silent.pop_first()?;
                self.free.clone().acquire_owned().await.ok()?
            }
        };
        let ((sender, replaced), mut inner) = (oneshot::channel(), self.inner.lock());
        inner.taken += 1;
        let id = inner.taken;
        inner.silent.insert(id, sender);
        Some(Slot { slots: self.clone(), id, replaced, _permit: permit })
    }
}

impl Slot {
    /// Waits for the first message of the connection. Returns `None` if a new connection has
    /// replaced this one before.
    pub async fn first_message<T>(&mut self, read: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = &mut self.replaced => None,
            message = read => self.slots.inner.lock().silent.remove(&self.id).map(|_| message),
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(mut inner) = self.slots.inner.lock_unless_poisoned() {
            inner.silent.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn connections_leave_a_share_of_any_number_of_descriptors() {
        for (all, expected) in [(64, (32, 16)), (300, (150, 75)), (1 << 20, (50_000, 75))] {
            let (clients, peers) = Slots::divide(Some(all));
            assert_eq!((clients.max, peers.max), expected);
        }
    }

    #[tokio::test]
    async fn new_connection_replaces_only_a_silent_one() {
        let slots = Slots::new("client", 2);
        let (mut active, mut silent) = (slots.take().await.unwrap(), slots.take().await.unwrap());
        assert_eq!(active.first_message(ready(1)).await, Some(1));
        let waiting = async move { silent.first_message(pending::<()>()).await };
        let (read, new) = tokio::join!(waiting, slots.take());
        assert_eq!(read, None);
        let mut new = new.unwrap();
        assert_eq!(new.first_message(ready(2)).await, Some(2));
        assert!(slots.take().await.is_none());
        drop(active);
        assert!(slots.take().await.is_some());
    }
}
