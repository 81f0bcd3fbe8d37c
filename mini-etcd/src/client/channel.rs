//! Adapts a hyper connection to tonic, and classifies its errors.

use std::error::Error as _;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use http_body_util::BodyExt;
use http_body_util::combinators::MapErr;
use hyper::body::Incoming;
use hyper::client::conn::http2::SendRequest;
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service;

/// Why a stream has no response.
#[derive(Debug)]
pub(super) enum Failure {
    /// The connection is broken or closed (grpc-go `ConnectionError`).
    Lost,
    /// The server accepts no new streams on this connection (grpc-go `ErrStreamDrain`).
    Draining,
    /// The server returned an error.
    Status(Status),
}

/// Sends requests on one connection.
pub(super) struct Channel(pub SendRequest<Body>);

type Response = http::Response<MapErr<Incoming, fn(hyper::Error) -> Broken>>;

impl Service<http::Request<Body>> for Channel {
    type Response = Response;
    type Error = Broken;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Broken>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Broken>> {
        self.0.poll_ready(cx).map_err(Broken::from)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let sent = self.0.send_request(request);
        Box::pin(async move {
            let response = sent.await.map_err(Broken::from)?;
            Ok(response.map(|body| body.map_err(Broken::from as fn(hyper::Error) -> Broken)))
        })
    }
}

/// A request without a response. This type hides hyper's error from tonic, which would convert it
/// into a status, so that [`failure`] can distinguish a broken connection from a response.
#[derive(Clone, Copy, Debug)]
pub(super) enum Broken {
    /// The server reset this stream.
    Stream(h2::Reason),
    /// The server accepts no new streams.
    GoAway,
    /// The connection is broken.
    Connection,
}

impl From<hyper::Error> for Broken {
    fn from(error: hyper::Error) -> Self {
        match error.source().and_then(|source| source.downcast_ref::<h2::Error>()) {
            Some(h2) if h2.is_go_away() && h2.is_remote() => Broken::GoAway,
            Some(h2) if h2.is_reset() && h2.is_remote() => {
                Broken::Stream(h2.reason().unwrap_or(h2::Reason::INTERNAL_ERROR))
            }
            _ => Broken::Connection,
        }
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Broken::Stream(reason) => write!(f, "stream reset by the server: {reason}"),
            Broken::GoAway => f.write_str("the server stops accepting new RPCs"),
            Broken::Connection => f.write_str("transport is closing"),
        }
    }
}

impl std::error::Error for Broken {}

/// Converts a status of tonic into the failure behind it.
pub(super) fn failure(status: Status) -> Failure {
    match status.source().and_then(|source| source.downcast_ref::<Broken>()) {
        None => Failure::Status(status),
        Some(Broken::Connection) => Failure::Lost,
        Some(Broken::GoAway) => Failure::Draining,
        Some(broken @ Broken::Stream(reason)) => {
            Failure::Status(Status::new(code_of(*reason), broken.to_string()))
        }
    }
}

/// Converts a reset reason into a gRPC code (grpc-go 1.0.4 `transport/http_util.go`,
/// `http2ErrConvTab`).
fn code_of(reason: h2::Reason) -> Code {
    match reason {
        h2::Reason::REFUSED_STREAM => Code::Unavailable,
        h2::Reason::CANCEL => Code::Cancelled,
        h2::Reason::ENHANCE_YOUR_CALM => Code::ResourceExhausted,
        h2::Reason::INADEQUATE_SECURITY => Code::PermissionDenied,
        _ => Code::Internal,
    }
}
