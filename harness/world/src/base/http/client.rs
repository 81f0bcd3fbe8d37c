//! An HTTP client like Go's `net/http`, which Monzo's services used.
//!
//! It keeps two idle connections per host for 90 s (`DefaultMaxIdleConnsPerHost`,
//! `DefaultTransport.IdleConnTimeout`). A request that fails on a reused connection is sent again
//! on a new one. Go does this only for repeatable requests; those of our services are, because they
//! have an id.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use harness_env::Env;
use harness_http::{Connection, Pool};
use http::{HeaderValue, Method, Request, header};
use http_body_util::{BodyExt, Full, Limited};

use super::{Answer, BODY_BYTES_MAX};

const IDLE_MAX: usize = 2;
const IDLE_TIME: Duration = Duration::from_secs(90);

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The timeout has expired.
    #[error("no answer within {} ms", .0.as_millis())]
    TimedOut(Duration),
    /// The connection could not be opened.
    #[error("connect to {0}: {1}")]
    Connect(SocketAddr, io::Error),
    /// The connection ended before the response was complete, or the response was invalid.
    #[error("{0}: {1}")]
    Broken(SocketAddr, String),
    /// The name of the service could not be resolved.
    #[error("{0}")]
    Unresolved(String),
}

/// A request with its destination and timeout.
#[derive(Clone, Debug)]
pub struct OutgoingRequest<'a> {
    /// The method.
    pub method: Method,
    /// The address to connect to: the service, or a proxy.
    pub to: SocketAddr,
    /// The name of the service, for the `Host` header.
    pub host: &'a str,
    /// The path.
    pub path: &'a str,
    /// The body.
    pub body: Bytes,
    /// The timeout of the whole request.
    pub within: Duration,
}

/// An HTTP client. Clones share its connections.
#[derive(Clone)]
pub struct Client {
    pool: Pool,
    keeps_alive: bool,
}

impl Client {
    /// A client that reuses connections.
    pub fn new(env: &Env) -> Self {
        Client { pool: Pool::new(env, IDLE_MAX, IDLE_TIME), keeps_alive: true }
    }

    /// A client that asks the server to close each connection with its response (`DisableKeepAlives`).
    pub fn without_keep_alive(env: &Env) -> Self {
        Client { pool: Pool::new(env, 0, IDLE_TIME), keeps_alive: false }
    }

    /// Sends a request and reads the response, whatever its status is.
    ///
    /// # Errors
    /// There is no complete response before the timeout.
    pub async fn send(&self, outgoing: OutgoingRequest<'_>) -> Result<Answer, RequestError> {
        self.send_after(async { Ok(()) }, false, outgoing).await
    }

    /// As [`Client::send`], after a look-up within the same timeout. With `reuses`, only a new connection needs it.
    pub(crate) async fn send_after(
        &self,
        look_up: impl Future<Output = Result<(), String>>,
        reuses: bool,
        outgoing: OutgoingRequest<'_>,
    ) -> Result<Answer, RequestError> {
        let within = outgoing.within;
        let exchange = async {
            match if reuses { self.pool.take_idle(outgoing.to).await } else { None } {
                Some(idle) => idle.release(),
                None => look_up.await.map_err(RequestError::Unresolved)?,
            }
            self.exchange(&outgoing).await
        };
        match tokio::time::timeout(within, exchange).await {
            Ok(answer) => answer,
            Err(_) => Err(RequestError::TimedOut(within)),
        }
    }

    /// As [`Client::send_after`], on a connection of its own. Calls `connected` when that is open.
    pub(crate) async fn send_anew(
        &self,
        look_up: impl Future<Output = Result<(), String>>,
        outgoing: OutgoingRequest<'_>,
        connected: impl FnOnce(),
    ) -> Result<Answer, RequestError> {
        let OutgoingRequest { to, within, .. } = outgoing;
        let exchange = async {
            look_up.await.map_err(RequestError::Unresolved)?;
            let fresh = self.pool.connect(to).await.map_err(|e| RequestError::Connect(to, e))?;
            connected();
            exchange_on(fresh, &outgoing, false).await
        };
        tokio::time::timeout(within, exchange).await.unwrap_or(Err(RequestError::TimedOut(within)))
    }

    /// Sends a `GET` request.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn get(
        &self,
        to: SocketAddr,
        path: &str,
        within: Duration,
    ) -> Result<Answer, RequestError> {
        let host = to.to_string();
        self.send(OutgoingRequest {
            method: Method::GET,
            to,
            host: &host,
            path,
            body: Bytes::new(),
            within,
        })
        .await
    }

    async fn exchange(&self, outgoing: &OutgoingRequest<'_>) -> Result<Answer, RequestError> {
        if let Some(kept) = self.pool.take_idle(outgoing.to).await
            && let Ok(answer) = exchange_on(kept, outgoing, self.keeps_alive).await
        {
            return Ok(answer);
        }
        let fresh = self
            .pool
            .connect(outgoing.to)
            .await
            .map_err(|e| RequestError::Connect(outgoing.to, e))?;
        exchange_on(fresh, outgoing, self.keeps_alive).await
    }
}

async fn exchange_on(
    mut on: Connection,
    outgoing: &OutgoingRequest<'_>,
    keeps_alive: bool,
) -> Result<Answer, RequestError> {
    let broken = |why: String| RequestError::Broken(outgoing.to, why);
    let mut request = Request::builder()
        .method(&outgoing.method)
        .uri(outgoing.path)
        .header(header::HOST, outgoing.host)
        .body(Full::new(outgoing.body.clone()))
        .map_err(|e| broken(e.to_string()))?;
    if !keeps_alive {
        request.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    let answer = on.sender.send_request(request).await.map_err(|e| broken(e.to_string()))?;
    let (head, body) = answer.into_parts();
    let body = Limited::new(body, BODY_BYTES_MAX).collect().await;
    let body = body.map_err(|e| broken(e.to_string()))?.to_bytes();
    on.release();
    Ok(Answer { status: head.status, body })
}
