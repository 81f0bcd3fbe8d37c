//! A client with one HTTP/2 connection, like Go's `net/http` with a server that speaks HTTP/2.
//!
//! If the connection ends, the requests that it has sent fail. Without a health check, a connection that
//! loses its packets stays in use until TCP gives up or the program closes it.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use harness_env::host::BoxFuture;
use harness_env::{Env, Lock, Tasks};
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioIo, TokioTimer};

use crate::{Http2Limits, dial};

/// The attempts of a request: a GOAWAY rejects the first, hyper notices the GOAWAY at the second, and the third
/// uses a new connection.
const ATTEMPTS_MAX: u32 = 3;

/// Detects a dead connection with pings, like `ReadIdleTimeout` and `PingTimeout` in Go's HTTP/2 transport.
#[derive(Clone, Copy, Debug)]
pub struct HealthCheck {
    /// The client sends a ping after receiving nothing for this long.
    pub read_idle: Duration,
    /// It closes the connection if the ping stays unanswered for this long.
    pub ping_timeout: Duration,
}

/// An HTTP/2 connection to one server, opened on demand. Clones share it; dropping the last clone closes it.
#[derive(Clone)]
pub struct SharedConnection(Arc<Shared>);

struct Shared {
    env: Env,
    server: SocketAddr,
    health_check: Option<HealthCheck>,
    /// The sender of the newest connection.
    sender: Lock<Option<SendRequest<Full<Bytes>>>>,
    /// The tasks that own the sockets. After a GOAWAY, a connection stays open until its responses end.
    tasks: Lock<Tasks>,
    /// Held while a request connects, so that the others use its connection.
    connecting: tokio::sync::Mutex<()>,
}

impl SharedConnection {
    /// Returns a connection to `server` that is not open yet.
    pub fn new(env: &Env, server: SocketAddr) -> Self {
        SharedConnection::with_health_check(env, server, None)
    }

    /// Like [`SharedConnection::new`], with an optional health check.
    pub fn with_health_check(
        env: &Env,
        server: SocketAddr,
        health_check: Option<HealthCheck>,
    ) -> Self {
        let (sender, connecting) = Default::default();
        let tasks = Lock::new(env.tasks());
        SharedConnection(Arc::new(Shared {
            env: env.clone(),
            server,
            health_check,
            sender,
            tasks,
            connecting,
        }))
    }

    /// Sends a request and returns when the head of its response arrives. Connects if no connection accepts
    /// requests. Like Go's transport (`canRetryError`), it repeats a request that was not sent or that a
    /// GOAWAY has rejected.
    ///
    /// # Errors
    /// The outer error is that of [`dial`] with `dial_timeout`. The inner error is that of the request.
    pub fn send(
        &self,
        request: Request<Full<Bytes>>,
        dial_timeout: Duration,
    ) -> BoxFuture<'_, io::Result<hyper::Result<Response<Incoming>>>> {
        // Boxed for the same reason as `Pool::connect`.
        Box::pin(async move {
            let mut attempt = 1;
            loop {
                let mut sender = dial(dial_timeout, self.sender()).await?;
                let failure = match sender.try_send_request(request.clone()).await {
                    Ok(response) => return Ok(Ok(response)),
                    Err(failure) => failure,
                };
                let is_unprocessed = failure.message().is_some() || is_go_away(failure.error());
                if !is_unprocessed || attempt == ATTEMPTS_MAX {
                    return Ok(Err(failure.into_error()));
                }
                attempt += 1;
            }
        })
    }

    async fn sender(&self) -> io::Result<SendRequest<Full<Bytes>>> {
        let Shared { env, server, health_check, sender, tasks, connecting } = &*self.0;
        let _connecting = connecting.lock().await;
        if let Some(open) = sender.lock().as_ref().filter(|it| !it.is_closed()) {
            return Ok(open.clone());
        }
        let stream = TokioIo::new(env.connect(*server).await?);
        let executor = tasks.lock().executor();
        let mut builder = Builder::new(executor.clone());
        Http2Limits::HTTP.apply_to_client(&mut builder);
        if let Some(check) = health_check {
            builder
                .timer(TokioTimer::new())
                .keep_alive_interval(check.read_idle)
                .keep_alive_timeout(check.ping_timeout)
                .keep_alive_while_idle(true);
        }
        let (open, driver) = builder.handshake(stream).await.map_err(io::Error::other)?;
        // The requests report the same error.
        tasks.lock().spawn(driver.map(drop));
        *sender.lock() = Some(open.clone());
        Ok(open)
    }

    /// Closes all connections. The requests that they have sent fail, and the next request opens a new one.
    pub fn close(&self) {
        self.0.sender.lock().take();
        *self.0.tasks.lock() = self.0.env.tasks();
    }
}

/// Returns whether a GOAWAY of the server excludes the request from those that it processes (RFC 9113, section 6.8).
///
/// This needs a runtime with one thread. Otherwise hyper can report the same error for a request that it has just sent.
fn is_go_away(error: &hyper::Error) -> bool {
    let error = error.source().and_then(|source| source.downcast_ref::<h2::Error>());
    error.is_some_and(|it| it.is_go_away() && it.is_remote())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::net::IpAddr;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use harness_env::Stream;
    use harness_env::local::LocalNet;
    use http_body_util::{BodyExt, StreamBody};
    use hyper::body::Frame;
    use tokio::task::yield_now;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::{Limits, serve_within};

    const IDLE_TIME: Duration = Duration::from_secs(90);

    /// Starts a server whose responses never end, behind a proxy that counts its connections.
    async fn start(tasks: &Tasks, env: &Env) -> (SharedConnection, Arc<AtomicUsize>) {
        let listener = env.listen_port(80).await.expect("a free port");
        let proxy = env.listen_port(81).await.expect("a free port");
        let (server, connections) = (listener.local_addr(), env.tasks());
        tasks.spawn(async move {
            let idle_time = Some(IDLE_TIME);
            let limits = Limits { accepts_http2: true, idle_time, ..Limits::default() };
            let endless = |_| async {
                let frames = futures_util::stream::pending::<Result<Frame<Bytes>, Infallible>>();
                Ok::<_, Infallible>(Response::new(StreamBody::new(frames)))
            };
            serve_within(&connections, listener, limits, endless).await;
        });
        let connection = SharedConnection::new(env, proxy.local_addr());
        let count = Arc::new(AtomicUsize::new(0));
        let (env, accepted, copies) = (env.clone(), count.clone(), env.tasks());
        tasks.spawn(async move {
            while let Ok(mut client) = proxy.accept().await {
                accepted.fetch_add(1, Relaxed);
                let mut server = env.connect(server).await.expect("it listens");
                copies.spawn(async move {
                    let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
                });
            }
        });
        (connection, count)
    }

    async fn get(connection: &SharedConnection) -> Incoming {
        let request = Request::get("http://server/").body(Full::default()).expect("a request");
        let response = connection.send(request, Duration::from_secs(1)).await.expect("it listens");
        response.expect("a response").into_body()
    }

    #[tokio::test(start_paused = true)]
    async fn requests_share_one_connection_and_fail_when_it_is_closed() {
        let env = LocalNet::default().env("test", IpAddr::from([10, 0, 0, 1]), None);
        let tasks = env.tasks();
        let (connection, count) = start(&tasks, &env).await;
        let bodies = tokio::join!(get(&connection), get(&connection), get(&connection));
        assert_eq!(count.load(Relaxed), 1);
        connection.close();
        for mut body in [bodies.0, bodies.1, bodies.2] {
            std::assert_matches!(body.frame().await, Some(Err(_)));
        }
        drop(get(&connection).await);
        assert_eq!(count.load(Relaxed), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn server_closes_a_connection_only_after_the_idle_time_without_requests() {
        let env = LocalNet::default().env("test", IpAddr::from([10, 0, 0, 1]), None);
        let tasks = env.tasks();
        let (connection, count) = start(&tasks, &env).await;
        let mut watch = get(&connection).await;
        assert!(timeout(3 * IDLE_TIME, watch.frame()).await.is_err(), "the response continues");
        drop(watch);
        let second = Duration::from_secs(1);
        for (pause, connections) in
            [(IDLE_TIME - second, 1), (IDLE_TIME - second, 1), (IDLE_TIME + second, 2)]
        {
            sleep(pause).await;
            drop(get(&connection).await);
            assert_eq!(count.load(Relaxed), connections);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn request_that_the_server_accepted_before_its_goaway_is_not_repeated() {
        let env = LocalNet::default().env("test", IpAddr::from([10, 0, 0, 1]), None);
        let listener = env.listen_port(80).await.expect("a free port");
        let connection = SharedConnection::new(&env, listener.local_addr());
        let server = async {
            let stream = listener.accept().await.expect("a client");
            let mut server = h2::server::handshake(stream).await.expect("a preface");
            let _unanswered = server.accept().await;
            server.abrupt_shutdown(h2::Reason::NO_ERROR);
            while server.accept().await.is_some() {}
        };
        let request = Request::post("http://server/").body(Full::default()).expect("a request");
        let (sent, ()) =
            tokio::join!(timeout(IDLE_TIME, connection.send(request, IDLE_TIME)), server);
        std::assert_matches!(sent, Ok(Ok(Err(_))));
        assert!(timeout(IDLE_TIME, listener.accept()).await.is_err(), "no second connection");
    }

    /// Answers one request with an endless response, and sends GOAWAY after [`IDLE_TIME`].
    async fn answer_and_go_away(stream: Box<dyn Stream>) {
        let mut server = h2::server::handshake(stream).await.expect("a preface");
        let (_, mut respond) = server.accept().await.expect("open").expect("a request");
        let _body = respond.send_response(Response::new(()), false).expect("open");
        assert!(timeout(IDLE_TIME, server.accept()).await.is_err(), "no second request");
        server.graceful_shutdown();
        while let Some(Ok((_, mut respond))) = server.accept().await {
            respond.send_response(Response::new(()), true).expect("open");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn goaway_fails_neither_a_new_request_nor_an_open_response() {
        // The number of yields moves the request across the steps of the shutdown.
        for yields in 0..4 {
            let env = LocalNet::default().env("test", IpAddr::from([10, 0, 0, 1]), None);
            let listener = env.listen_port(80).await.expect("a free port");
            let connection = SharedConnection::new(&env, listener.local_addr());
            let (tasks, connections) = (env.tasks(), env.tasks());
            tasks.spawn(async move {
                while let Ok(stream) = listener.accept().await {
                    connections.spawn(answer_and_go_away(stream));
                }
            });
            let mut watch = get(&connection).await;
            sleep(IDLE_TIME).await;
            for _ in 0..yields {
                yield_now().await;
            }
            drop(get(&connection).await);
            assert!(timeout(IDLE_TIME, watch.frame()).await.is_err(), "the response continues");
            connection.close();
            std::assert_matches!(watch.frame().await, Some(Err(_)));
        }
    }
}
