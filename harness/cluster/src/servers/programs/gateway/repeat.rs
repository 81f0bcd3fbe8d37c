//! Gets the answer to one request of any version of HTTP, and repeats the request if that is safe.

use std::io::{self, ErrorKind};
use std::time::Duration;

use harness_env::pattern::matches_pattern;
use harness_wire::{Effect, Subject, grpc_subject, hide, without_ids};
use tokio::time::sleep;

use super::framing::{Head, Message};
use super::log::{Connection, Open, Request};
use super::refusals::{self, Reading};
use super::{Destination, Gateway};
use crate::model::suite::{Protocol, Refusal, Role};
use crate::state::disturbance::{Lasting, disturbance};
use crate::state::report::report;
use crate::state::{config, world};

/// An imitation leaves out shorter delays.
const DELAY_MIN: Duration = Duration::from_millis(50);
/// In an outage, further requests with one name take a second each, so that endless retries reach the suite's timeout.
const QUICK_REFUSALS: usize = 50;
const READING_METHODS: [&str; 5] = ["GET", "HEAD", "OPTIONS", "QUERY", "TRACE"];
/// A message that pauses this long is a stream.
pub(super) const STREAM_PAUSE: Duration = Duration::from_millis(20);
/// The error of an attempt that has certainly not reached the service.
pub(super) const NOT_ARRIVED: ErrorKind = ErrorKind::ConnectionRefused;

/// One request of the suite, which can be sent several times.
pub(super) trait Call {
    type Server;
    type Attempt: Outcome;

    /// Returns a connection that can take it.
    async fn server(&mut self) -> io::Result<Self::Server>;

    /// Sends it, and waits for as much of the response as the client has to wait for.
    async fn attempt(&mut self, server: Self::Server, is_repeat: bool)
    -> io::Result<Self::Attempt>;
}

pub(super) trait Outcome {
    /// Returns the response so far.
    fn response(&self) -> (&Message, State);
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum State {
    Complete,
    Streaming,
    /// The connection or the stream has ended before the response.
    Broken,
}

pub(super) enum Answer<A> {
    /// The gateway has to answer with this [status](crate::model::suite::Exchange::status) itself.
    Own(u16),
    Forwarded(A, Delivery),
}

/// A response that is on its way to the suite.
pub(super) struct Delivery {
    refusal: Refusal,
    /// The entry of a response that goes on.
    stream: Option<Open<Connection>>,
}

/// A request on its way to a service.
pub(super) struct Route<'a> {
    pub gateway: &'a Gateway,
    pub to: &'a Destination,
    pub head: &'a Head,
}

impl Head {
    pub fn grpc_call(&self) -> Option<Subject> {
        grpc_subject(self.field("content-type")?, &self.path)
    }
}

impl Route<'_> {
    /// `waited` is the time that the request has already waited for its connection.
    pub async fn answer<C: Call>(
        &self,
        call: &mut C,
        waited: Duration,
    ) -> io::Result<Answer<C::Attempt>> {
        let Route { gateway, head, .. } = *self;
        let _waiting = gateway.log.wait();
        let (label, is_write) = match head.grpc_call() {
            Some(call) => (call.name, call.effect != Effect::None),
            None => {
                let label = hide(&without_ids(&format!("{} {}", head.method, head.path)));
                (label, !READING_METHODS.contains(&&*head.method))
            }
        };
        let request = gateway.log.request(world().now() - waited, label, is_write);
        gateway.log.speaks(Protocol::Http);
        if matches!(config().guidance.role, Role::Outage) {
            sleep(Duration::from_secs((request.refusal.earlier >= QUICK_REFUSALS).into())).await;
            return Ok(Answer::Own(500));
        }
        let script = gateway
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
            let server = call.server().await?;
            _ = gateway.in_time(call.attempt(server, true)).await;
        }
        if script.is_error {
            delay().await;
            return Ok(Answer::Own(script.status.ok_or(ErrorKind::ConnectionReset)?));
        }
        let (attempt, is_error) = self.forward(call, &request).await?;
        delay().await;
        let (response, state) = attempt.response();
        // An imitation ends the connection in place of a broken response.
        let status = (state != State::Broken).then(|| self.status(response));
        request.entry.update(|it| (it.status, it.is_error) = (status, is_error));
        let stream = (state == State::Streaming).then(|| gateway.log.subscription(self.to));
        Ok(Answer::Forwarded(attempt, Delivery { refusal: request.refusal, stream }))
    }

    /// Notes how a response has ended.
    pub fn finish(&self, attempt: &impl Outcome, Delivery { refusal, stream }: Delivery) {
        match stream {
            Some(stream) if attempt.response().1 == State::Broken => stream.note("was closed"),
            Some(stream) if self.is_error(attempt, refusal) => stream.note("has returned an error"),
            _ => {}
        }
    }

    /// Returns the last attempt, and whether its response is an error.
    async fn forward<C: Call>(
        &self,
        call: &mut C,
        request: &Request,
    ) -> io::Result<(C::Attempt, bool)> {
        let Route { gateway, head, to } = *self;
        let mut repeats = 0;
        loop {
            let server = call.server().await?;
            let has_stopped = to.watch_server();
            let result = gateway.in_time(call.attempt(server, repeats > 0)).await;
            let problem = match result.as_ref().map(|it| (it, it.response())) {
                Err(_) => "no answer".to_owned(),
                // Only the end of the connection ends some bodies, so a crash can cut them unnoticed.
                Ok((_, (response, state)))
                    if state == State::Broken
                        || response.ends_with_connection() && has_stopped() =>
                {
                    "a part of an answer".to_owned()
                }
                Ok((attempt, (response, _))) if self.is_error(attempt, request.refusal.clone()) => {
                    let label = if head.grpc_call().is_some() { "gRPC status" } else { "status" };
                    format!("an error with {label} {}", self.status(response))
                }
                Ok(_) => return Ok((result?, false)),
            };
            let line = head
                .grpc_call()
                .map_or_else(|| hide(&format!("{} {}", head.method, head.path)), |call| call.name);
            let may_have_arrived = !result.as_ref().is_err_and(|error| error.kind() == NOT_ARRIVED);
            let is_safe = !may_have_arrived || is_safe(head, &gateway.rules.repeats);
            if !is_safe || !gateway.wait_to_repeat(repeats).await {
                if disturbance().borrow().first_start().is_some() {
                    report().detail(format!("{} gets {problem} for {line}", gateway.host));
                }
                return Ok((result?, true));
            }
            report().detail(format!("the gateway repeats {line} after {problem}"));
            repeats += 1;
            request.entry.update(|it| it.repeats += u32::from(may_have_arrived));
        }
    }

    fn status(&self, response: &Message) -> u16 {
        let of_grpc = self.head.grpc_call().and(response.head.field("grpc-status"));
        of_grpc.and_then(|code| code.parse().ok()).unwrap_or(response.head.status)
    }

    /// `refusal` names the request.
    fn is_error(&self, attempt: &impl Outcome, refusal: Refusal) -> bool {
        let (log, (response, state)) = (&self.gateway.log, attempt.response());
        match refusals::read(response) {
            Reading::Refusal(text) => log.is_error(Refusal { text, ..refusal }),
            Reading::Unreadable if state == State::Complete => {
                log.connection(self.to, None)
                    .note("can hide errors in a response that cannot be read");
                false
            }
            Reading::Unreadable | Reading::Answer => false,
        }
    }
}

fn is_safe(head: &Head, patterns: &[(String, bool)]) -> bool {
    let line = format!("{} {}", head.method, head.path);
    // People also write a method of gRPC as its path, or without its service.
    let method = head.path.rsplit('/').next().unwrap_or_default();
    let call = head.grpc_call().map(|call| [call.name, head.path.clone(), method.to_owned()]);
    let names = |pattern: &String| {
        [&line].into_iter().chain(call.iter().flatten()).any(|name| matches_pattern(pattern, name))
            || *pattern == head.method
    };
    let named = patterns.iter().rfind(|(pattern, _)| names(pattern));
    let is_conditional = head.fields.iter().any(|(name, _)| name.starts_with("if-"));
    let by_standard = READING_METHODS.contains(&&*head.method)
        || (["PUT", "DELETE"].contains(&&*head.method) && !is_conditional)
        || head.field("idempotency-key").is_some();
    named.map_or(by_standard, |(_, is_safe)| *is_safe)
}

#[test]
fn only_idempotent_and_named_requests_are_repeated() {
    let patterns =
        [("POST /search*", true), ("GET /pop", false), ("PATCH", true), ("*/Get*", true)];
    let patterns = patterns.into_iter().chain([("/a.B/Set", true), ("Drop", true)]);
    let patterns = patterns.map(|(pattern, is_safe)| (pattern.to_owned(), is_safe));
    let patterns = Vec::from_iter(patterns);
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
        ("POST", "/a.B/GetAll", "content-type: application/grpc\r\nte", true),
        ("POST", "/a.B/Set", "content-type: application/grpc\r\nte", true),
        ("POST", "/a.B/Drop", "content-type: application/grpc\r\nte", true),
        ("POST", "/a.B/Put", "content-type: application/grpc\r\nte", false),
    ] {
        let text = format!("{method} {path} HTTP/1.1\r\n{header}: x\r\n\r\n");
        let request = Message::request(&mut text.as_str().into()).expect("a request");
        assert_eq!(is_safe(&request.head, &patterns), expected, "{text}");
    }
}
