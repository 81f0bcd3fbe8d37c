//! The shared state of a client: its endpoints and its pin. Selects the connection for each call
//! (grpc-go 1.0.4 `clientconn.go`, `call.go`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use harness_env::Preemption;
use prost::Message;
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use super::addr_conn::{AddrConn, Unavailable};
use super::balancer::Balancer;
use super::channel::{Failure, failure};
use super::dialler::Dialler;
use super::error::Error;
use super::quota::StreamKind;
use super::race::{Calls, Place, Points};
use super::transport::{Opened, Transport};

/// The pause between two attempts. Inferred: Go retries without a pause, limited by the speed of
/// the machine. In a simulation, a loop without a pause would stop the clock.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// Whether a call without a connection fails (`grpc.FailFast`) or waits for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitForReady {
    FailFast,
    Wait,
}

pub(super) struct Conn {
    dialler: Dialler,
    balancer: Balancer,
    addr_conns: BTreeMap<SocketAddr, Arc<AddrConn>>,
    calls: AtomicU64,
    lease_streams: AtomicU64,
    pub directed: Calls,
    /// The number of endpoints that are not dialled again.
    abandoned: AtomicUsize,
}

impl Conn {
    pub fn new(dialler: Dialler, endpoints: &[SocketAddr]) -> Self {
        let addr_conns = endpoints.iter().map(|e| (*e, Arc::new(AddrConn::new(*e))));
        Conn {
            balancer: Balancer::new(dialler.name.clone(), dialler.rng("pin")),
            dialler,
            addr_conns: addr_conns.collect(),
            calls: AtomicU64::new(0),
            lease_streams: AtomicU64::new(0),
            directed: Calls::default(),
            abandoned: AtomicUsize::new(0),
        }
    }

    pub fn name(&self) -> &str {
        &self.dialler.name
    }

    pub fn dialler(&self) -> &Dialler {
        &self.dialler
    }

    pub fn balancer(&self) -> &Balancer {
        &self.balancer
    }

    pub fn addr_conns(&self) -> impl Iterator<Item = &Arc<AddrConn>> {
        self.addr_conns.values()
    }

    /// Records that an endpoint is not dialled again.
    pub fn count_abandoned(&self) {
        if self.abandoned.fetch_add(1, Ordering::Relaxed) + 1 == self.addr_conns.len() {
            tracing::warn!(
                kind = "etcd-client.endpoints.exhausted",
                client = %self.name(),
                "the etcd client for {} has abandoned its last endpoint",
                self.name()
            );
        }
    }

    /// Returns the scheduling points of the next call. Calls overlap, so each has its own.
    pub fn next_points(&self) -> Preemption {
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        self.dialler.points(&format!("call {call}"))
    }

    /// Makes a unary call. A waiting call is repeated until there is a response; a fail-fast call
    /// is not.
    pub async fn unary<Q, A>(
        &self,
        wait: WaitForReady,
        path: &'static str,
        request: &Q,
    ) -> Result<A, Status>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
    {
        loop {
            let transport = self.transport(wait).await?;
            let mut points = self.directed.begin(self.next_points()).await;
            match (unary(&transport, path, request.clone(), &mut points).await, wait) {
                (Ok(answer), _) => return Ok(answer),
                (Err(failure @ Failure::Status(_)), _) | (Err(failure), WaitForReady::FailFast) => {
                    return Err(Error::status_of(failure));
                }
                (Err(_), WaitForReady::Wait) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Opens a stream. Waits for a connection and repeats failed attempts.
    pub async fn open(&self, kind: StreamKind) -> Result<Opened, Status> {
        loop {
            let transport = self.transport(WaitForReady::Wait).await?;
            let points = match kind {
                // With its own numbers, this stream does not change the scheduling of the calls.
                StreamKind::Lease => {
                    let stream = self.lease_streams.fetch_add(1, Ordering::Relaxed);
                    self.dialler.points(&format!("lease stream {stream}"))
                }
                _ => self.next_points(),
            };
            match transport.open(kind, &mut points.into()).await {
                Ok(opened) => return Ok(opened),
                Err(Failure::Status(status)) => return Err(status),
                Err(Failure::Lost | Failure::Draining) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Returns the pinned connection (`getTransport`).
    async fn transport(&self, wait: WaitForReady) -> Result<Arc<Transport>, Status> {
        loop {
            let pin = match wait {
                WaitForReady::Wait => self.balancer.get_blocking().await,
                WaitForReady::FailFast => self
                    .balancer
                    .get()
                    .ok_or_else(|| Status::unavailable("there is no address available"))?,
            };
            if self.dialler.generation.is_round_robin() {
                self.balancer.rotate();
            }
            // The pin may have moved since the lookup; as in Go, the call still uses the old one.
            match (self.addr_conns[&pin].ready().await, wait) {
                (Ok(transport), _) => return Ok(transport),
                (Err(Unavailable), WaitForReady::FailFast) => {
                    return Err(Status::unavailable("grpc: the connection is unavailable"));
                }
                (Err(Unavailable), WaitForReady::Wait) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Waits before the next attempt of a caller's loop.
    pub async fn retry_pause(&self) {
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Makes one unary call on one connection.
pub(super) async fn unary<Q, A>(
    transport: &Arc<Transport>,
    path: &'static str,
    request: Q,
    points: &mut Points,
) -> Result<A, Failure>
where
    Q: Message + 'static,
    A: Message + Default + 'static,
{
    let stream = transport.open(StreamKind::Unary, points).await?;
    let mut grpc = transport.grpc();
    let path = http::uri::PathAndQuery::from_static(path);
    let answer = tokio::select! {
        biased;
        answer = grpc.unary(Request::new(request), path, ProstCodec::<Q, A>::default()) => answer,
        () = transport.signals.closed.wait() => return Err(Failure::Lost),
    };
    // Between the response and CloseStream.
    points.pass("response", 1).await;
    points.reach(Place::Answered).await;
    drop(stream);
    answer.map(tonic::Response::into_inner).map_err(failure)
}
