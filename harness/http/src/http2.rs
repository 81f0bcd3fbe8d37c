//! A client with one HTTP/2 connection, like Go's `net/http` with a server that speaks HTTP/2.
//!
//! If the connection ends, all its requests fail. The client sends no pings, so a connection that loses
//! its packets stays in use until TCP gives up or the program closes it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use harness_env::host::BoxFuture;
use harness_env::{Env, Lock, Tasks};
use http_body_util::Full;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::TokioIo;

/// An HTTP/2 connection to one server, opened on demand. Clones share it; dropping the last clone closes it.
#[derive(Clone)]
pub struct SharedConnection(Arc<Shared>);

struct Shared {
    env: Env,
    server: SocketAddr,
    /// The sender of the connection, and the tasks that own its socket.
    open: Lock<Option<(SendRequest<Full<Bytes>>, Tasks)>>,
    /// Held while a request connects, so that the others use its connection.
    connecting: tokio::sync::Mutex<()>,
}

impl SharedConnection {
    /// Returns a connection to `server` that is not open yet.
    pub fn new(env: &Env, server: SocketAddr) -> Self {
        let (open, connecting) = Default::default();
        SharedConnection(Arc::new(Shared { env: env.clone(), server, open, connecting }))
    }

    /// Returns a sender of requests. Connects if there is no connection, or if the last one has ended.
    ///
    /// # Errors
    /// As [`Env::connect`].
    pub fn sender(&self) -> BoxFuture<'_, io::Result<SendRequest<Full<Bytes>>>> {
        // Boxed for the same reason as `Pool::connect`.
        Box::pin(self.sender_or_connect())
    }

    async fn sender_or_connect(&self) -> io::Result<SendRequest<Full<Bytes>>> {
        let Shared { env, server, open, connecting } = &*self.0;
        let _connecting = connecting.lock().await;
        if let Some((sender, _)) = open.lock().as_ref().filter(|(sender, _)| !sender.is_closed()) {
            return Ok(sender.clone());
        }
        let (stream, tasks) = (TokioIo::new(env.connect(*server).await?), env.tasks());
        let (sender, driver) =
            handshake(tasks.executor(), stream).await.map_err(io::Error::other)?;
        // The requests report the same error.
        tasks.spawn(driver.map(drop));
        *open.lock() = Some((sender.clone(), tasks));
        Ok(sender)
    }

    /// Closes the connection. Its requests fail, and the next request opens a new one.
    pub fn close(&self) {
        self.0.open.lock().take();
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::net::IpAddr;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
    use std::time::Duration;

    use harness_env::local::LocalNet;
    use http::{Request, Response};
    use http_body_util::{BodyExt, StreamBody};
    use hyper::body::{Frame, Incoming};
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
        let mut sender = connection.sender().await.expect("it listens");
        sender.send_request(request).await.expect("a response").into_body()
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
            assert!(matches!(body.frame().await, Some(Err(_))));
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
}
