//! The knowledge of a server that the gateway needs: names of moments, the end of a message, an error.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, request};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};

use super::history::{self, Sender};
use super::injector::Injector;

pub(crate) type Body = UnsyncBoxBody<Bytes, hyper::Error>;

pub(crate) fn full(content: impl Into<Bytes>) -> Body {
    Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()
}

/// A request as the history names it. Stored schedules use these names.
pub(crate) struct Described {
    /// The sender, if the request names it.
    pub sender: Option<Sender>,
    pub verb: String,
    pub object: String,
    pub request: history::Request,
    /// Whether a successful answer is a stream of messages.
    pub is_stream: bool,
}

/// A kind of server behind the gateway.
pub(crate) trait Protocol: Send + Sync {
    /// Whether the history needs the bodies of requests and answers. Otherwise they pass as streams.
    fn reads_bodies(&self) -> bool;

    /// Describes a request, and removes the headers that are meant for the gateway.
    fn describe(&self, head: &mut request::Parts, body: &[u8]) -> Described;

    /// Returns the server that answers a request.
    fn server(&self, head: &request::Parts, injector: &Injector) -> SocketAddr;

    /// Returns the answer of a server that cannot handle the request now.
    fn error(&self, head: &request::Parts) -> Response<Body>;

    /// Returns the length of the message with which `data` begins, if it is complete.
    fn message_length(&self, data: &[u8]) -> Option<usize>;

    /// Returns verb and object of the `number`th message, from 1, of a stream of `object`, if it is a moment.
    fn describe_message(
        &self,
        object: &str,
        number: usize,
        message: &[u8],
    ) -> Option<(String, String)>;

    /// Returns a request of another client that changes the object of this one.
    fn conflict(&self, _head: &request::Parts, _now: Duration) -> Option<Request<Body>> {
        None
    }

    /// Returns the message that ends a stream whose position the server no longer has.
    fn expiry(&self) -> Option<Bytes> {
        None
    }
}
