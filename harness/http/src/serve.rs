//! The accept loop of an HTTP server.

use std::convert::Infallible;
use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use harness_env::host::BoxFuture;
use harness_env::tasks::Executor;
use harness_env::{Listener, Stream, Tasks};
use http::{Request, Response};
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::stall::{Paced, StallLimit};
use crate::{Http2Limits, peek};

type BoxError = Box<dyn Error + Send + Sync>;
type Answer = BoxFuture<'static, Result<Response<UnsyncBoxBody<Bytes, BoxError>>, BoxError>>;
type Service = Arc<dyn Fn(Request<Incoming>) -> Answer + Send + Sync>;

/// Pause after a failed `accept`: without free descriptors it would fail again at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The header lines of a request in HTTP/1.1. Go limits only their size, and impersonation has a line for each group.
const HEADERS_MAX: usize = 2048;
/// The concurrent requests on an HTTP/2 connection (`defaultMaxStreams` in Go's `x/net/http2`).
const STREAMS_MAX: u32 = 250;

/// Limits of each connection of a server.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The largest head of a request in HTTP/1.1, and the part of a response that waits for its client, in bytes.
    pub buffer: usize,
    /// The time after which a connection without requests is closed; `None` is unlimited. With a limit, a
    /// response of HTTP/2 is also reset if flow control lets nothing of it pass for 60 s.
    pub idle_time: Option<Duration>,
    /// Whether a client may speak HTTP/2 without negotiation (RFC 9113, section 3.3).
    pub accepts_http2: bool,
}

impl Default for Limits {
    /// Returns the buffer size of hyper, no time limit and only HTTP/1.1. As in Go's server of 2017, an idle
    /// connection stays open and needs no timer.
    fn default() -> Self {
        Limits { buffer: 8192 + 4096 * 100, idle_time: None, accepts_http2: false }
    }
}

/// Serves every connection of `listener` in a task of its own, until dropped. If a client closes
/// its connection, the future that `service` returned for its request is dropped.
pub async fn serve<S, F, B>(tasks: &Tasks, listener: Box<dyn Listener>, service: S)
where
    S: Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let service = move |request| service(request).map(Ok::<_, Infallible>);
    serve_within(tasks, listener, Limits::default(), service).await;
}

/// As [`serve`], with other limits. If `service` returns an error, its connection closes without a response.
pub async fn serve_within<S, F, B, E>(
    tasks: &Tasks,
    listener: Box<dyn Listener>,
    limits: Limits,
    service: S,
) where
    S: Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Response<B>, E>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    E: Into<BoxError> + 'static,
{
    let service = erase(service);
    loop {
        let stream = accept(&*listener).await;
        tasks.spawn(serve_any(tasks.executor(), stream, limits, service.clone(), None));
    }
}

/// As [`serve_within`], until `stop` completes. It then does the same as `Server.Shutdown` in Go: it closes the
/// listener and the idle connections, sends GOAWAY, and returns when all open requests have ended.
pub async fn serve_until<S, F, B, E>(
    tasks: &Tasks,
    listener: Box<dyn Listener>,
    limits: Limits,
    service: S,
    mut stop: impl Future<Output = ()> + Unpin,
) where
    S: Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Response<B>, E>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    E: Into<BoxError> + 'static,
{
    let (service, shutdown) = (erase(service), watch::Sender::new(()));
    loop {
        let stream = tokio::select! {
            biased;
            () = &mut stop => break,
            stream = accept(&*listener) => stream,
        };
        let notice = Some(shutdown.subscribe());
        tasks.spawn(serve_any(tasks.executor(), stream, limits, service.clone(), notice));
    }
    drop(listener);
    shutdown.send_replace(());
    shutdown.closed().await;
}

/// Waits for the next connection, and outlasts errors.
pub async fn accept(listener: &dyn Listener) -> Box<dyn Stream> {
    loop {
        match listener.accept().await {
            Ok(stream) => return stream,
            Err(error) => {
                tracing::debug!(kind = "http.accept-failed", "accept: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Serves one connection until it ends, as [`serve_within`] does. The requests of HTTP/2 run on
/// `executor`.
pub fn serve_stream<S, F, B, E>(
    executor: Executor,
    stream: Box<dyn Stream>,
    limits: Limits,
    service: S,
) -> BoxFuture<'static, ()>
where
    S: Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Response<B>, E>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    E: Into<BoxError> + 'static,
{
    serve_any(executor, stream, limits, erase(service), None)
}

fn erase<S, F, B, E>(service: S) -> Service
where
    S: Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Response<B>, E>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    E: Into<BoxError> + 'static,
{
    Arc::new(move |request| {
        let boxed = |body: B| body.map_err(Into::into).boxed_unsync();
        Box::pin(service(request).map(move |result| Ok(result.map_err(Into::into)?.map(boxed))))
    })
}

/// A change tells a connection that its server shuts down. The server waits until each one has dropped it.
type Notice = Option<watch::Receiver<()>>;

/// Has one item, when the server shuts down. It keeps the notice until it is dropped.
fn shutdowns(notice: Notice) -> BoxStream<'static, ()> {
    let Some(notice) = notice else { return stream::pending().boxed() };
    let next = |mut notice: watch::Receiver<()>| async {
        notice.changed().await.ok().map(|()| ((), notice))
    };
    stream::unfold(notice, next).chain(stream::pending()).boxed()
}

/// Not generic, so that all programs share one compiled server.
fn serve_any(
    executor: Executor,
    stream: Box<dyn Stream>,
    limits: Limits,
    service: Service,
    notice: Notice,
) -> BoxFuture<'static, ()> {
    let mut shutdowns = shutdowns(notice);
    if !limits.accepts_http2 {
        return Box::pin(serve_http1(stream, limits, service, shutdowns));
    }
    Box::pin(async move {
        let peeking = async {
            match limits.idle_time {
                Some(limit) => timeout(limit, peek(stream)).await.unwrap_or(Ok(None)),
                None => peek(stream).await,
            }
        };
        let peeked = tokio::select! {
            biased;
            peeked = peeking => peeked,
            _ = shutdowns.next() => return,
        };
        match peeked {
            // Boxed, so that a connection of HTTP/1.1 does not need its memory.
            Ok(Some((stream, true))) => {
                serve_http2(executor, stream, limits, service, shutdowns).boxed().await
            }
            Ok(Some((stream, false))) => serve_http1(stream, limits, service, shutdowns).await,
            Ok(None) | Err(_) => {}
        }
    })
}

/// Serves a connection until it ends. After an error, the client sees the end too.
fn serve_http1(
    stream: Box<dyn Stream>,
    limits: Limits,
    service: Service,
    mut shutdowns: BoxStream<'static, ()>,
) -> impl Future<Output = ()> {
    let mut connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.idle_time)
        .max_buf_size(limits.buffer)
        .max_headers(HEADERS_MAX)
        .auto_date_header(false)
        .serve_connection(TokioIo::new(stream), service_fn(move |request| service(request)))
        .with_upgrades();
    poll_fn(move |cx| {
        if shutdowns.poll_next_unpin(cx).is_ready() {
            Pin::new(&mut connection).graceful_shutdown();
        }
        connection.poll_unpin(cx).map(drop)
    })
}

/// As [`serve_http1`]. Each request runs in a task of `executor`.
fn serve_http2(
    executor: Executor,
    stream: Box<dyn Stream>,
    limits: Limits,
    service: Service,
    mut shutdowns: BoxStream<'static, ()>,
) -> impl Future<Output = ()> {
    let (service, mut idle_periods) = match limits.idle_time {
        Some(limit) => track_idle_periods(pace(service), limit),
        None => (service, stream::pending().boxed()),
    };
    let mut builder = http2::Builder::new(StallLimit(executor.clone()));
    builder.max_concurrent_streams(STREAMS_MAX).max_send_buf_size(limits.buffer);
    Http2Limits::HTTP.apply_to_server(builder.auto_date_header(false));
    let mut connection =
        builder.serve_connection(TokioIo::new(stream), service_fn(move |request| service(request)));
    let mut is_closing = false;
    poll_fn(move |cx| {
        if shutdowns.poll_next_unpin(cx).is_ready() {
            Pin::new(&mut connection).graceful_shutdown();
        }
        while idle_periods.poll_next_unpin(cx).is_ready() {
            if std::mem::replace(&mut is_closing, true) {
                // The client has not confirmed the GOAWAY, or does not read the end of a response.
                return Poll::Ready(());
            }
            // A request that is already on its way still gets its response.
            Pin::new(&mut connection).graceful_shutdown();
        }
        connection.poll_unpin(cx).map(drop)
    })
}

/// Subjects the responses of `service` to [`StallLimit`].
fn pace(service: Service) -> Service {
    Arc::new(move |request| {
        let wrap = |body| Paced::new(body).boxed_unsync();
        Box::pin(service(request).map(move |result| Ok(result?.map(wrap))))
    })
}

/// Wraps `service`, and returns a stream with an item whenever no request was open for `limit`. hyper has
/// no idle timeout for HTTP/2.
fn track_idle_periods(service: Service, limit: Duration) -> (Service, BoxStream<'static, ()>) {
    // The channel has a receiver for each open request.
    let (open, begun) = (watch::Sender::new(()), Arc::new(Notify::new()));
    let periods = stream::unfold((open.clone(), begun.clone()), move |(open, begun)| async move {
        loop {
            open.closed().await;
            if timeout(limit, begun.notified()).await.is_err() {
                return Some(((), (open, begun)));
            }
        }
    });
    let service: Service = Arc::new(move |request| {
        let receiver = open.subscribe();
        begun.notify_one();
        // The body owns the receiver. `map_frame` would hide its length.
        let keep_receiver = move |error| {
            let _ = &receiver;
            error
        };
        let wrap = |body: UnsyncBoxBody<_, _>| body.map_err(keep_receiver).boxed_unsync();
        Box::pin(service(request).map(|result| Ok(result?.map(wrap))))
    });
    (service, periods.boxed())
}

#[cfg(test)]
mod tests {
    use harness_env::real::Machine;
    use http_body_util::Full;

    use super::*;
    use crate::Pool;

    #[tokio::test]
    async fn server_answers_two_requests_with_1000_headers_on_one_connection() {
        let machine = Machine::new("test", std::env::temp_dir());
        let env = machine.with_ip([127, 0, 0, 1].into()).env();
        let listener = env.listen_port(0).await.expect("a free port");
        let address = listener.local_addr();
        let tasks = env.tasks();
        let connections = env.tasks();
        tasks.spawn(async move {
            let echo = |request: Request<Incoming>| async move {
                Response::new(Full::new(Bytes::from(request.uri().path().to_owned())))
            };
            serve(&connections, listener, echo).await;
        });

        let pool = Pool::new(&env, 1, Duration::from_secs(1));
        let mut connection = pool.connect(address).await.expect("it listens");
        for path in ["/a", "/b"] {
            let request =
                (0..1000).fold(Request::get(path), |it, _| it.header("impersonate-group", "a"));
            let request = request.body(Full::default()).expect("a request");
            let response = connection.sender.send_request(request).await.expect("a response");
            let body = response.into_body().collect().await.expect("a body").to_bytes();
            assert_eq!(body, path);
            connection.release();
            connection = pool.take_idle(address).await.expect("the connection is kept");
        }
    }
}
