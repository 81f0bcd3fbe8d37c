//! Accepts client connections: gRPC on HTTP/2, and HTTP endpoints on HTTP/2 and HTTP/1.1, on one
//! port.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use harness_env::tasks::Executor;
use harness_env::{Env, Listener, Stream, Tasks};
use harness_http::{Http2Limits, peek};
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};

use super::authority::AuthorityRewriter;
use super::http::answer;
use super::{Api, routes};
use crate::profile::Disconnect;
use crate::server::shared::Shared;
use crate::server::slots::{Slot, Slots};
use crate::tls::Handshake;

/// What a listener serves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offer {
    All,
    /// Only gRPC.
    Calls,
    /// All but gRPC.
    Pages,
    /// `/metrics` and `/health`, also before the member is ready.
    Metrics,
}

/// A listener for clients.
pub(crate) struct Port {
    pub listener: Box<dyn Listener>,
    pub offer: Offer,
    pub tls: Option<Arc<dyn Handshake>>,
}

/// Serves clients once the member is ready, until it stops accepting.
pub(crate) async fn run(
    env: Env,
    shared: Arc<Shared>,
    Port { listener, offer, tls }: Port,
    slots: Arc<Slots>,
    connections: Arc<Tasks>,
) {
    shared.ready.wait(|ready| ready || offer == Offer::Metrics).await;
    let api = Arc::new(Api { shared: shared.clone(), env, health: Default::default() });
    loop {
        let accepted = tokio::select! {
            biased;
            _ = shared.stopping.wait(|stopping| stopping) => return,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok(stream) => {
                let Some(mut slot) = slots.take().await else { continue };
                let executor = connections.executor();
                let connection = Connection { api: api.clone(), offer, tls: tls.clone(), executor };
                let shared = shared.clone();
                connections.spawn(async move {
                    let served = tokio::select! {
                        biased;
                        () = disconnected(&shared) => return,
                        served = connection.serve(stream, &mut slot) => served,
                    };
                    if let Err(error) = served {
                        tracing::debug!(kind = "etcd.client.closed", %error, "a client connection ended");
                    }
                });
            }
            Err(error) => {
                tracing::debug!(kind = "etcd.client.accept", %error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Waits until the member stops, if its release then closes all connections at once.
async fn disconnected(shared: &Shared) {
    if shared.config.profile.disconnect() != Disconnect::AtOnce {
        return std::future::pending().await;
    }
    shared.stopping.wait(|stopping| stopping).await;
}

/// Waits until all connections have ended.
pub(crate) async fn drained(connections: &Tasks) {
    while !connections.is_empty() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

struct Connection {
    api: Arc<Api>,
    offer: Offer,
    tls: Option<Arc<dyn Handshake>>,
    /// An executor instead of the task set: this connection is a task in the set, and the set ends
    /// with its last owner.
    executor: Executor,
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;

impl Connection {
    async fn serve(self, stream: Box<dyn Stream>, slot: &mut Slot) -> Result<(), BoxError> {
        let opening = async {
            match &self.tls {
                Some(tls) => peek(tls.secure(&self.api.env, stream).await?).await,
                None => peek(stream).await,
            }
        };
        let peeked = slot.first_message(opening).await.unwrap_or(Ok(None));
        let Some((stream, is_http2)) = peeked? else { return Ok(()) };
        let (api, executor, offer) = (self.api.clone(), self.executor.clone(), self.offer);
        let service = service_fn(move |request: Request<Incoming>| {
            let (api, executor) = (api.clone(), executor.clone());
            async move {
                Ok::<_, Infallible>(match answer(&api.shared, offer, &request).await {
                    Some(page) => page,
                    None => routes::call(api, executor, request).await,
                })
            }
        });
        let stopping = self.api.shared.stopping.wait(|stopping| stopping);
        if is_http2 {
            let limit = self.api.shared.config.stream_limit(self.tls.is_some());
            let mut builder = hyper::server::conn::http2::Builder::new(self.executor.clone());
            builder.timer(TokioTimer::new()).auto_date_header(false).max_concurrent_streams(limit);
            if let Some((interval, timeout)) = self.api.shared.config.program.keepalive {
                builder.keep_alive_interval(interval).keep_alive_timeout(timeout);
            }
            Http2Limits::GRPC.apply_to_server(&mut builder);
            let connection =
                builder.serve_connection(TokioIo::new(AuthorityRewriter::new(stream)), service);
            let mut connection = std::pin::pin!(connection);
            tokio::select! {
                biased;
                done = connection.as_mut() => return Ok(done?),
                _ = stopping => connection.as_mut().graceful_shutdown(),
            }
            Ok(connection.await?)
        } else {
            let connection = hyper::server::conn::http1::Builder::new()
                .timer(TokioTimer::new())
                .auto_date_header(false)
                .serve_connection(TokioIo::new(stream), service);
            let mut connection = std::pin::pin!(connection);
            tokio::select! {
                biased;
                done = connection.as_mut() => return Ok(done?),
                _ = stopping => connection.as_mut().graceful_shutdown(),
            }
            Ok(connection.await?)
        }
    }
}
