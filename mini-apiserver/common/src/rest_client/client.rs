//! The client: identity, rate limit, timeout and retries.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use apimachinery::json_text;
use bytes::Bytes;
use harness_env::Env;
use harness_env::host::BoxFuture;
use harness_http::{Pool, SharedConnection, dial};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::error::Error;
use super::limiter::Limiter;
use super::transport::{Http2Pool, Reservation, Transport};
use super::watch::WatchStream;
use crate::version::Version;

/// Limit on opening a connection: client-go's dialer of 1.7 (`transport/cache.go`).
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// `IdleConnTimeout` of Go's transport.
const IDLE_TIME: Duration = Duration::from_secs(90);
/// How often a request that was answered with `Retry-After` is sent again
/// (client-go `rest/request.go`).
const RETRIES_MAX: u32 = 10;

/// The identity of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// A user or component. Real clients present a certificate; here the name is sent in the header
    /// `X-Remote-User`, as behind an authenticating proxy.
    User(String),
    /// A pod, identified by the token of its service account.
    ServiceAccount {
        /// The token, as mounted into the pod.
        token: String,
    },
}

/// A client of the apiserver. Clones share connections and rate limit.
#[derive(Clone)]
pub struct Client {
    transport: Transport,
    server: SocketAddr,
    host: HeaderValue,
    agent: HeaderValue,
    identity: (header::HeaderName, HeaderValue),
    timeout: Option<Duration>,
    limiter: Option<Arc<Limiter>>,
}

impl Client {
    /// Creates a client with the user agent `name`. `server` is the address of an apiserver or of a
    /// load balancer. The client connects with its first request.
    pub fn new(env: &Env, name: &str, server: SocketAddr, identity: Identity) -> Client {
        let value = |text: &str| {
            HeaderValue::from_str(text).unwrap_or_else(|_| HeaderValue::from_static("unprintable"))
        };
        let identity = match identity {
            Identity::User(name) => {
                (header::HeaderName::from_static("x-remote-user"), value(&name))
            }
            Identity::ServiceAccount { token } => {
                (header::AUTHORIZATION, value(&format!("Bearer {}", token.trim())))
            }
        };
        Client {
            transport: Transport::Http1(Pool::new(env, usize::MAX, IDLE_TIME)),
            server,
            host: value(&server.to_string()),
            agent: value(name),
            identity,
            timeout: None,
            limiter: None,
        }
    }

    /// Returns this client with a timeout for all requests except watches. By default there is
    /// none, as in client-go at that time.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Client {
        Client { timeout: Some(timeout), ..self.clone() }
    }

    /// Returns this client with a limit of `qps` requests per second and bursts of `burst`.
    #[must_use]
    pub fn with_rate_limit(&self, qps: f64, burst: u32) -> Client {
        Client { limiter: Some(Arc::new(Limiter::new(qps, burst))), ..self.clone() }
    }

    /// Whether the rate limit would delay the next request.
    pub(crate) fn is_throttled(&self) -> bool {
        self.limiter.as_ref().is_some_and(|it| it.is_empty(tokio::time::Instant::now()))
    }

    /// Counts one request against the rate limit, and waits for its turn.
    pub(crate) async fn take_token(&self) {
        if let Some(limiter) = &self.limiter {
            limiter.take().await;
        }
    }

    /// Returns this client with HTTP/2: all its requests and watches use `connection`.
    #[must_use]
    pub fn with_http2(&self, connection: SharedConnection) -> Client {
        Client { transport: Transport::Http2(connection), ..self.clone() }
    }

    /// Returns this client with the transport that client-go has in a release. In 1.35 that is a
    /// separate HTTP/2 connection, which the client closes after 45 s of silence. Older releases keep
    /// their transport.
    #[must_use]
    pub fn for_release(mut self, env: &Env, release: Version) -> Client {
        if release >= Version::V1_35 {
            self.transport = Transport::HealthChecked(Arc::new(Http2Pool::new(env, self.server)));
        }
        self
    }

    /// Returns the client's name.
    pub fn name(&self) -> &str {
        self.agent.to_str().unwrap_or_default()
    }

    /// Reads an object or a list; `path` may have a query.
    ///
    /// # Errors
    /// Any [`Error`]; this holds for all requests.
    pub async fn get(&self, path: &str) -> Result<Value, Error> {
        self.request(Method::GET, path, None).await
    }

    /// As [`Client::get`], but builds only the fields of `T`, which is faster for a large list.
    ///
    /// # Errors
    /// As [`Client::get`], and [`Error::Decode`] if the response is not a `T`.
    pub async fn get_as<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.request(Method::GET, path, None).await
    }

    /// Reads a list.
    ///
    /// # Errors
    /// As [`Client::get`], and [`Error::Decode`] if the response has no `items`.
    pub async fn list(&self, path: &str) -> Result<Value, Error> {
        // One object that is nested too deeply for `serde_json` must not hide the others.
        let list =
            json_text::decode(&self.send(Method::GET, path, None).await?).map_err(|error| {
                Error::Decode { path: path.to_string(), detail: format!("expected JSON: {error}") }
            })?;
        match list.get("items") {
            Some(Value::Array(_) | Value::Null) => Ok(list),
            _ => Err(Error::Decode {
                path: path.to_string(),
                detail: "expected a list with items".to_string(),
            }),
        }
    }

    /// Creates an object in the collection `path`.
    ///
    /// # Errors
    /// As [`Client::get`]; `AlreadyExists` if the name is in use.
    pub async fn create(&self, path: &str, object: &Value) -> Result<Value, Error> {
        self.request(Method::POST, path, Some(("application/json", object))).await
    }

    /// Replaces the object at `path`; its `metadata.resourceVersion` must be current.
    ///
    /// # Errors
    /// As [`Client::get`]; `Conflict` if the object has changed since it was read.
    pub async fn update(&self, path: &str, object: &Value) -> Result<Value, Error> {
        self.request(Method::PUT, path, Some(("application/json", object))).await
    }

    /// Merges `patch` into the object at `path` (RFC 7386).
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn patch_merge(&self, path: &str, patch: &Value) -> Result<Value, Error> {
        self.request(Method::PATCH, path, Some(("application/merge-patch+json", patch))).await
    }

    /// Sends a patch of any media type.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn patch(
        &self,
        path: &str,
        media_type: &'static str,
        patch: &Value,
    ) -> Result<Value, Error> {
        self.request(Method::PATCH, path, Some((media_type, patch))).await
    }

    /// Deletes the object at `path`.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn delete(&self, path: &str) -> Result<Value, Error> {
        self.request(Method::DELETE, path, None).await
    }

    /// Deletes the object at `path` with `DeleteOptions`.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn delete_with(&self, path: &str, options: &Value) -> Result<Value, Error> {
        self.request(Method::DELETE, path, Some(("application/json", options))).await
    }

    /// Opens a watch; the query of `path` must contain `watch=true`. Returns when the response
    /// starts, which can take forever.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub fn watch<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<WatchStream, Error>> {
        Box::pin(self.open_watch(path))
    }

    async fn open_watch(&self, path: &str) -> Result<WatchStream, Error> {
        let (response, connection) = self.exchange(&Method::GET, path, None).await?;
        if response.status() == StatusCode::OK {
            return Ok(WatchStream::new(path.to_string(), response.into_body(), connection));
        }
        Err(read_response(response, connection).await.err().unwrap_or_else(|| Error::Decode {
            path: path.to_string(),
            detail: "expected a watch, got something else".to_string(),
        }))
    }

    async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<(&'static str, &Value)>,
    ) -> Result<T, Error> {
        serde_json::from_slice(&self.send(method, path, body).await?).map_err(|error| {
            Error::Decode { path: path.to_string(), detail: format!("expected JSON: {error}") }
        })
    }

    fn send<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        body: Option<(&'static str, &Value)>,
    ) -> BoxFuture<'a, Result<Bytes, Error>> {
        let body = body.map(|(kind, value)| (kind, Bytes::from(value.to_string())));
        let exchange = self.send_with_retries(method, path, body);
        match self.timeout {
            Some(limit) => Box::pin(async move {
                tokio::time::timeout(limit, exchange).await.unwrap_or(Err(Error::Timeout))
            }),
            None => Box::pin(exchange),
        }
    }

    /// Sends a request and retries it while the server answers 429 or 5xx with `Retry-After`
    /// (client-go `checkWait`).
    async fn send_with_retries(
        &self,
        method: Method,
        path: &str,
        body: Option<(&'static str, Bytes)>,
    ) -> Result<Bytes, Error> {
        let mut retries = 0;
        loop {
            let (response, connection) = self.exchange(&method, path, body.clone()).await?;
            match read_response(response, connection).await {
                Err(Error::Status { code: 429 | 500.., retry_after: Some(wait), .. })
                    if retries < RETRIES_MAX =>
                {
                    retries += 1;
                    tokio::time::sleep(wait).await;
                }
                result => return result,
            }
        }
    }

    /// Sends a request and returns when the response headers arrive, with the connection if it belongs
    /// to the pool. If the server had closed that idle connection, the request is sent again on a new
    /// one, unless it may have had an effect. Go's transport does the same.
    async fn exchange(
        &self,
        method: &Method,
        path: &str,
        body: Option<(&'static str, Bytes)>,
    ) -> Result<(Response<Incoming>, Option<Reservation>), Error> {
        self.take_token().await;
        let pool = match &self.transport {
            Transport::Http1(pool) => pool,
            Transport::Http2(connection) => {
                return Ok((self.exchange_http2(connection, method, path, body).await?, None));
            }
            Transport::HealthChecked(pool) => {
                let stream = pool.reserve();
                let response = self.exchange_http2(&stream, method, path, body).await?;
                return Ok((response, Some(Reservation::Stream(stream))));
            }
        };
        let mut connection = match pool.take_idle(self.server).await {
            Some(connection) => connection,
            None => dial(DIAL_TIMEOUT, pool.connect(self.server)).await?,
        };
        loop {
            let request = self.build(method, path, body.clone())?;
            match connection.sender.try_send_request(request).await {
                Ok(response) => return Ok((response, Some(Reservation::Connection(connection)))),
                Err(mut failure) => {
                    let unsent = failure.take_message().is_some();
                    if !(connection.is_reused() && (unsent || *method == Method::GET)) {
                        return Err(Error::from_hyper(failure.error()));
                    }
                    connection = dial(DIAL_TIMEOUT, pool.connect(self.server)).await?;
                }
            }
        }
    }

    async fn exchange_http2(
        &self,
        connection: &SharedConnection,
        method: &Method,
        path: &str,
        body: Option<(&'static str, Bytes)>,
    ) -> Result<Response<Incoming>, Error> {
        let request = self.build(method, &format!("http://{}{path}", self.server), body)?;
        connection.send(request, DIAL_TIMEOUT).await?.map_err(|error| Error::from_hyper(&error))
    }

    fn build(
        &self,
        method: &Method,
        path: &str,
        body: Option<(&'static str, Bytes)>,
    ) -> Result<Request<Full<Bytes>>, Error> {
        let (name, value) = &self.identity;
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, &self.host)
            .header(header::USER_AGENT, &self.agent)
            .header(header::ACCEPT, "application/json")
            .header(name, value);
        if let Some((kind, _)) = &body {
            request = request.header(header::CONTENT_TYPE, *kind);
        }
        let body = body.map_or_default(|(_, bytes)| bytes);
        request.body(Full::new(body)).map_err(|error| Error::Decode {
            path: path.to_string(),
            detail: format!("not a path that can be asked for: {error}"),
        })
    }

    /// Scales a Deployment of a release up to 1.10.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn scale(
        &self,
        namespace: &str,
        deployment: &str,
        replicas: u32,
    ) -> Result<Value, Error> {
        let path = format!(
            "/apis/extensions/v1beta1/namespaces/{namespace}/deployments/{deployment}/scale"
        );
        self.patch_merge(&path, &json!({ "spec": { "replicas": replicas } })).await
    }
}

/// Reads a response completely and returns its connection to the pool.
async fn read_response(
    response: Response<Incoming>,
    connection: Option<Reservation>,
) -> Result<Bytes, Error> {
    let status = response.status();
    let retry_after = response
        .headers()
        .get(header::RETRY_AFTER)
        .and_then(|value| value.to_str().ok()?.parse().ok())
        .map(Duration::from_secs);
    let body = response.into_body().collect().await;
    let body = body.map_err(|error| Error::from_hyper(&error))?.to_bytes();
    if let Some(connection) = connection {
        connection.release();
    }
    if !status.is_success() {
        let value = serde_json::from_slice::<Value>(&body);
        let text = || json!({ "message": String::from_utf8_lossy(&body).trim() });
        let object = value.ok().filter(Value::is_object).unwrap_or_else(text);
        return Err(Error::from_status(status.as_u16(), &object, retry_after));
    }
    Ok(body)
}
