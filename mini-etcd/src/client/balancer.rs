//! Selects the endpoint for calls: clientv3's `simpleBalancer` (etcd 3.1.5 `clientv3/balancer.go`).
//!
//! All endpoints are kept connected, and the first one that is up is *pinned*: all calls use it. If
//! the pinned connection goes down, the pin moves to another endpoint that is up. If none is up,
//! the pin stays, and waiting calls check it again only when an endpoint is up. So a fail-fast call
//! and a waiting call can see different states at the same time.
//!
//! clientv3 3.4 uses the endpoints in turn. Here its pin moves on with each call.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard};

use harness_env::Rng;
use tokio::sync::Notify;

pub(super) struct Balancer {
    client: Arc<str>,
    inner: Mutex<Inner>,
    changed: Notify,
}

struct Inner {
    up: BTreeSet<SocketAddr>,
    pin: Option<SocketAddr>,
    rng: Rng,
}

impl Balancer {
    /// Creates a balancer. `rng` selects the next pin, as the iteration order of a Go map does.
    pub fn new(client: Arc<str>, rng: Rng) -> Self {
        let inner = Inner { up: BTreeSet::new(), pin: None, rng };
        Balancer { client, inner: Mutex::new(inner), changed: Notify::new() }
    }

    /// Records that the connection to `endpoint` is up.
    pub fn up(&self, endpoint: SocketAddr) {
        let mut inner = self.lock();
        if inner.up.is_empty() {
            inner.pin = Some(endpoint);
            self.log_pin(endpoint, "the first connected endpoint");
        }
        inner.up.insert(endpoint);
        drop(inner);
        self.changed.notify_waiters();
    }

    /// Records that the connection to `endpoint` is down.
    pub fn down(&self, endpoint: SocketAddr) {
        let mut inner = self.lock();
        inner.up.remove(&endpoint);
        if inner.pin == Some(endpoint) {
            let others: Vec<_> = inner.up.iter().copied().collect();
            if let Some(other) = inner.rng.pick(&others).copied() {
                inner.pin = Some(other);
                self.log_pin(other, "the pinned endpoint disconnected");
            }
        }
    }

    /// Returns the pinned endpoint for a fail-fast call.
    pub fn get(&self) -> Option<SocketAddr> {
        let inner = self.lock();
        inner.pin.filter(|_| !inner.up.is_empty())
    }

    /// Moves the pin to the next endpoint that is up.
    pub fn rotate(&self) {
        let mut inner = self.lock();
        let Some(pin) = inner.pin else { return };
        let next = inner.up.range((Excluded(pin), Unbounded)).chain(&inner.up).next();
        inner.pin = next.copied().or(inner.pin);
    }

    /// Returns the pinned endpoint for a waiting call.
    pub async fn get_blocking(&self) -> SocketAddr {
        loop {
            self.connected().await;
            // Check again: the endpoint that ended the wait may be down by now.
            if let Some(pin) = self.get() {
                return pin;
            }
        }
    }

    /// Waits until an endpoint is up (`ConnectNotify`).
    pub async fn connected(&self) {
        loop {
            let changed = self.changed.notified();
            if !self.lock().up.is_empty() {
                return;
            }
            changed.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of the lock panics")
    }

    fn log_pin(&self, endpoint: SocketAddr, why: &'static str) {
        let client = &self.client;
        tracing::debug!(
            kind = "etcd-client.pinned",
            client = %client,
            endpoint = %endpoint,
            why,
            "the etcd client for {client} uses {endpoint}: {why}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(n: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, n], 2379))
    }

    fn balancer() -> Balancer {
        Balancer::new("pods".into(), Rng::from_key(1))
    }

    #[test]
    fn first_connected_endpoint_stays_pinned() {
        let balancer = balancer();
        assert_eq!(balancer.get(), None);
        balancer.up(endpoint(2));
        balancer.up(endpoint(1));
        assert_eq!(balancer.get(), Some(endpoint(2)));
        balancer.down(endpoint(1));
        assert_eq!(balancer.get(), Some(endpoint(2)));
    }

    #[test]
    fn pin_moves_to_a_connected_endpoint_when_its_endpoint_fails() {
        let balancer = balancer();
        (1..=3).for_each(|n| balancer.up(endpoint(n)));
        balancer.down(endpoint(1));
        let pin = balancer.get().unwrap();
        assert!([endpoint(2), endpoint(3)].contains(&pin));
        balancer.down(endpoint(2));
        balancer.down(endpoint(3));
        assert_eq!(balancer.get(), None, "fail-fast calls get no stale pin");
        balancer.up(endpoint(1));
        assert_eq!(balancer.get(), Some(endpoint(1)));
    }

    #[test]
    fn rotation_visits_each_connected_endpoint_in_turn() {
        let balancer = balancer();
        [2, 1, 4].into_iter().for_each(|n| balancer.up(endpoint(n)));
        for n in [4, 1, 2, 4] {
            balancer.rotate();
            assert_eq!(balancer.get(), Some(endpoint(n)));
        }
    }

    #[tokio::test]
    async fn waiting_call_gets_the_next_connected_endpoint() {
        let balancer = balancer();
        let (pin, ()) = tokio::join!(balancer.get_blocking(), async {
            tokio::task::yield_now().await;
            balancer.up(endpoint(3));
        });
        assert_eq!(pin, endpoint(3));
    }
}
