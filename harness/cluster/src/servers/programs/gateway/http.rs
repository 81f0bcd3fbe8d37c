//! Forwards HTTP/1 requests, and repeats those that are safe to repeat.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use harness_env::pattern::matches_pattern;
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING, UPGRADE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use hyper::body::{Body as _, Frame, Incoming};
use hyper::client::conn::http1::SendRequest;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::relay::relay;
use super::{Destination, Gateway, spawn};
use crate::model::message::{hide, without_ids};
use crate::state::disturbance::{Lasting, disturbance};
use crate::state::report::report;
use crate::state::world;

/// A body without a length that pauses this long is a stream. What has come is then passed on.
const STREAM_PAUSE: Duration = Duration::from_millis(20);
/// An imitation leaves out shorter delays.
const DELAY_MIN: Duration = Duration::from_millis(50);

type Body = StreamBody<stream::LocalBoxStream<'static, hyper::Result<Frame<Bytes>>>>;

pub(super) fn is_request(start: &[u8]) -> bool {
    let mut request = httparse::Request::new(&mut []);
    let parsed = request.parse(start);
    request.method.is_some() && matches!(parsed, Ok(_) | Err(httparse::Error::TooManyHeaders))
}

/// `waited` is the time that the server has taken to accept its connection.
pub(super) async fn serve(
    gateway: &Rc<Gateway>,
    (client, server): (TcpStream, TcpStream),
    to: Destination,
    waited: Duration,
) {
    let idle = handshake(server).await.ok().into();
    let proxy = &Proxy { gateway: gateway.clone(), to, idle, waited: waited.into() };
    let mut builder = hyper::server::conn::http1::Builder::new();
    builder.preserve_header_case(true).auto_date_header(false);
    let service = service_fn(|request| proxy.answer(request));
    // The log has whatever has gone wrong.
    _ = builder.serve_connection(TokioIo::new(client), service).with_upgrades().await;
}

async fn handshake(server: TcpStream) -> io::Result<SendRequest<Full<Bytes>>> {
    let mut builder = hyper::client::conn::http1::Builder::new();
    let handshake = builder.preserve_header_case(true).handshake(TokioIo::new(server));
    let (sender, connection) = handshake.await.map_err(io::Error::other)?;
    spawn(connection.with_upgrades());
    Ok(sender)
}

/// Serves one connection of the suite.
struct Proxy {
    gateway: Rc<Gateway>,
    to: Destination,
    idle: RefCell<Option<SendRequest<Full<Bytes>>>>,
    waited: Cell<Duration>,
}

struct Answer {
    response: Response<Body>,
    is_error: bool,
}

impl Proxy {
    /// An error closes the suite's connection.
    async fn answer(&self, request: Request<Incoming>) -> io::Result<Response<Body>> {
        let (mut head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        // Java's client offers HTTP/2, which would hide all errors.
        if head.headers.get(UPGRADE).is_some_and(|it| it == "h2c") {
            head.headers.remove(UPGRADE);
        }
        let mut request = Request::from_parts(head, Full::new(body));
        let upgrade = hyper::upgrade::on(&mut request);
        let (began, _waiting) = (world().now() - self.waited.take(), self.gateway.log.wait());
        let (index, entry) =
            self.gateway.log.request(began, label(&request), !request.method().is_safe());
        let script =
            self.gateway.script(|pass, counts| Some((pass.exchanges.get(index)?.clone(), counts)));
        // Nobody knows whether the time has passed before or after the request's effect.
        let delay = async || {
            if let Some((exchange, _)) = script.as_ref().filter(|(it, _)| it.delay >= DELAY_MIN) {
                let _fault = Lasting::begin(None);
                sleep(exchange.delay).await;
            }
        };
        delay().await;
        let mut result = match &script {
            Some((exchange, false)) if exchange.is_error => {
                Err(io::ErrorKind::ConnectionReset.into())
            }
            _ => self.forward(&request, || entry.update(|it| it.is_repeated = true)).await,
        };
        delay().await;
        if let Some((exchange, _)) = script.filter(|(it, _)| it.is_error) {
            let mut response = Response::new(StreamBody::new(stream::empty().boxed_local()));
            let status = exchange.status.ok_or(io::ErrorKind::ConnectionReset)?;
            *response.status_mut() = StatusCode::from_u16(status).expect("a server has sent it");
            result = Ok(Answer { response, is_error: true });
        }
        let Answer { mut response, is_error } = result?;
        entry.update(|it| (it.status, it.is_error) = (Some(response.status().as_u16()), is_error));
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            let (gateway, to, server) =
                (self.gateway.clone(), self.to.clone(), hyper::upgrade::on(&mut response));
            spawn(async move {
                relay(&gateway, TokioIo::new(upgrade.await?), TokioIo::new(server.await?), &to)
                    .await;
                hyper::Result::Ok(())
            });
        }
        Ok(response)
    }

    async fn forward(
        &self,
        request: &Request<Full<Bytes>>,
        on_repeat: impl Fn(),
    ) -> io::Result<Answer> {
        let is_safe = is_safe(request, &self.gateway.rules.repeats);
        let mut repeats = 0;
        loop {
            let sender = self.sender().await?;
            let result = self.gateway.in_time(self.attempt(sender, request.clone())).await;
            let problem = match &result {
                Ok(Answer { is_error: false, .. }) => return result,
                Ok(answer) => format!("an error with status {}", answer.response.status().as_u16()),
                Err(_) => "no answer".to_owned(),
            };
            let line = hide(&format!("{} {}", request.method(), request.uri().path()));
            if !is_safe || !self.gateway.wait_to_repeat(repeats).await {
                report().detail(format!("{} gets {problem} for {line}", self.gateway.host));
                return result;
            }
            report().detail(format!("the gateway repeats {line} after {problem}"));
            on_repeat();
            repeats += 1;
        }
    }

    async fn sender(&self) -> io::Result<SendRequest<Full<Bytes>>> {
        if let Some(mut sender) = self.idle.take()
            && sender.ready().await.is_ok()
        {
            return Ok(sender);
        }
        handshake(self.gateway.connect(&self.to).await?).await
    }

    async fn attempt(
        &self,
        mut sender: SendRequest<Full<Bytes>>,
        request: Request<Full<Bytes>>,
    ) -> io::Result<Answer> {
        let began = world().now();
        let (head, mut body) =
            sender.send_request(request).await.map_err(io::Error::other)?.into_parts();
        let has_length = head.headers.contains_key(CONTENT_LENGTH) || body.is_end_stream();
        let mut frames = Vec::new();
        let is_stream = loop {
            match timeout(STREAM_PAUSE, body.frame()).await {
                Ok(Some(frame)) => frames.push(frame.map_err(io::Error::other)?),
                Ok(None) => break false,
                Err(_) if has_length || disturbance().borrow().is_active() => {}
                Err(_) => break true,
            }
        };
        self.idle.replace(Some(sender));
        // Only the end of the connection ends such a body, so a fault can cut it unnoticed.
        let can_be_cut = !has_length
            && !head.headers.contains_key(TRANSFER_ENCODING)
            && disturbance().borrow().calm_at(Duration::from_nanos(1)) > began;
        let bytes = Vec::from_iter(frames.iter().filter_map(Frame::data_ref).flatten().copied());
        let is_error = can_be_cut || is_error(head.status, &bytes);
        let entry = is_stream.then(|| self.gateway.log.connection(&self.to, None));
        entry.iter().for_each(|entry| entry.update(|it| it.is_subscription = true));
        let rest = BodyStream::new(body).inspect(move |frame| {
            if let (Some(entry), Err(_)) = (&entry, frame) {
                entry.update(|it| it.error = Some((world().now(), "was closed")));
            }
        });
        let body = StreamBody::new(stream::iter(frames).map(Ok).chain(rest).boxed_local());
        Ok(Answer { response: Response::from_parts(head, body), is_error })
    }
}

fn is_safe<B>(request: &Request<B>, patterns: &[(String, bool)]) -> bool {
    let (method, headers) = (request.method(), request.headers());
    let line = format!("{method} {}", request.uri().path());
    let named =
        patterns.iter().rfind(|(it, _)| matches_pattern(it, &line) || it == method.as_str());
    let is_conditional = headers.keys().any(|name| name.as_str().starts_with("if-"));
    let by_standard = method.is_safe()
        || ([Method::PUT, Method::DELETE].contains(method) && !is_conditional)
        || headers.contains_key("idempotency-key");
    named.map_or(by_standard, |(_, is_safe)| *is_safe)
}

/// Returns whether a response says that the service could not do its work. GraphQL and JSON-RPC say so in its body.
fn is_error(status: StatusCode, body: &[u8]) -> bool {
    let names_error = |document: Value| {
        [&document["error"], &document["errors"][0]]
            .iter()
            .any(|it| it.is_object() || it.as_str().is_some_and(|it| !it.is_empty()))
    };
    status.is_server_error()
        || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status)
        || (status.is_success() && serde_json::from_slice(body).is_ok_and(names_error))
}

/// Returns a pattern for the request, without the IDs in its path.
fn label<B>(request: &Request<B>) -> String {
    hide(&without_ids(&format!("{} {}", request.method(), request.uri().path())))
}

#[test]
fn only_idempotent_and_named_requests_are_repeated() {
    let patterns = [("POST /search*", true), ("GET /pop", false), ("PATCH", true)];
    let patterns = patterns.map(|(pattern, is_safe)| (pattern.to_owned(), is_safe));
    for (method, path, header, expected) in [
        ("GET", "/a", "if-none-match", true),
        ("GET", "/pop?n=1", "host", false),
        ("PUT", "/a", "host", true),
        ("PUT", "/a", "If-Match", false),
        ("DELETE", "/a", "host", true),
        ("POST", "/a", "host", false),
        ("POST", "/a", "Idempotency-Key", true),
        ("POST", "/search/a", "host", true),
        ("PATCH", "/a", "host", true),
    ] {
        let request =
            Request::builder().method(method).uri(path).header(header, "x").body(()).unwrap();
        assert_eq!(is_safe(&request, &patterns), expected, "{method} {path} {header}");
    }
}

#[test]
fn error_is_a_status_or_a_key_of_the_body() {
    for (status, body, expected) in [
        (503, "", true),
        (429, "", true),
        (404, r#"{"error": "no such order"}"#, false),
        (200, r#"{"errors": [{"message": "down"}], "data": null}"#, true),
        (200, r#"{"error": {"code": -32603}}"#, true),
        (200, r#"{"errors": [], "error": null}"#, false),
        (200, r#"{"error": "", "errors": 0}"#, false),
        (200, "[1]", false),
    ] {
        assert_eq!(
            is_error(StatusCode::from_u16(status).unwrap(), body.as_bytes()),
            expected,
            "{body}"
        );
    }
}
