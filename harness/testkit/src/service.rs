//! A `tower::Service` over the simulated network, from which any release of `kube` builds its client.

use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

#[doc(inline)]
pub use anatomy_cluster::internal::ClientSettings;
pub(crate) use anatomy_cluster::internal::Stamp;
use anatomy_cluster::internal::{BACKOFF, BACKOFF_MAX, HttpClient, client};
use bytes::Bytes;
use harness_env::Env;
use harness_env::host::BoxFuture;
use http::{Request, Response, StatusCode, Uri, header, request};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use tokio::time::sleep;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Sends HTTP requests to one server in a test, ignoring the scheme and host in their URIs.
///
/// It implements `tower::Service` for `http` 1 requests with any body type, as `kube::Client::new` requires since
/// version 0.89.
#[derive(Clone)]
pub struct HttpService {
    client: HttpClient<Full<Bytes>>,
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

    /// Sends a request and reads the whole response.
    ///
    /// # Errors
    /// Returns an error if the connection fails. An HTTP error status is not treated as an error.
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
