//! Any server of HTTP or gRPC: moments are named by the server and the path.

use std::net::SocketAddr;

use http::{HeaderValue, Method, Response, StatusCode, header, request};

use super::injector::Injector;
use super::protocol::{Body, Described, Message, Protocol, full};
use crate::search::record::history::Request;

/// The verb of a message of a stream in the history.
const MESSAGE: &str = "MESSAGE";

/// A server with its name.
pub(crate) struct Http {
    pub name: String,
    pub server: SocketAddr,
    /// The status of its answer to `server-error`.
    pub failure: StatusCode,
}

impl Protocol for Http {
    fn reads_bodies(&self) -> bool {
        false
    }

    fn describe(&self, head: &mut request::Parts, _: &[u8]) -> Described {
        let is_write = !matches!(head.method, Method::GET | Method::HEAD);
        Described {
            verb: head.method.to_string(),
            object: format!("{}{}", self.name, head.uri.path()),
            request: Request { is_write, resource: self.name.clone(), ..Request::default() },
            is_stream: true,
        }
    }

    fn server(&self, _: &mut request::Parts, _: &Injector) -> SocketAddr {
        self.server
    }

    fn error(&self, head: &request::Parts, status: StatusCode) -> Response<Body> {
        let mut response = Response::new(full(""));
        let content = head.headers.get(header::CONTENT_TYPE);
        if content.is_some_and(|content| content.as_bytes().starts_with(b"application/grpc")) {
            // UNAUTHENTICATED, PERMISSION_DENIED, RESOURCE_EXHAUSTED, DEADLINE_EXCEEDED or UNAVAILABLE.
            let code = match status.as_u16() {
                401 => 16,
                403 => 7,
                429 => 8,
                504 => 4,
                _ => 14,
            };
            response.headers_mut().insert("grpc-status", HeaderValue::from(code));
            let grpc = HeaderValue::from_static("application/grpc");
            response.headers_mut().insert(header::CONTENT_TYPE, grpc);
        } else {
            *response.status_mut() = match status {
                StatusCode::INTERNAL_SERVER_ERROR => self.failure,
                status => status,
            };
        }
        response
    }

    /// Each frame is a message.
    fn message_length(&self, data: &[u8]) -> Option<usize> {
        (!data.is_empty()).then_some(data.len())
    }

    /// The first message is the answer, which the history has already.
    fn describe_message(&self, object: &str, number: usize, _: &[u8]) -> Option<Message> {
        let (verb, object) = (MESSAGE.to_owned(), object.to_owned());
        (number > 1).then_some(Message { verb, object, is_terminating: false })
    }
}
