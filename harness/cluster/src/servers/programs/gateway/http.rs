//! Forwards HTTP/1 requests, and repeats those that are safe to repeat. Without a fault, it changes nothing.

use std::future::pending;
use std::io::{self, ErrorKind};
use std::time::Duration;

use harness_env::pattern::matches_pattern;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::time::sleep;

use super::framing::{Head, Message};
use super::log::Request;
use super::refusals::{self, Reading};
use super::relay::relay;
use super::transfer::{Attempt, Peer, State, Upload};
use super::{Destination, Gateway};
use crate::model::message::{hide, without_ids};
use crate::model::suite::{Protocol, Refusal, Role};
use crate::state::disturbance::{Lasting, disturbance};
use crate::state::report::report;
use crate::state::{config, world};

/// An imitation leaves out shorter delays.
const DELAY_MIN: Duration = Duration::from_millis(50);
/// In an outage, further requests with one name take a second each, so that endless retries reach the suite's timeout.
const QUICK_REFUSALS: usize = 50;
const READING_METHODS: [&str; 5] = ["GET", "HEAD", "OPTIONS", "QUERY", "TRACE"];

/// Serves one connection of the suite.
struct Proxy<'a> {
    gateway: &'a Gateway,
    to: &'a Destination,
    idle: Option<Peer>,
    waited: Duration,
}

/// What follows an exchange.
enum Next {
    Request,
    Tunnel,
    Close,
}

/// `waited` is the time that the server has taken to accept its connection.
pub(super) async fn serve(
    gateway: &Gateway,
    (client, server): (TcpStream, TcpStream),
    to: &Destination,
    waited: Duration,
) -> io::Result<()> {
    let mut proxy = Proxy { gateway, to, idle: Some(Peer::new(server)), waited };
    let mut client = Peer::new(client);
    while let Some(mut request) = proxy.next_request(&mut client).await? {
        // Java's client offers HTTP/2, which would hide all errors.
        if request.head.field("upgrade") == Some("h2c") {
            request.remove_field("upgrade");
        }
        let (head, upload) = (request.head.clone(), Upload::new(request));
        let next = match head.method.is_empty() {
            true => Next::Tunnel,
            false => tokio::select! {
                biased;
                () = upload.receive(&mut client.input) => Next::Close,
                next = proxy.answer(&head, &upload, &mut client.output) => next?,
            },
        };
        match next {
            Next::Request => {}
            Next::Close => break,
            Next::Tunnel => {
                relay(gateway, client.into_stream(), proxy.server().await?.into_stream(), to).await;
                break;
            }
        }
    }
    Ok(())
}

impl Proxy<'_> {
    /// Returns `None` if either side has ended the connection.
    async fn next_request(&mut self, client: &mut Peer) -> io::Result<Option<Message>> {
        loop {
            if let Some(request) = Message::request(&mut client.input.bytes) {
                return Ok(Some(request));
            }
            let farewell = async {
                let Some(server) = &mut self.idle else { return pending().await };
                _ = server.input.fill().await;
                server.input.bytes.split()
            };
            tokio::select! {
                biased;
                bytes = farewell => {
                    // A fault can be its cause, which the suite is not to notice.
                    if disturbance().borrow().first_start().is_none() {
                        return client.output.write_all(&bytes).await.map(|()| None);
                    }
                    self.idle = None;
                }
                has_more = client.input.fill() => if !has_more? { return Ok(None) },
            }
        }
    }

    async fn server(&mut self) -> io::Result<Peer> {
        match self.idle.take() {
            Some(server) => Ok(server),
            None => self.gateway.connect(self.to).await.map(Peer::new),
        }
    }

    /// An error closes the suite's connection.
    async fn answer(
        &mut self,
        head: &Head,
        upload: &Upload,
        client: &mut OwnedWriteHalf,
    ) -> io::Result<Next> {
        let (began, waiting) =
            (world().now() - std::mem::take(&mut self.waited), self.gateway.log.wait());
        let label = hide(&without_ids(&format!("{} {}", head.method, head.path)));
        let request =
            self.gateway.log.request(began, label, !READING_METHODS.contains(&&*head.method));
        self.gateway.log.speaks(Protocol::Http);
        if matches!(config().guidance.role, Role::Outage) {
            sleep(Duration::from_secs((request.refusal.earlier >= QUICK_REFUSALS).into())).await;
            return refuse(500, client).await;
        }
        let script = self
            .gateway
            .script(|pass, arrive| Some((pass.exchanges.get(request.index)?.clone(), arrive)));
        let (script, failed_attempts_arrive) = script.unwrap_or_default();
        // Nobody knows whether the time has passed before or after the request's effect.
        let delay = async || {
            if script.delay >= DELAY_MIN {
                let _fault = Lasting::begin(None);
                sleep(script.delay).await;
            }
        };
        delay().await;
        let failed_attempts = script.repeats + u32::from(script.is_error);
        for _ in (0..failed_attempts).filter(|_| failed_attempts_arrive) {
            let server = self.server().await?;
            _ = self.gateway.in_time(upload.attempt(server, client, true)).await;
        }
        if script.is_error {
            delay().await;
            return refuse(script.status.ok_or(ErrorKind::ConnectionReset)?, client).await;
        }
        let (mut attempt, is_error) = self.forward(head, upload, client, &request).await?;
        delay().await;
        // An imitation ends the connection in place of a broken response.
        let status = (attempt.state != State::Broken).then_some(attempt.response.head.status);
        request.entry.update(|it| (it.status, it.is_error) = (status, is_error));
        let Request { entry, refusal, .. } = request;
        drop((entry, waiting));

        let stream =
            (attempt.state == State::Streaming).then(|| self.gateway.log.subscription(self.to));
        upload.deliver(&mut attempt, client).await?;
        match stream {
            Some(stream) if attempt.state == State::Broken => stream.note("was closed"),
            Some(stream) if self.is_error(&attempt, refusal) => {
                stream.note("has returned an error")
            }
            _ => {}
        }
        let next = match () {
            () if attempt.response.head.opens_tunnel(&head.method) => Next::Tunnel,
            () if upload.keeps_connection(&attempt.response) => Next::Request,
            () => Next::Close,
        };
        self.idle = upload.reuse(attempt);
        Ok(next)
    }

    /// Returns the last attempt, and whether its response is an error.
    async fn forward(
        &mut self,
        head: &Head,
        upload: &Upload,
        client: &mut OwnedWriteHalf,
        request: &Request,
    ) -> io::Result<(Attempt, bool)> {
        let (gateway, mut repeats) = (self.gateway, 0);
        loop {
            let server = self.server().await?;
            let has_stopped = self.to.watch_server();
            let result = gateway.in_time(upload.attempt(server, client, repeats > 0)).await;
            let problem = match &result {
                Err(_) => "no answer".to_owned(),
                // Only the end of the connection ends some bodies, so a crash can cut them unnoticed.
                Ok(it)
                    if it.state == State::Broken
                        || it.response.ends_with_connection() && has_stopped() =>
                {
                    "a part of an answer".to_owned()
                }
                Ok(it) if self.is_error(it, request.refusal.clone()) => {
                    format!("an error with status {}", it.response.head.status)
                }
                Ok(_) => return Ok((result?, false)),
            };
            let line = hide(&format!("{} {}", head.method, head.path));
            if !is_safe(head, &gateway.rules.repeats) || !gateway.wait_to_repeat(repeats).await {
                if disturbance().borrow().first_start().is_some() {
                    report().detail(format!("{} gets {problem} for {line}", gateway.host));
                }
                return Ok((result?, true));
            }
            report().detail(format!("the gateway repeats {line} after {problem}"));
            repeats += 1;
            request.entry.update(|it| it.repeats = repeats);
        }
    }

    /// `refusal` names the request.
    fn is_error(&self, attempt: &Attempt, refusal: Refusal) -> bool {
        let log = &self.gateway.log;
        match refusals::read(&attempt.response) {
            Reading::Refusal(text) => log.is_error(Refusal { text, ..refusal }),
            Reading::Unreadable if attempt.state == State::Complete => {
                log.connection(self.to, None)
                    .note("can hide errors in a response that cannot be read");
                false
            }
            Reading::Unreadable | Reading::Answer => false,
        }
    }
}

async fn refuse(status: u16, client: &mut OwnedWriteHalf) -> io::Result<Next> {
    let response =
        format!("HTTP/1.1 {status} Error\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    client.write_all(response.as_bytes()).await.map(|()| Next::Close)
}

fn is_safe(head: &Head, patterns: &[(String, bool)]) -> bool {
    let line = format!("{} {}", head.method, head.path);
    let named = patterns.iter().rfind(|(it, _)| matches_pattern(it, &line) || *it == head.method);
    let is_conditional = head.fields.iter().any(|(name, _)| name.starts_with("if-"));
    let by_standard = READING_METHODS.contains(&&*head.method)
        || (["PUT", "DELETE"].contains(&&*head.method) && !is_conditional)
        || head.field("idempotency-key").is_some();
    named.map_or(by_standard, |(_, is_safe)| *is_safe)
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
        let text = format!("{method} {path} HTTP/1.1\r\n{header}: x\r\n\r\n");
        let request = Message::request(&mut text.as_str().into()).expect("a request");
        assert_eq!(is_safe(&request.head, &patterns), expected, "{text}");
    }
}
