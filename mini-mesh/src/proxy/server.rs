//! Accepts connections and responds to requests.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use harness_env::host::BoxFuture;
use harness_env::tasks::Executor;
use harness_env::{Env, Listener, Stream};
use harness_http::{Limits, accept, peek_up_to, serve, serve_stream};
use http::{Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};

use crate::balance::call::{Streaming, Whole};
use crate::dtab::Path;
use crate::proxy::{BODY_BYTES_MAX, admin, message};
use crate::router::{RouteError, Router};
use crate::{Config, Error};

type ProxyResponse = Response<Full<Bytes>>;

/// The size of hyper's first read. With it, telling the two versions of HTTP apart takes no further read.
const FIRST_READ: usize = 8192;

/// A proxy with open ports.
pub struct Server {
    env: Env,
    router: Arc<Router>,
    proxy: Box<dyn Listener>,
    admin: Option<Box<dyn Listener>>,
}

/// Runs a proxy until dropped.
///
/// # Errors
/// A setting is invalid, or a port is not available.
pub async fn run(env: Env, config: Config) -> Result<(), Error> {
    Server::bind(env, &config).await?.serve().await;
    Ok(())
}

impl Server {
    /// Opens the ports. The first request to the apiserver follows the first client request, as in
    /// linkerd.
    ///
    /// # Errors
    /// A setting is invalid, or a port is not available.
    pub async fn bind(env: Env, config: &Config) -> Result<Self, Error> {
        config.check()?;
        let listen = async |port| {
            env.listen_port(port).await.map_err(|source| Error::Listen { port, source })
        };
        let proxy = listen(config.listen_port).await?;
        let admin = match config.admin_port {
            Some(port) => Some(listen(port).await?),
            None => None,
        };
        tracing::debug!(kind = "mesh.started", version = %config.version, "linkerd listens");
        let router = Arc::new(Router::new(&env, config));
        Ok(Server { env, router, proxy, admin })
    }

    /// Returns the address for requests to services.
    pub fn proxy_addr(&self) -> SocketAddr {
        self.proxy.local_addr()
    }

    /// Returns the address of the administration port.
    pub fn admin_addr(&self) -> Option<SocketAddr> {
        self.admin.as_ref().map(|admin| admin.local_addr())
    }

    /// Responds to requests until dropped.
    pub fn serve(self) -> BoxFuture<'static, ()> {
        Box::pin(self.serve_requests())
    }

    async fn serve_requests(self) {
        let Server { env, router, proxy, admin } = self;
        let tasks = env.tasks();
        if let Some(admin) = admin {
            let (env, router) = (env.clone(), Arc::clone(&router));
            tasks.spawn(async move {
                let respond = move |request| operator(Arc::clone(&router), request);
                serve(&env.tasks(), admin, respond).await;
            });
        }
        loop {
            let stream = accept(&*proxy).await;
            tasks.spawn(serve_client(Arc::clone(&router), tasks.executor(), stream));
        }
    }
}

async fn serve_client(router: Arc<Router>, executor: Executor, stream: Box<dyn Stream>) {
    let Ok(Some((stream, is_http2))) = peek_up_to(stream, FIRST_READ).await else { return };
    let limits = Limits { accepts_http2: is_http2, ..Limits::default() };
    let respond = move |request| {
        let router = Arc::clone(&router);
        async move {
            Ok::<_, Infallible>(match is_http2 {
                true => stream_call(&router, request).await,
                false => client(&router, request).await.map(boxed),
            })
        }
    };
    serve_stream(executor, stream, limits, respond).await;
}

fn boxed(body: Full<Bytes>) -> UnsyncBoxBody<Bytes, hyper::Error> {
    body.map_err(|never| match never {}).boxed_unsync()
}

/// Forwards one stream of HTTP/2. Each stream is balanced on its own.
async fn stream_call(
    router: &Router,
    request: Request<Incoming>,
) -> Response<UnsyncBoxBody<Bytes, hyper::Error>> {
    let (parts, body) = request.into_parts();
    let is_grpc = message::is_grpc(&parts);
    let error = match message::path_of(&parts) {
        None => message::error_response(StatusCode::BAD_REQUEST, "no authority to route by"),
        Some(path) => {
            let mut call = Streaming(Some(Request::from_parts(parts, body)));
            match router.route(&path, &mut call).await {
                Ok(response) => return response,
                Err(error) => bad_gateway(&path, &error),
            }
        }
    };
    if is_grpc { message::as_grpc_error(error) } else { error }.map(boxed)
}

fn bad_gateway(path: &Path, error: &RouteError) -> ProxyResponse {
    let reason = error.to_string();
    tracing::debug!(kind = "mesh.request.failed", service = %path, "{reason}");
    message::error_response(StatusCode::BAD_GATEWAY, &reason)
}

async fn operator(router: Arc<Router>, request: Request<Incoming>) -> ProxyResponse {
    admin::respond(&router, request.method(), request.uri().path())
}

async fn client(router: &Router, request: Request<Incoming>) -> ProxyResponse {
    let (mut parts, body) = request.into_parts();
    if parts.method == Method::CONNECT {
        return message::error_response(
            StatusCode::METHOD_NOT_ALLOWED,
            "tunnels are not supported",
        );
    }
    let Some(path) = message::path_of(&parts) else {
        return message::error_response(StatusCode::BAD_REQUEST, "no Host header to route by");
    };
    let too_long = || {
        let reason = format!("body longer than {BODY_BYTES_MAX} bytes");
        message::error_response(StatusCode::PAYLOAD_TOO_LARGE, &reason)
    };
    if body.size_hint().lower() > BODY_BYTES_MAX as u64 {
        return too_long();
    }
    let body = match Limited::new(body, BODY_BYTES_MAX).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => return too_long(),
        Err(error) => return message::error_response(StatusCode::BAD_REQUEST, &error.to_string()),
    };
    message::prepare_request(&mut parts, body.len());
    match router.route(&path, &mut Whole(&parts, &body)).await {
        Ok(response) => message::prepare_response(response),
        Err(error) => bad_gateway(&path, &error),
    }
}
