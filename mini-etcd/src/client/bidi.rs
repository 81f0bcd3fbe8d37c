//! Bidirectional streams, for watches and lease keep-alives.
//!
//! In grpc-go a stream exists after its headers are sent. tonic returns the response stream only
//! after the server's headers have arrived, and etcd sends them with its first message. So
//! [`Bidi::open`] starts the call, and [`Bidi::next`] waits for the headers.

use futures_util::future::BoxFuture;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::channel::{Failure, failure};
use super::conn::Conn;
use super::error::Error;
use super::quota::StreamKind;
use super::transport::Opened;

pub(super) struct Bidi<Q, A> {
    requests: mpsc::UnboundedSender<Q>,
    answers: ResponseState<A>,
    /// The last field, so that the call ends before the stream is closed.
    opened: Opened,
}

enum ResponseState<A> {
    AwaitingHeaders(BoxFuture<'static, Result<Box<Streaming<A>>, Status>>),
    Streaming(Box<Streaming<A>>),
}

impl<Q, A> Bidi<Q, A>
where
    Q: Message + 'static,
    A: Message + Default + 'static,
{
    /// Opens a stream on the pinned connection. Waits for a connection and for its quota.
    pub async fn open(conn: &Conn, kind: StreamKind, path: &'static str) -> Result<Self, Status> {
        let opened = conn.open(kind).await?;
        let (requests, sent) = mpsc::unbounded_channel();
        let mut grpc = opened.transport.grpc();
        let path = http::uri::PathAndQuery::from_static(path);
        let mut sent = Request::new(UnboundedReceiverStream::new(sent));
        if kind == StreamKind::Watch && conn.dialler().options.watches_require_leader {
            sent.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        }
        let calling = async move {
            let answer = grpc.streaming(sent, path, ProstCodec::<Q, A>::default()).await?;
            Ok(Box::new(answer.into_inner()))
        };
        Ok(Bidi { requests, answers: ResponseState::AwaitingHeaders(Box::pin(calling)), opened })
    }

    /// Sends a message. After the end of the stream, [`Bidi::next`] returns the reason.
    pub fn send(&self, request: Q) {
        let _ = self.requests.send(request);
    }

    /// Returns the next message, or `None` at the end of the stream. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<A>, Status> {
        let closed = &self.opened.transport.signals.closed;
        let answers = &mut self.answers;
        let next = async {
            loop {
                match answers {
                    ResponseState::AwaitingHeaders(calling) => {
                        *answers = ResponseState::Streaming(calling.await?)
                    }
                    ResponseState::Streaming(coming) => return coming.message().await,
                }
            }
        };
        tokio::select! {
            biased;
            next = next => next.map_err(failure),
            () = closed.wait() => Err(Failure::Lost),
        }
        .map_err(Error::status_of)
    }

    /// Returns the endpoint of the connection.
    pub fn endpoint(&self) -> std::net::SocketAddr {
        self.opened.transport.label.endpoint
    }
}
