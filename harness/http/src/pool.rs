//! A pool of client connections.
//!
//! An HTTP/1.1 connection carries one request at a time, so the pool holds idle connections only: a
//! request takes one out and releases it when the response was read to its end. As in Go, a request
//! takes the connection that was released last.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use harness_env::host::BoxFuture;
use harness_env::{Env, Lock, Tasks};
use http_body_util::Full;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::time::Instant;

/// A pool of client connections. Clones share them; dropping the last clone closes them.
#[derive(Clone)]
pub struct Pool(Arc<Shared>);

struct Shared {
    tasks: Tasks,
    env: Env,
    idle_max: usize,
    idle_time: Duration,
    idle: Lock<BTreeMap<SocketAddr, Vec<Connection>>>,
}

/// A connection of a pool. Dropping it closes it.
pub struct Connection {
    /// Sends a request.
    pub sender: SendRequest<Full<Bytes>>,
    address: SocketAddr,
    released: Option<Instant>,
    pool: Weak<Shared>,
}

impl Pool {
    /// Returns an empty pool that keeps up to `idle_max` idle connections for each address and
    /// reuses them for `idle_time`.
    pub fn new(env: &Env, idle_max: usize, idle_time: Duration) -> Self {
        let (tasks, env) = (env.tasks(), env.clone());
        Pool(Arc::new(Shared { tasks, env, idle_max, idle_time, idle: Lock::default() }))
    }

    /// Takes an idle connection to `address` that is still open.
    pub async fn take_idle(&self, address: SocketAddr) -> Option<Connection> {
        while let Some(mut connection) = self.0.next_idle(address) {
            // This does not wait for the peer: the last response was read to its end.
            if connection.sender.ready().await.is_ok() {
                return Some(connection);
            }
        }
        None
    }

    /// Opens a connection to `address`.
    ///
    /// # Errors
    /// As [`Env::connect`].
    pub fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Connection>> {
        // With an `async fn`, each crate that calls it would compile hyper's client again.
        Box::pin(async move {
            let stream = TokioIo::new(self.0.env.connect(address).await?);
            let (sender, driver) = handshake(stream).await.map_err(io::Error::other)?;
            // `sender` reports the same error.
            self.0.tasks.spawn(driver.map(drop));
            Ok(Connection { sender, address, released: None, pool: Arc::downgrade(&self.0) })
        })
    }
}

impl Shared {
    /// Closes the expired connections to `address`, and takes the last of the others.
    fn next_idle(&self, address: SocketAddr) -> Option<Connection> {
        let mut idle = self.idle.lock();
        let idle = idle.get_mut(&address)?;
        let expired = idle.partition_point(|connection| {
            connection.released.is_some_and(|at| at.elapsed() >= self.idle_time)
        });
        idle.drain(..expired);
        idle.pop()
    }
}

impl Connection {
    /// Whether the connection has carried a request before: the server may have closed it since.
    pub fn is_reused(&self) -> bool {
        self.released.is_some()
    }

    /// Returns the connection to its pool. The last response must have been read to its end.
    pub fn release(mut self) {
        let Some(pool) = self.pool.upgrade() else { return };
        let mut idle = pool.idle.lock();
        let idle = idle.entry(self.address).or_default();
        if idle.len() < pool.idle_max && !self.sender.is_closed() {
            self.released = Some(Instant::now());
            idle.push(self);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use harness_env::Listener;
    use harness_env::real::Machine;

    use super::*;

    const IDLE_TIME: Duration = Duration::from_secs(90);

    /// A pool and a listener that accepts no connection by itself.
    async fn pool(idle_max: usize) -> (Pool, Box<dyn Listener>) {
        let machine = Machine::new("test", std::env::temp_dir());
        let env = machine.with_ip(Ipv4Addr::LOCALHOST.into()).env();
        let listener = env.listen_port(0).await.expect("a free port");
        (Pool::new(&env, idle_max, IDLE_TIME), listener)
    }

    async fn connect(pool: &Pool, listener: &dyn Listener, count: usize) -> Vec<Connection> {
        let mut connections = Vec::new();
        for _ in 0..count {
            connections.push(pool.connect(listener.local_addr()).await.expect("it listens"));
        }
        connections
    }

    /// Takes all idle connections and returns the seconds since their release.
    async fn reused(pool: &Pool, listener: &dyn Listener) -> Vec<u64> {
        let mut ages = Vec::new();
        while let Some(connection) = pool.take_idle(listener.local_addr()).await {
            ages.push(connection.released.expect("it was released").elapsed().as_secs());
        }
        ages
    }

    /// Opens connections and releases them in order, with a pause after each.
    async fn release(pool: &Pool, listener: &dyn Listener, count: usize, pause: Duration) {
        for connection in connect(pool, listener, count).await {
            connection.release();
            tokio::time::advance(pause).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pool_keeps_connections_up_to_its_maximum_and_reuses_the_last() {
        for (idle_max, expected) in [(0, vec![]), (2, vec![2, 3]), (3, vec![1, 2, 3])] {
            let (pool, listener) = pool(idle_max).await;
            release(&pool, &*listener, 3, Duration::from_secs(1)).await;
            assert_eq!(reused(&pool, &*listener).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pool_closes_expired_connections_when_it_reuses_another() {
        let (pool, listener) = pool(3).await;
        release(&pool, &*listener, 3, IDLE_TIME / 2).await;
        assert!(pool.take_idle(listener.local_addr()).await.is_some());
        assert!(pool.0.idle.lock()[&listener.local_addr()].is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn pool_skips_connections_that_the_server_closed() {
        let (pool, listener) = pool(2).await;
        release(&pool, &*listener, 2, Duration::from_secs(1)).await;
        drop(listener.accept().await.expect("the first connection"));
        while !pool.0.idle.lock()[&listener.local_addr()][0].sender.is_closed() {
            tokio::task::yield_now().await;
        }
        assert_eq!(reused(&pool, &*listener).await, [1]);
    }
}
