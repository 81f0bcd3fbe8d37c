//! The knowledge of a server that the gateway needs: names of moments, the end of a message, an error.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use harness_env::host::BoxFuture;
use http::{Response, StatusCode, request, response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};

use super::injector::Injector;
use crate::search::record::history::{self, Effect};
use crate::search::record::injection::Fault;

pub(crate) type Body = UnsyncBoxBody<Bytes, hyper::Error>;

pub(crate) fn full(content: impl Into<Bytes>) -> Body {
    Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()
}

/// A request as the history names it. Stored schedules use these names.
pub(crate) struct Described {
    pub verb: String,
    pub object: String,
    pub request: history::Request,
    /// Whether a successful answer is a stream of messages.
    pub is_stream: bool,
}

/// A message of a stream as the history names it.
pub(crate) struct Message {
    pub verb: String,
    pub object: String,
    /// Whether its object is marked for deletion.
    pub is_terminating: bool,
}

/// A request at which a fault is injected.
#[derive(Clone, Copy)]
pub(crate) struct Exchange<'a> {
    pub fault: Fault,
    /// The replica that has sent the request.
    pub replica: usize,
    pub head: &'a request::Parts,
    pub body: &'a [u8],
    /// The status and the body of the server's answer; `None` before the server has the request.
    pub answer: Option<(StatusCode, &'a [u8])>,
    pub injector: &'a Arc<Injector>,
    pub effect: &'a Effect,
}

/// A kind of server behind the gateway.
pub(crate) trait Protocol: Send + Sync {
    /// Whether the history needs the bodies of requests and answers. Otherwise they pass as streams.
    fn reads_bodies(&self) -> bool;

    /// Describes a request, and adapts its headers to the server.
    fn describe(&self, head: &mut request::Parts, body: &[u8]) -> Described;

    /// Returns the server that answers a request, and adapts the request to it.
    fn server(&self, head: &mut request::Parts, injector: &Injector) -> SocketAddr;

    /// Adds to the record of a request what its answer says.
    fn read_answer(
        &self,
        _: &mut history::Request,
        _: &request::Parts,
        _sent: &[u8],
        _: &response::Parts,
        _: &[u8],
    ) {
    }

    /// Returns the answer of a server that cannot handle the request now. Each server has its own form of
    /// status 500.
    fn error(&self, head: &request::Parts, status: StatusCode) -> Response<Body>;

    /// Returns the length of the message with which `data` begins, if it is complete.
    fn message_length(&self, data: &[u8]) -> Option<usize>;

    /// Describes the `number`th message, from 1, of a stream of `object`, if it is a moment.
    fn describe_message(&self, object: &str, number: usize, message: &[u8]) -> Option<Message>;

    /// Does what other clients do in a fault. The gateway calls it before the request and after the answer.
    fn interfere<'a>(&'a self, _: Exchange<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Observes a request of a user and the status of its answer. Returns whether the user repeats it, which can
    /// depend on whether a fault was near.
    fn observe_user(
        &self,
        _: &request::Parts,
        _body: &[u8],
        _: StatusCode,
        _answer: &[u8],
        _is_disturbed: bool,
    ) -> bool {
        false
    }

    /// Returns the message that ends a stream whose position the server no longer has.
    fn expiry(&self) -> Option<Bytes> {
        None
    }
}
