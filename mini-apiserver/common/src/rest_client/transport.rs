//! A client's connections to the apiserver.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_http::{Connection, HealthCheck, Pool, SharedConnection};

/// `readIdleTimeoutSeconds` and `pingTimeoutSeconds` in apimachinery's `pkg/util/net/http.go`.
const HEALTH_CHECK: HealthCheck =
    HealthCheck { read_idle: Duration::from_secs(30), ping_timeout: Duration::from_secs(15) };
/// The stream limit that our apiservers announce.
const STREAMS_MAX: usize = 250;

#[derive(Clone)]
pub(super) enum Transport {
    Http1(Pool),
    Http2(SharedConnection),
    HealthChecked(Arc<Http2Pool>),
}

/// HTTP/2 connections with client-go's health check.
///
/// Like Go's transport, the pool opens another connection when all streams are in use. Otherwise a
/// client with many watches could never send another request.
pub(super) struct Http2Pool {
    env: Env,
    server: SocketAddr,
    /// Each open request holds one further reference to its connection.
    connections: Lock<Vec<Arc<SharedConnection>>>,
}

impl Http2Pool {
    pub fn new(env: &Env, server: SocketAddr) -> Self {
        Http2Pool { env: env.clone(), server, connections: Lock::default() }
    }

    /// Returns a connection with a free stream, which is reserved until the result is dropped.
    pub fn reserve(&self) -> Arc<SharedConnection> {
        let mut connections = self.connections.lock();
        if let Some(free) = connections.iter().find(|it| Arc::strong_count(it) <= STREAMS_MAX) {
            return free.clone();
        }
        let new = SharedConnection::with_health_check(&self.env, self.server, Some(HEALTH_CHECK));
        let new = Arc::new(new);
        connections.push(new.clone());
        new
    }
}

/// The part of a pool that a request occupies until its response ends.
pub(super) enum Reservation {
    Connection(Connection),
    Stream(Arc<SharedConnection>),
}

impl Reservation {
    /// Returns it to the pool after a complete response.
    pub fn release(self) {
        match self {
            Reservation::Connection(connection) => connection.release(),
            Reservation::Stream(stream) => drop(stream),
        }
    }
}
