//! The plain port of a real apiserver: an authenticating proxy in its own process.
//!
//! As at the plain port of ours, a request without a token is one of an administrator, whose name can be in
//! `X-Remote-User`. The port opens when the apiserver is ready, and reaches it over its loopback interface, so it adds
//! no latency and no fault can separate the two.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness_env::tasks::Executor;
use harness_env::{Env, Lock, Stream};
use harness_http::Limits;
use harness_vtime::Interface;
use http::header::{AUTHORIZATION, HOST, TRANSFER_ENCODING};
use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, Uri, Version};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::rt::Executor as _;
use hyper_util::rt::TokioIo;
use mini_apiserver::kubelet::server::tunnel;
use mini_apiserver::tls::Connector;
use tokio::time::sleep;

use super::{SECURE_PORT, SERVER_NAME};

const USER: &str = "x-remote-user";
const GROUP: &str = "x-remote-group";
const READY_INTERVAL: Duration = Duration::from_millis(250);

pub(super) type Failure = Box<dyn Error + Send + Sync>;
pub(super) type Body = UnsyncBoxBody<Bytes, hyper::Error>;
type Sender = SendRequest<Full<Bytes>>;

pub(super) struct Front {
    pub env: Env,
    pub executor: Executor,
    pub interface: Interface,
    pub connector: Connector,
    /// The open connections. Those of watches are not ready for a request.
    pub connections: Lock<Vec<Sender>>,
}

impl Front {
    /// Serves until it is dropped.
    pub async fn serve(self: Arc<Self>, port: u16) {
        while self.get("/readyz").await.is_err() {
            sleep(READY_INTERVAL).await;
        }
        let listener = self.env.listen_port(port).await.expect("a machine has one apiserver");
        let (tasks, limits) =
            (self.env.tasks(), Limits { accepts_http2: true, ..Limits::default() });
        let answer = move |request: Request<Incoming>| {
            let front = self.clone();
            async move {
                let (head, body) = request.into_parts();
                front.send(head, body.collect().await?.to_bytes()).await
            }
        };
        harness_http::serve_within(&tasks, listener, limits, answer).await;
    }

    /// Reads a page as an administrator.
    pub async fn get(&self, path: &str) -> Result<Bytes, Failure> {
        let response = self.send(Request::get(path).body(())?.into_parts().0, Bytes::new()).await?;
        match response.status() {
            StatusCode::OK => Ok(response.into_body().collect().await?.to_bytes()),
            status => Err(format!("{path}: status {status}").into()),
        }
    }

    async fn send(&self, mut head: Parts, body: Bytes) -> Result<Response<Body>, Failure> {
        let is_stream = is_stream(&head.uri);
        head.uri = head.uri.path_and_query().map_or("/", |it| it.as_str()).parse()?;
        head.version = Version::HTTP_11;
        head.headers.remove(TRANSFER_ENCODING);
        head.headers.entry(HOST).or_insert(HeaderValue::from_static(SERVER_NAME));
        if head.headers.contains_key(AUTHORIZATION) {
            head.headers.remove(USER);
        } else {
            head.headers.entry(USER).or_insert(HeaderValue::from_static("admin"));
            head.headers.insert(GROUP, HeaderValue::from_static("system:masters"));
        }
        let mut sender = self.connection().await?;
        let response = exchange(&self.executor, &mut sender, head, body).await?;
        self.connections.lock().push(sender);
        if is_stream || response.status() == StatusCode::SWITCHING_PROTOCOLS {
            return Ok(response);
        }
        // Go leaves out the length of a long answer, by which the gateway tells it from a watch.
        let (mut head, body) = response.into_parts();
        head.headers.remove(TRANSFER_ENCODING);
        Ok(Response::from_parts(head, full(body.collect().await?.to_bytes())))
    }

    async fn connection(&self) -> Result<Sender, Failure> {
        let idle = {
            let mut open = self.connections.lock();
            open.retain(|it| !it.is_closed());
            open.iter().rposition(Sender::is_ready).map(|index| open.remove(index))
        };
        if let Some(sender) = idle {
            return Ok(sender);
        }
        let stream = self.interface.connect(SECURE_PORT)?;
        handshake(&self.executor, self.connector.connect(&self.env, stream, SERVER_NAME).await?)
            .await
    }
}

pub(super) async fn handshake(
    executor: &Executor,
    stream: Box<dyn Stream>,
) -> Result<Sender, Failure> {
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    executor.execute(async move { drop(connection.with_upgrades().await) });
    Ok(sender)
}

/// Passes a request on. If the server switches the protocol, the two connections are joined.
pub(super) async fn exchange(
    executor: &Executor,
    sender: &mut Sender,
    mut head: Parts,
    body: Bytes,
) -> Result<Response<Body>, Failure> {
    let upgrade = head.extensions.remove();
    let mut response = sender.send_request(Request::from_parts(head, Full::new(body))).await?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        executor.execute(tunnel(upgrade, response.extensions_mut().remove()));
    }
    Ok(response.map(BodyExt::boxed_unsync))
}

pub(super) fn full(content: impl Into<Bytes>) -> Body {
    Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()
}

/// Returns whether the answer to a request has no end.
fn is_stream(uri: &Uri) -> bool {
    let mut parameters = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let is_on = |value: &str| value != "0" && !value.eq_ignore_ascii_case("false");
    uri.path().contains("/watch/")
        || parameters.any(|(name, value)| matches!(&*name, "watch" | "follow") && is_on(&value))
}

#[test]
fn watches_and_followed_logs_are_streams() {
    for (uri, expected) in [
        ("/api/v1/pods?limit=1&watch=true", true),
        ("/api/v1/pods?watch=1", true),
        ("/api/v1/watch/pods", true),
        ("/api/v1/namespaces/a/pods/b/log?follow=True", true),
        ("/api/v1/pods?watch=false", false),
        ("/api/v1/pods?labelSelector=watch%3Dtrue", false),
    ] {
        assert_eq!(is_stream(&uri.parse().expect("a path")), expected, "{uri}");
    }
}
