//! Requests to the apiserver, one connection each.
//!
//! As in linkerd, only connecting has a timeout: if the apiserver accepts a connection and never
//! responds, the proxy waits forever. A read error fails a list, but only ends a watch
//! (linkerd#619).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use harness_env::Env;
use harness_http::{Connection, Pool};
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;

use crate::k8s::{EndpointsList, Event, EventParser, Malformed};

/// Limit on opening a connection (finagle's `Transporter.ConnectTimeout` default).
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const LIST_BYTES_MAX: usize = 64 << 20;

/// An error of a request to the apiserver.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// Connecting failed.
    #[error("cannot connect to the apiserver: {0}")]
    Connect(io::Error),
    /// The connection failed before the response began.
    #[error("no answer from the apiserver: {0}")]
    Exchange(#[from] hyper::Error),
    /// The body of a list is incomplete or too long.
    #[error("list of endpoints: {0}")]
    Body(String),
    /// The response has an unexpected status.
    #[error("the apiserver answered {0}")]
    Status(StatusCode),
    /// The response is not a list of Endpoints.
    #[error("list of endpoints: {0}")]
    List(serde_json::Error),
    /// The watch sent something other than Endpoints.
    #[error(transparent)]
    Watch(#[from] Malformed),
}

impl ApiError {
    /// Whether the watch's retry filter sends the request again: after status 5xx and if there is
    /// no response (linkerd 0.9.1 `Watchable.infiniteRetryFilter`).
    pub fn is_retried(&self) -> bool {
        match self {
            ApiError::Connect(_) | ApiError::Exchange(_) => true,
            ApiError::Status(status) => status.is_server_error(),
            ApiError::Body(_) | ApiError::List(_) | ApiError::Watch(_) => false,
        }
    }
}

/// A client for the Endpoints of one namespace.
pub struct Api {
    /// Keeps no idle connections.
    pool: Pool,
    address: SocketAddr,
    token: Option<String>,
    path: String,
}

/// The response to a watch request.
pub enum WatchResponse {
    /// The watch has begun.
    Stream(Box<Watch>),
    /// Status 410: the requested version is too old.
    Gone,
}

impl Api {
    /// Returns a client for `namespace` at the apiserver `address`.
    pub fn new(env: &Env, address: SocketAddr, token: Option<String>, namespace: &str) -> Self {
        Api {
            pool: Pool::new(env, 0, Duration::ZERO),
            address,
            token,
            path: format!("/api/v1/namespaces/{namespace}/endpoints"),
        }
    }

    /// Lists all Endpoints of the namespace.
    ///
    /// # Errors
    /// The apiserver is not reachable, or its response is not status 200 with a list.
    pub async fn list(&self) -> Result<EndpointsList, ApiError> {
        let (status, exchange) = self.get(&self.path).await?;
        if status != StatusCode::OK {
            return Err(ApiError::Status(status));
        }
        let body =
            Limited::new(exchange.body, LIST_BYTES_MAX).collect().await.map_err(|error| {
                ApiError::Body(match error.downcast_ref::<LengthLimitError>() {
                    Some(_) => format!("longer than {LIST_BYTES_MAX} bytes"),
                    None => error.to_string(),
                })
            })?;
        serde_json::from_slice(&body.to_bytes()).map_err(ApiError::List)
    }

    /// Watches the changes after `version`, or from now on if there is none.
    ///
    /// # Errors
    /// The apiserver is not reachable, or responds with a status other than 200 and 410.
    pub async fn watch(&self, version: Option<&str>) -> Result<WatchResponse, ApiError> {
        let mut target = format!("{}?watch=true", self.path);
        if let Some(version) = version {
            target.push_str("&resourceVersion=");
            // Versions are digits. Other characters from a server must not get into the request.
            target.extend(version.chars().filter(char::is_ascii_alphanumeric));
        }
        match self.get(&target).await? {
            (StatusCode::OK, exchange) => Ok(WatchResponse::Stream(Box::new(Watch {
                exchange,
                parser: EventParser::default(),
            }))),
            (StatusCode::GONE, _) => Ok(WatchResponse::Gone),
            (status, _) => Err(ApiError::Status(status)),
        }
    }

    async fn get(&self, target: &str) -> Result<(StatusCode, Exchange), ApiError> {
        let mut connection = tokio::time::timeout(CONNECT_TIMEOUT, self.pool.connect(self.address))
            .await
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))
            .flatten()
            .map_err(ApiError::Connect)?;
        let mut request = Request::get(target)
            .header(header::HOST, self.address.to_string())
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, "linkerd");
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let request = request.body(Full::default()).expect("the parts were checked");
        let response = connection.sender.send_request(request).await?;
        let status = response.status();
        Ok((status, Exchange { body: response.into_body(), _connection: connection }))
    }
}

/// A response body and the connection that it is read from.
struct Exchange {
    body: Incoming,
    _connection: Connection,
}

/// The events of a watch.
pub struct Watch {
    exchange: Exchange,
    parser: EventParser,
}

impl Watch {
    /// Returns the events of the next chunk, possibly none, or `None` at the end. Has no timeout.
    ///
    /// # Errors
    /// The chunk contains something other than events.
    pub async fn next(&mut self) -> Result<Option<Vec<Event>>, ApiError> {
        while let Some(Ok(frame)) = self.exchange.body.frame().await {
            if let Ok(chunk) = frame.into_data() {
                return Ok(Some(self.parser.push(&chunk)?));
            }
        }
        Ok(None)
    }
}
