//! The server's side of WebSocket (RFC 6455): the handshake, messages, and watches.
//!
//! fabric8 opens each watch in this way, and `pods/exec` uses it too. Nothing here needs an apiserver,
//! so a proxy can pass on a plain watch and [relay](Handshake::relay) its response.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::header::{
    CONNECTION, CONTENT_TYPE, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    UPGRADE, WARNING,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Body;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Mutex;
use tungstenite::handshake::derive_accept_key;
use tungstenite::protocol::frame::coding::{CloseCode, OpCode};
use tungstenite::protocol::frame::{CloseFrame, Frame};
use tungstenite::protocol::{Role, WebSocketConfig};
use tungstenite::{Error, Message, WebSocket};

pub use tungstenite::protocol::frame::coding::Data as Kind;

/// The largest accepted message in bytes (`DefaultMaxPayloadBytes` in Go's `x/net/websocket`).
const MESSAGE_BYTES_MAX: usize = 32 << 20;
const READ_BYTES: usize = 4096;

fn words(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

/// Whether a request asks for WebSocket.
pub fn is_requested(headers: &HeaderMap) -> bool {
    let has = |name, word: &str| words(headers, name).any(|it| it.eq_ignore_ascii_case(word));
    has(UPGRADE, "websocket") && has(CONNECTION, "upgrade")
}

/// Returns the subprotocols that a client offers, in the order of its preference.
pub fn protocols(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    words(headers, SEC_WEBSOCKET_PROTOCOL)
}

/// A request for WebSocket that is not answered yet.
pub struct Handshake {
    key: HeaderValue,
    protocols: Vec<String>,
    upgrade: OnUpgrade,
}

impl Handshake {
    /// Returns the handshake of a request; `None` if it asks for no WebSocket.
    pub fn of(headers: &HeaderMap, upgrade: Option<&OnUpgrade>) -> Option<Self> {
        let upgrade = upgrade.filter(|_| is_requested(headers))?.clone();
        let protocols = protocols(headers).map(str::to_string).collect();
        Some(Handshake { key: headers.get(SEC_WEBSOCKET_KEY)?.clone(), protocols, upgrade })
    }

    /// As [`Handshake::of`], and turns the request into one without an upgrade.
    pub fn take(request: &mut Parts) -> Option<Self> {
        let handshake = Handshake::of(&request.headers, request.extensions.get())?;
        request.extensions.remove::<OnUpgrade>();
        request.headers.remove(UPGRADE);
        request.headers.remove(CONNECTION);
        Some(handshake)
    }

    /// Returns the subprotocols that the client offers, in the order of its preference.
    pub fn protocols(&self) -> &[String] {
        &self.protocols
    }

    /// Returns the response, and the socket that exists once the response is sent.
    pub fn accept(
        self,
        protocol: Option<&str>,
    ) -> (Response<()>, impl Future<Output = io::Result<Socket>> + Send + use<>) {
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        for (name, value) in [
            (UPGRADE, Some("websocket")),
            (CONNECTION, Some("Upgrade")),
            (SEC_WEBSOCKET_ACCEPT, Some(&derive_accept_key(self.key.as_bytes()))),
            (SEC_WEBSOCKET_PROTOCOL, protocol),
        ] {
            let value = value.and_then(|value| HeaderValue::from_str(value).ok());
            response.headers_mut().extend(value.map(|value| (name, value)));
        }
        let upgrade = self.upgrade;
        let socket =
            async { Ok(Socket::new(TokioIo::new(upgrade.await.map_err(io::Error::other)?))) };
        (response, socket)
    }

    /// Returns the response, and the work of sending each event of a watch as a message.
    pub fn relay<B>(self, watch: Response<B>) -> (Response<()>, impl Future<Output = ()> + Send)
    where
        B: Body<Data = Bytes, Error: Send> + Send + Unpin,
    {
        let (head, body) = watch.into_parts();
        let media = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let is_binary = media.is_some_and(|it| it.starts_with(apimachinery::protobuf::MEDIA_TYPE));
        // A browser sends its token as a subprotocol, and needs another one in return.
        let protocol = self.protocols.iter().find(|it| !it.starts_with("base64url.")).cloned();
        let (mut response, socket) = self.accept(protocol.as_deref());
        for warning in head.headers.get_all(WARNING) {
            response.headers_mut().append(WARNING, warning.clone());
        }
        let work = async move {
            let Ok(socket) = socket.await else { return };
            let has_ended = tokio::select! {
                biased;
                () = async { while let Ok(Some(_)) = socket.receive().await {} } => true,
                sent = send_events(&socket, body, is_binary) => sent.is_ok(),
            };
            // After an error, the client must see a broken connection.
            if has_ended {
                let _ = socket.close().await;
            }
        };
        (response, work)
    }
}

async fn send_events<B>(socket: &Socket, mut body: B, is_binary: bool) -> io::Result<()>
where
    B: Body<Data = Bytes> + Unpin,
{
    let mut rest = BytesMut::new();
    while let Some(frame) = body.frame().await.map(Result::ok) {
        let frame = frame.ok_or(io::ErrorKind::ConnectionAborted)?;
        rest.extend_from_slice(&frame.into_data().unwrap_or_default());
        while let Some(event) = take_event(&mut rest, is_binary) {
            socket.send(if is_binary { Kind::Binary } else { Kind::Text }, &event).await?;
        }
    }
    Ok(())
}

/// Removes the first event from a stream: a line, or a message of protobuf after its length.
fn take_event(stream: &mut BytesMut, is_binary: bool) -> Option<BytesMut> {
    if !is_binary {
        let end = stream.iter().position(|byte| *byte == b'\n')?;
        return Some(stream.split_to(end + 1));
    }
    let end = 4 + u32::from_be_bytes(*stream.first_chunk()?) as usize;
    (stream.len() >= end).then(|| stream.split_to(end).split_off(4))
}

/// An open connection. One task can receive while another sends, and both can be cancelled.
pub struct Socket {
    input: Mutex<Input>,
    output: Mutex<Output>,
}

struct Input {
    stream: Box<dyn AsyncRead + Send + Unpin>,
    parser: WebSocket<Unread>,
}

/// The received bytes, as a non-blocking stream for tungstenite.
///
/// It discards tungstenite's replies, and [`Socket`] sends its own: tungstenite would echo the client's close status,
/// while Kubernetes always sends 1000.
struct Unread(BytesMut);

impl io::Read for Unread {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.0.is_empty() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        (&mut self.0).reader().read(into)
    }
}

impl io::Write for Unread {
    fn write(&mut self, reply: &[u8]) -> io::Result<usize> {
        Ok(reply.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Output {
    stream: Box<dyn AsyncWrite + Send + Unpin>,
    /// The rest of a frame whose sender was cancelled.
    unsent: BytesMut,
}

impl Socket {
    /// Uses a stream whose handshake is complete.
    fn new(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> Self {
        let (input, output) = tokio::io::split(stream);
        let limits = WebSocketConfig::default()
            .read_buffer_size(READ_BYTES)
            .max_frame_size(Some(MESSAGE_BYTES_MAX))
            .max_message_size(Some(MESSAGE_BYTES_MAX));
        let parser =
            WebSocket::from_raw_socket(Unread(BytesMut::new()), Role::Server, Some(limits));
        let input = Input { stream: Box::new(input), parser };
        let output = Output { stream: Box::new(output), unsent: BytesMut::new() };
        Socket { input: input.into(), output: output.into() }
    }

    /// Returns the next message, and answers pings meanwhile; `None` if the client has closed.
    ///
    /// # Errors
    /// The connection has failed, or a message is malformed or too long.
    pub async fn receive(&self) -> io::Result<Option<Vec<u8>>> {
        let Input { stream, parser } = &mut *self.input.lock().await;
        loop {
            match parser.read() {
                Ok(Message::Close(_)) => return Ok(None),
                Ok(Message::Ping(data)) => self.send_frame(Frame::pong(data)).await?,
                Ok(Message::Pong(_)) => {}
                Ok(message) => return Ok(Some(message.into_data().into())),
                // The client has sent its close frame, and only the end of the stream remains.
                Err(Error::ConnectionClosed | Error::AlreadyClosed) => {
                    return tokio::io::copy(stream, &mut tokio::io::sink()).await.map(|_| None);
                }
                // The parser has used up the received bytes.
                Err(Error::Io(_)) => {
                    let Unread(unread) = parser.get_mut();
                    unread.reserve(READ_BYTES);
                    if stream.read_buf(unread).await? == 0 {
                        return Ok(None);
                    }
                }
                Err(error) => return Err(io::Error::other(error)),
            }
        }
    }

    /// Sends a message.
    ///
    /// # Errors
    /// The connection has failed.
    pub async fn send(&self, kind: Kind, data: &[u8]) -> io::Result<()> {
        self.send_frame(Frame::message(data.to_vec(), OpCode::Data(kind), true)).await
    }

    async fn send_frame(&self, frame: Frame) -> io::Result<()> {
        let Output { stream, unsent } = &mut *self.output.lock().await;
        frame.format(&mut unsent.writer()).map_err(io::Error::other)?;
        stream.write_all_buf(unsent).await?;
        stream.flush().await
    }

    /// Ends the connection normally.
    ///
    /// # Errors
    /// The connection has failed.
    pub async fn close(&self) -> io::Result<()> {
        let normal = CloseFrame { code: CloseCode::Normal, reason: "".into() };
        self.send_frame(Frame::close(Some(normal))).await?;
        self.output.lock().await.stream.shutdown().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a server that has received these bytes, and its client. The masks in the tests are zero.
    async fn after(bytes: &[u8]) -> (Socket, tokio::io::DuplexStream) {
        let (mut client, server) = tokio::io::duplex(1024);
        client.write_all(bytes).await.expect("room");
        client.shutdown().await.expect("it is open");
        (Socket::new(server), client)
    }

    #[tokio::test]
    async fn fragments_are_joined_around_a_ping_and_any_close_gets_status_1000() {
        let frames: [&[u8]; 4] = [
            b"\x02\x82\0\0\0\0ab",
            b"\x89\x81\0\0\0\0p",
            b"\x80\x81\0\0\0\0c",
            b"\x88\x82\0\0\0\0\x03\xe9",
        ];
        let (socket, mut client) = after(&frames.concat()).await;
        assert_eq!(socket.receive().await.expect("a message"), Some(b"abc".to_vec()));
        socket.send(Kind::Text, b"hi").await.expect("room");
        assert_eq!(socket.receive().await.expect("a close frame"), None);
        socket.close().await.expect("room");
        assert_eq!(socket.receive().await.expect("the end"), None);
        let mut sent = Vec::new();
        client.read_to_end(&mut sent).await.expect("the end");
        assert_eq!(sent, b"\x8a\x01p\x81\x02hi\x88\x02\x03\xe8");
    }

    #[tokio::test]
    async fn malformed_frame_is_refused_and_a_huge_one_before_its_data() {
        for frame in [
            &b"\x83\x80\0\0\0\0"[..],
            b"\xc1\x80\0\0\0\0",
            b"\x09\x80\0\0\0\0",
            b"\x82\x01a",
            b"\x82\xff\0\0\0\0\x02\0\0\x01\0\0\0\0",
        ] {
            assert!(after(frame).await.0.receive().await.is_err(), "{frame:?}");
        }
    }
}
