//! A `tower::Service` over the simulated network, from which any release of `kube` builds its client.

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use harness_env::Env;
use harness_env::host::BoxFuture;
use http::{HeaderMap, Request, Response, StatusCode, Uri, header, request};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::rt::TokioTimer;
use tokio::time::sleep;

use crate::Connector;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Changes the headers of every request when it is sent.
pub(crate) type Stamp = Arc<dyn Fn(&mut HeaderMap) + Send + Sync>;

/// The first pause before a retry, which doubles each time (kube 4: `RetryPolicy::server_retry`).
pub(crate) const BACKOFF: Duration = Duration::from_millis(5);
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(1000);

/// The retries and time limits of an [`HttpService`]. The default has neither.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientSettings {
    /// How often a request is repeated after status 429, 503 or 504.
    pub retries: u32,
    /// The time limit for opening a connection.
    pub connect_timeout: Option<Duration>,
    /// The longest wait for the next bytes of an answer.
    pub read_timeout: Option<Duration>,
    /// The longest wait until the next bytes of a request can be sent.
    pub write_timeout: Option<Duration>,
}

impl ClientSettings {
    /// Returns the defaults of `kube::Client::try_default` in a major release of `kube`; 0 stands for 0.89 to 0.99.
    ///
    /// Up to release 3, the client waits 295 s for an answer and repeats nothing. Later releases wait without a limit
    /// and repeat a request up to 15 times.
    pub fn kube(major: u32) -> Self {
        let limit = Some(Duration::from_secs(295));
        ClientSettings {
            retries: if major >= 4 { 15 } else { 0 },
            connect_timeout: Some(Duration::from_secs(30)),
            read_timeout: limit.filter(|_| major < 4),
            write_timeout: limit,
        }
    }
}

/// Sends HTTP requests to one server of a test, whatever the scheme and the host of their URIs are.
///
/// It is a `tower::Service` for requests of `http` 1 with any body, as `kube::Client::new` needs it since release 0.89.
#[derive(Clone)]
pub struct HttpService {
    client: legacy::Client<TimeoutConnector<Connector>, Full<Bytes>>,
    server: SocketAddr,
    retries: u32,
    stamp: Option<Stamp>,
}

impl HttpService {
    pub(crate) fn new(
        env: &Env,
        server: SocketAddr,
        settings: &ClientSettings,
        stamp: Option<Stamp>,
    ) -> Self {
        HttpService { client: client(env, settings), server, retries: settings.retries, stamp }
    }

    /// Sends a request and reads the whole answer.
    ///
    /// # Errors
    /// The connection fails. An answer with any status is no error.
    pub async fn send(
        &self,
        request: Request<impl Into<Bytes>>,
    ) -> Result<Response<Vec<u8>>, BoxError> {
        let (head, body) = request.into_parts();
        let (head, body) = self.exchange(head, body.into()).await?.into_parts();
        Ok(Response::from_parts(head, body.collect().await?.to_bytes().into()))
    }

    async fn exchange(
        &self,
        mut head: request::Parts,
        body: Bytes,
    ) -> Result<Response<Incoming>, BoxError> {
        if let Some(host) =
            head.uri.authority().filter(|_| !head.headers.contains_key(header::HOST))
        {
            head.headers.insert(header::HOST, host.as_str().parse()?);
        }
        let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
        head.uri = Uri::builder()
            .scheme("http")
            .authority(self.server.to_string())
            .path_and_query(path)
            .build()?;
        let (mut retries, mut backoff) = (0, BACKOFF);
        loop {
            let mut request = Request::from_parts(head.clone(), Full::new(body.clone()));
            self.stamp.iter().for_each(|stamp| stamp(request.headers_mut()));
            let response = self.client.request(request).await?;
            let is_retried = matches!(
                response.status(),
                StatusCode::TOO_MANY_REQUESTS
                    | StatusCode::SERVICE_UNAVAILABLE
                    | StatusCode::GATEWAY_TIMEOUT
            );
            if !is_retried || retries == self.retries {
                return Ok(response);
            }
            let asked = response
                .headers()
                .get(header::RETRY_AFTER)
                .and_then(|it| it.to_str().ok()?.parse().ok());
            drop(response);
            sleep(backoff.max(Duration::from_secs(asked.unwrap_or(0)))).await;
            (retries, backoff) = (retries + 1, (backoff * 2).min(BACKOFF_MAX));
        }
    }
}

impl<B> tower_service::Service<Request<B>> for HttpService
where
    B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
{
    type Response = Response<Incoming>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Incoming>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let (service, (head, body)) = (self.clone(), request.into_parts());
        Box::pin(async move {
            let body = body.collect().await.map_err(Into::into)?.to_bytes();
            service.exchange(head, body).await
        })
    }
}

/// Returns a client with the time limits of `settings`.
pub(crate) fn client<B>(
    env: &Env,
    settings: &ClientSettings,
) -> legacy::Client<TimeoutConnector<Connector>, B>
where
    B: Body<Data: Send> + Send,
{
    let mut connector = TimeoutConnector::new(Connector::new(env));
    connector.set_connect_timeout(settings.connect_timeout);
    connector.set_read_timeout(settings.read_timeout);
    connector.set_write_timeout(settings.write_timeout);
    let tasks = env.tasks();
    let client =
        legacy::Builder::new(tasks.executor()).pool_timer(TokioTimer::new()).build(connector);
    // The connections end with the process. A client can be dropped while a watch is still open.
    std::mem::forget(tasks);
    client
}
