//! One endpoint of a service: its connections, its load and its failure record.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};

use harness_env::{Env, Lock};
use http::Response;
use tokio::time::Instant;

use crate::balance::accrual::{Accrual, Change};
use crate::balance::call::{Call, Connections};
use crate::balance::p2c::Node;

/// A request to an endpoint without a response.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The request was not sent: connecting failed, or the connection closed before the first byte.
    /// It is safe to send it again.
    #[error("{address}: {reason}")]
    Unsent {
        /// The endpoint.
        address: SocketAddr,
        /// The network error.
        reason: String,
    },
    /// The request was sent, so the service may have processed it.
    #[error("{address}: {reason}")]
    Lost {
        /// The endpoint.
        address: SocketAddr,
        /// The error of the connection.
        reason: String,
    },
}

/// An endpoint of a service.
pub struct Endpoint {
    address: SocketAddr,
    connections: Connections,
    load: AtomicUsize,
    accrual: Lock<Accrual>,
}

impl Endpoint {
    /// Returns an endpoint without connections. `rng` draws how long it is marked dead.
    pub fn new(env: &Env, address: SocketAddr, rng: harness_env::Rng) -> Self {
        Endpoint {
            address,
            connections: Connections::new(env, address),
            load: AtomicUsize::new(0),
            accrual: Lock::new(Accrual::new(rng)),
        }
    }

    /// Returns the address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns `alive`, `dead` or `probing`.
    pub fn describe(&self) -> &'static str {
        self.accrual().describe(Instant::now())
    }

    /// Takes an idle connection or opens one, for one request.
    pub(crate) async fn acquire<C: Call>(&self) -> Result<Session<'_, C>, Failure> {
        let request = ActiveRequest::begin(self);
        match C::connect(&self.connections).await {
            Ok(connection) => Ok(Session { request, connection }),
            Err(error) => {
                request.end(false);
                Err(Failure::Unsent { address: self.address, reason: error.to_string() })
            }
        }
    }

    fn accrual(&self) -> std::sync::MutexGuard<'_, Accrual> {
        self.accrual.lock()
    }

    fn log_change(&self, change: Change) {
        let address = self.address;
        match change {
            Change::None => {}
            Change::Died(wait) => tracing::debug!(
                kind = "mesh.endpoint.dead", endpoint = %address, seconds = wait.as_secs_f64(),
                "endpoint {address} failed {} times in a row", crate::balance::accrual::FAILURES
            ),
            Change::Revived => tracing::debug!(
                kind = "mesh.endpoint.revived", endpoint = %address,
                "endpoint {address} answers again"
            ),
        }
    }
}

impl Node for std::sync::Arc<Endpoint> {
    fn load(&self) -> usize {
        self.load.load(Ordering::Relaxed)
    }

    fn is_open(&self) -> bool {
        self.accrual().is_open(Instant::now())
    }
}

/// A request that has a connection.
pub(crate) struct Session<'a, C: Call> {
    request: ActiveRequest<'a>,
    connection: C::Connection,
}

impl<C: Call> Session<'_, C> {
    /// Sends a request and waits for its response, without a timeout.
    ///
    /// # Errors
    /// There is no response. Status 5xx is a response and not an error, but counts as a failure of
    /// the endpoint (linkerd's response classifier `io.l5d.http.nonRetryable5XX`).
    pub async fn call(self, call: &mut C) -> Result<Response<C::Body>, Failure> {
        let Session { request, connection } = self;
        let result = call.send(connection, request.endpoint.address).await;
        request.end(result.as_ref().is_ok_and(|response| !response.status().is_server_error()));
        result
    }
}

/// A request without a result. Dropping it means that the client cancelled the request.
struct ActiveRequest<'a> {
    endpoint: &'a Endpoint,
    ended: bool,
}

impl<'a> ActiveRequest<'a> {
    fn begin(endpoint: &'a Endpoint) -> Self {
        endpoint.load.fetch_add(1, Ordering::Relaxed);
        endpoint.accrual().begin(Instant::now());
        ActiveRequest { endpoint, ended: false }
    }

    fn end(mut self, good: bool) {
        self.ended = true;
        let change = {
            let mut accrual = self.endpoint.accrual();
            if good { accrual.succeed() } else { accrual.fail(Instant::now()) }
        };
        self.endpoint.log_change(change);
    }
}

impl Drop for ActiveRequest<'_> {
    fn drop(&mut self) {
        self.endpoint.load.fetch_sub(1, Ordering::Relaxed);
        if !self.ended {
            self.endpoint.accrual().abandon();
        }
    }
}
