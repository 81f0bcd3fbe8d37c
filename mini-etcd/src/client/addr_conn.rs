//! The connection to one endpoint, which is dialled again whenever it is down (grpc-go 1.0.4
//! `clientconn.go`, `addrConn`).
//!
//! Its states are `Connecting → Ready → Connecting …`, with `TransientFailure` between two dials.
//! After a GOAWAY, grpc-go creates a second `addrConn` for the same address and lets the first one
//! drain. Here one `AddrConn` connects again at once, with the same effect.
//!
//! An error of the TLS handshake that the release does not take for temporary ends the `addrConn`
//! (`tearDown`), and nothing creates another one for its address.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use harness_env::{Preemption, Rng};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::balancer::Balancer;
use super::dialler::{Dialler, Stage};
use super::transport::Transport;

/// The minimum timeout of a dial (grpc-go 1.0.4 `clientconn.go`).
pub(super) const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// grpc-go 1.0.4 `backoff.go`, `DefaultBackoffConfig`.
const BACKOFF_BASE: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_mins(2);
const BACKOFF_FACTOR: f64 = 1.6;
const BACKOFF_JITTER: f64 = 0.2;

pub(super) struct AddrConn {
    pub endpoint: SocketAddr,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Clone)]
enum State {
    Connecting,
    Ready(Arc<Transport>),
    TransientFailure,
}

/// The endpoint is not connected (`errConnUnavailable`).
#[derive(Debug)]
pub(super) struct Unavailable;

impl AddrConn {
    pub fn new(endpoint: SocketAddr) -> Self {
        AddrConn { endpoint, state: Mutex::new(State::Connecting), changed: Notify::new() }
    }

    /// Returns the connection, and waits while it is being dialled (`addrConn.wait`).
    pub async fn ready(&self) -> Result<Arc<Transport>, Unavailable> {
        loop {
            let changed = self.changed.notified();
            match self.lock().clone() {
                State::Ready(transport) => return Ok(transport),
                State::TransientFailure => return Err(Unavailable),
                State::Connecting => {}
            }
            changed.await;
        }
    }

    /// Returns the connection, if there is one.
    pub fn transport(&self) -> Option<Arc<Transport>> {
        match &*self.lock() {
            State::Ready(transport) => Some(transport.clone()),
            State::Connecting | State::TransientFailure => None,
        }
    }

    /// Keeps the endpoint connected while the future is polled. Returns if the client abandons it.
    pub async fn run(&self, dialler: &Dialler, balancer: &Balancer) {
        let mut jitter = dialler.rng(&format!("backoff {}", self.endpoint));
        let mut points = dialler.points(&format!("monitor {}", self.endpoint));
        let mut failures = 0;
        for dial in 0u64.. {
            self.set(State::Connecting);
            let (start, pause) = (Instant::now(), backoff(failures, &mut jitter));
            let stage = Stage::default();
            match self.dial(dialler, dial, pause.max(MIN_CONNECT_TIMEOUT), &stage).await {
                Ok(transport) => {
                    failures = 0;
                    self.serve(dialler, balancer, transport, &mut points).await;
                }
                Err(why)
                    if stage.is_handshake()
                        && !dialler.generation.retries_handshake(why.kind()) =>
                {
                    self.set(State::TransientFailure);
                    let summary = format!(
                        "the etcd client for {} abandons {} after a failed TLS handshake",
                        dialler.name, self.endpoint
                    );
                    tracing::warn!(
                        kind = "etcd-client.endpoint.abandoned",
                        client = %dialler.name,
                        endpoint = %self.endpoint,
                        meta.summary = summary,
                        meta.detail = %why,
                        "{summary}: {why}"
                    );
                    return;
                }
                Err(why) => {
                    failures += 1;
                    self.set(State::TransientFailure);
                    tracing::debug!(
                        kind = "etcd-client.dial.failed",
                        client = %dialler.name,
                        endpoint = %self.endpoint,
                        "the etcd client for {} cannot reach {}: {why}",
                        dialler.name,
                        self.endpoint
                    );
                    tokio::time::sleep_until(start + pause).await;
                }
            }
        }
    }

    async fn dial(
        &self,
        dialler: &Dialler,
        dial: u64,
        timeout: Duration,
        stage: &Stage,
    ) -> io::Result<Arc<Transport>> {
        let points = dialler.points(&format!("settings {} {dial}", self.endpoint));
        let late =
            |_| io::Error::new(io::ErrorKind::TimedOut, format!("not connected after {timeout:?}"));
        let dialling = dialler.dial(self.endpoint, points, stage);
        tokio::time::timeout(timeout, dialling).await.map_err(late)?
    }

    /// Uses the connection until it ends (`transportMonitor`).
    async fn serve(
        &self,
        dialler: &Dialler,
        balancer: &Balancer,
        transport: Arc<Transport>,
        points: &mut Preemption,
    ) {
        self.set(State::Ready(transport.clone()));
        balancer.up(self.endpoint);
        let goaway = tokio::select! {
            biased;
            () = transport.signals.goaway.wait() => true,
            () = transport.signals.broken.wait() => false,
        };
        // The monitor is a goroutine of its own: until it runs, calls still use this connection.
        points.point("disconnection").await;
        if goaway {
            self.set(State::Connecting);
            balancer.down(self.endpoint);
            transport.drain();
        } else {
            self.set(State::TransientFailure);
            balancer.down(self.endpoint);
            transport.close();
        }
        tracing::debug!(
            kind = "etcd-client.disconnected",
            client = %dialler.name,
            endpoint = %self.endpoint,
            goaway,
            "the etcd client for {} lost its connection to {}",
            dialler.name,
            self.endpoint
        );
    }

    fn set(&self, state: State) {
        *self.lock() = state;
        self.changed.notify_waiters();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of the lock panics")
    }
}

/// Returns the time between the starts of two dials (grpc-go 1.0.4 `backoff.go`). The first one has
/// no jitter.
fn backoff(failures: u32, jitter: &mut Rng) -> Duration {
    if failures == 0 {
        return BACKOFF_BASE;
    }
    // Not `powi`, whose precision differs between platforms.
    let growth: f64 = std::iter::repeat_n(BACKOFF_FACTOR, failures.min(100) as usize).product();
    let grown = BACKOFF_BASE.as_secs_f64() * growth;
    let bounded = grown.min(BACKOFF_MAX.as_secs_f64());
    Duration::from_secs_f64(bounded * (1.0 + BACKOFF_JITTER * (jitter.unit() * 2.0 - 1.0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dial_backoff_grows_from_one_second_to_two_minutes() {
        let mut jitter = Rng::from_key(1);
        assert_eq!(backoff(0, &mut jitter), Duration::from_secs(1));
        for failures in 1..200 {
            let expected = 1.6f64.powi(failures).min(120.0);
            let pause = backoff(failures as u32, &mut jitter).as_secs_f64();
            assert!((expected * 0.8..=expected * 1.2).contains(&pause), "{failures}: {pause}");
        }
    }
}
