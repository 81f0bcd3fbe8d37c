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
use http::{HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};

use super::{Answer, BODY_BYTES_MAX};

/// The first request on a new connection goes to this path, in place of a TLS handshake.
pub(crate) const HANDSHAKE_PATH: &str = "/.handshake";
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
    /// The server has refused the handshake of a new connection.
    #[error("{0}")]
    Handshake(String),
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
    /// The body of the handshake, if new connections begin with one.
    greeting: Option<Bytes>,
}

impl Client {
    /// A client that reuses connections.
    pub fn new(env: &Env) -> Self {
        Client { pool: Pool::new(env, IDLE_MAX, IDLE_TIME), keeps_alive: true, greeting: None }
    }

    /// A client that asks the server to close each connection with its response (`DisableKeepAlives`).
    pub fn without_keep_alive(env: &Env) -> Self {
        Client { pool: Pool::new(env, 0, IDLE_TIME), keeps_alive: false, greeting: None }
    }

    /// Returns a client with the same connections. With a `greeting`, its new ones begin with a handshake.
    pub(crate) fn with_handshake(&self, greeting: Option<Bytes>) -> Self {
        Client { greeting, ..self.clone() }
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
        let within = outgoing.within;
        let exchange = async {
            look_up.await.map_err(RequestError::Unresolved)?;
            let fresh = self.connect(&outgoing).await?;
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
        exchange_on(self.connect(outgoing).await?, outgoing, self.keeps_alive).await
    }

    async fn connect(&self, outgoing: &OutgoingRequest<'_>) -> Result<Connection, RequestError> {
        let to = outgoing.to;
        let mut fresh = self.pool.connect(to).await.map_err(|e| RequestError::Connect(to, e))?;
        if let Some(body) = self.greeting.clone() {
            let (method, path) = (Method::POST, HANDSHAKE_PATH);
            let handshake = OutgoingRequest { method, path, body, ..*outgoing };
            let answer = Box::pin(round_trip(&mut fresh, &handshake, true)).await?;
            if answer.status != StatusCode::OK {
                return Err(RequestError::Handshake(String::from_utf8_lossy(&answer.body).into()));
            }
            fresh.sender.ready().await.map_err(|e| RequestError::Broken(to, e.to_string()))?;
        }
        Ok(fresh)
    }
}

async fn exchange_on(
    mut on: Connection,
    outgoing: &OutgoingRequest<'_>,
    keeps_alive: bool,
) -> Result<Answer, RequestError> {
    let answer = round_trip(&mut on, outgoing, keeps_alive).await?;
    on.release();
    Ok(answer)
}

async fn round_trip(
    on: &mut Connection,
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
    Ok(Answer { status: head.status, body })
}
