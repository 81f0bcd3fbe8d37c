//! The two ways to send a request to an endpoint: whole over HTTP/1.1, or as a stream of HTTP/2.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness_env::host::BoxFuture;
use harness_env::{Env, Tasks};
use harness_http::{Connection, Http2Limits, Pool};
use http::request::Parts;
use http::{Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http2};
use hyper_util::rt::TokioIo;
use tokio::sync::Mutex;

use crate::balance::Failure;
use crate::proxy::BODY_BYTES_MAX;

/// Limit on opening a connection (finagle's `Transporter.ConnectTimeout` default).
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Idle connections kept for each endpoint. linkerd has no limit.
const IDLE_MAX: usize = 16;
/// How long an idle connection can be reused. linkerd has no limit.
const IDLE_TIME: Duration = Duration::from_mins(10);

/// The connections to one endpoint.
pub struct Connections {
    env: Env,
    address: SocketAddr,
    pool: Pool,
    /// It is locked while a call connects, so that the others use that connection.
    shared: Mutex<Option<Arc<Shared>>>,
}

/// A connection of HTTP/2. Each open response keeps it, also after its endpoint has left the balancer.
pub struct Shared {
    sender: http2::SendRequest<Incoming>,
    _tasks: Tasks,
}

impl Connections {
    pub fn new(env: &Env, address: SocketAddr) -> Self {
        let pool = Pool::new(env, IDLE_MAX, IDLE_TIME);
        Connections { env: env.clone(), address, pool, shared: Mutex::default() }
    }
}

/// A request that can be sent again after [`Failure::Unsent`].
pub trait Call: Send {
    type Connection: Send;
    type Body: Send;

    /// Returns a connection that can take the request.
    fn connect(to: &Connections) -> impl Future<Output = io::Result<Self::Connection>> + Send;

    /// Waits for the response, without a timeout.
    fn send(
        &mut self,
        connection: Self::Connection,
        address: SocketAddr,
    ) -> impl Future<Output = Result<Response<Self::Body>, Failure>> + Send;
}

/// A request of HTTP/1.1 with its body.
pub struct Whole<'a>(pub &'a Parts, pub &'a Bytes);

impl Call for Whole<'_> {
    type Connection = Connection;
    type Body = Bytes;

    async fn connect(to: &Connections) -> io::Result<Connection> {
        match to.pool.take_idle(to.address).await {
            Some(connection) => Ok(connection),
            None => in_time(to.pool.connect(to.address)).await,
        }
    }

    async fn send(
        &mut self,
        mut connection: Connection,
        address: SocketAddr,
    ) -> Result<Response<Bytes>, Failure> {
        let request = Request::from_parts(self.0.clone(), Full::new(self.1.clone()));
        let response = connection.sender.try_send_request(request).await;
        let (head, body) = response.map_err(|error| failure(&error, address))?.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await;
        let lost = |error| Failure::Lost { address, reason: format!("answer: {error}") };
        let body = body.map_err(lost)?.to_bytes();
        connection.release();
        Ok(Response::from_parts(head, body))
    }
}

/// A request of HTTP/2, until it is sent. Its body and its trailers pass as they come, like those of its response.
pub struct Streaming(pub Option<Request<Incoming>>);

impl Call for Streaming {
    type Connection = Arc<Shared>;
    type Body = UnsyncBoxBody<Bytes, hyper::Error>;

    async fn connect(to: &Connections) -> io::Result<Arc<Shared>> {
        // The time limit includes the wait for another call's attempt.
        in_time(Box::pin(async {
            let mut shared = to.shared.lock().await;
            if let Some(open) = shared.as_ref().filter(|it| !it.sender.is_closed()) {
                return Ok(open.clone());
            }
            let (stream, tasks) = (TokioIo::new(to.env.connect(to.address).await?), to.env.tasks());
            let mut builder = http2::Builder::new(tasks.executor());
            Http2Limits::GRPC.apply_to_client(&mut builder);
            let (sender, driver) = builder.handshake(stream).await.map_err(io::Error::other)?;
            // The calls report the same error.
            tasks.spawn(async { _ = driver.await });
            Ok(shared.insert(Arc::new(Shared { sender, _tasks: tasks })).clone())
        }))
        .await
    }

    async fn send(
        &mut self,
        connection: Arc<Shared>,
        address: SocketAddr,
    ) -> Result<Response<Self::Body>, Failure> {
        let request = self.0.take().expect("only an unsent request is sent again");
        let response = connection.sender.clone().try_send_request(request).await;
        let response = response.map_err(|mut error| {
            let failure = failure(&error, address);
            self.0 = error.take_message();
            failure
        })?;
        let keep_connection = move |error| {
            let _ = &connection;
            error
        };
        Ok(response.map(|body| body.map_err(keep_connection).boxed_unsync()))
    }
}

async fn in_time<T>(connecting: BoxFuture<'_, io::Result<T>>) -> io::Result<T> {
    let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, "connection timed out");
    tokio::time::timeout(CONNECT_TIMEOUT, connecting).await.map_err(timed_out)?
}

fn failure<T>(error: &TrySendError<T>, address: SocketAddr) -> Failure {
    let reason = error.error().to_string();
    match error.message() {
        Some(_) => Failure::Unsent { address, reason },
        None => Failure::Lost { address, reason },
    }
}
