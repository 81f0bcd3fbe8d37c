//! The numbered channels of a connection, over WebSocket or over SPDY.
//!
//! With WebSocket, the first byte of a message is its channel, and all channels exist from the start. With SPDY, a
//! channel is a stream that the client opens with headers.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::rt::Executor as _;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::spdy::{self, Codec, Frame};
use super::{Call, Refusal, Response};
use crate::server::websocket::{Handshake, Kind, Socket};

const SPDY: &str = "SPDY/3.1";
const PROTOCOL_HEADER: &str = "x-stream-protocol-version";
/// The channel of `v5.channel.k8s.io` whose messages end other channels.
const CLOSE: u8 = 255;
/// The time that a client has to close its side.
const LINGER: Duration = Duration::from_secs(30);

/// What a client does.
pub(super) enum Event {
    /// Only with SPDY.
    Opened(u32, BTreeMap<String, String>),
    Data(u32, Vec<u8>),
    /// It sends no more on a channel.
    Ended(u32),
    /// It has given up a channel. Only with SPDY.
    Reset(u32),
}

pub(super) enum Channels {
    WebSocket(Box<Socket>),
    Spdy(Box<Spdy>),
}

pub(super) struct Spdy {
    stream: TokioIo<Upgraded>,
    codec: Codec,
    unread: BytesMut,
    unsent: BytesMut,
    /// The end of a stream, after its last bytes.
    next: Option<Event>,
}

impl Channels {
    /// Upgrades the connection of a request to the first of its protocols that is `known`, and passes the channels and
    /// that protocol to `work`.
    pub(super) fn accept<F: Future<Output = io::Result<()>> + Send + 'static>(
        call: &Call,
        known: [&[&'static str]; 2],
        work: impl FnOnce(Channels, &'static str) -> F + Send + 'static,
    ) -> Result<Response, Refusal> {
        let (headers, upgrade) = (&call.head.headers, call.head.extensions.get::<OnUpgrade>());
        let choose = |offered: Vec<&str>, known: &[&'static str]| {
            let found = offered.iter().find_map(|offer| known.iter().find(|it| *it == offer));
            let why = format!(
                "unable to negotiate protocol: client supports {offered:?}, server accepts {known:?}"
            );
            found.copied().ok_or((StatusCode::BAD_REQUEST, why))
        };
        if let Some(handshake) = Handshake::of(headers, upgrade) {
            let offered = handshake.protocols().iter().map(String::as_str);
            let protocol = choose(
                offered.chain(handshake.protocols().is_empty().then_some("")).collect(),
                known[0],
            )?;
            let (response, socket) = handshake.accept(Some(protocol).filter(|it| !it.is_empty()));
            call.executor.execute(async move {
                let Ok(socket) = socket.await else { return };
                let _ = work(Channels::WebSocket(Box::new(socket)), protocol).await;
            });
            return Ok(response.map(|()| Full::default().boxed_unsync()));
        }
        let is_spdy = headers
            .get(UPGRADE)
            .is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(SPDY.as_bytes()));
        let upgrade = upgrade.filter(|_| is_spdy).cloned();
        let upgrade =
            upgrade.ok_or((StatusCode::BAD_REQUEST, "Upgrade request required".to_owned()))?;
        let offered = headers.get_all(PROTOCOL_HEADER).iter().filter_map(|it| it.to_str().ok());
        let protocol =
            choose(offered.flat_map(|it| it.split(',')).map(str::trim).collect(), known[1])?;
        call.executor.execute(async move {
            let Ok(stream) = upgrade.await.map(TokioIo::new) else { return };
            let (codec, unread, unsent) = Default::default();
            let _ = work(
                Channels::Spdy(Box::new(Spdy { stream, codec, unread, unsent, next: None })),
                protocol,
            )
            .await;
        });
        let mut response = http::Response::new(Full::default().boxed_unsync());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        for (name, value) in [
            (CONNECTION.as_str(), "Upgrade"),
            (UPGRADE.as_str(), SPDY),
            (PROTOCOL_HEADER, protocol),
        ] {
            response.headers_mut().insert(
                name.parse::<http::HeaderName>().expect("a name"),
                HeaderValue::from_static(value),
            );
        }
        Ok(response)
    }

    pub(super) fn is_spdy(&self) -> bool {
        matches!(self, Channels::Spdy(_))
    }

    /// Returns the next event; `None` if the client has closed the connection. It can be cancelled.
    pub(super) async fn receive(&mut self) -> io::Result<Option<Event>> {
        let socket = match self {
            Channels::WebSocket(socket) => socket,
            Channels::Spdy(spdy) => return spdy.receive().await,
        };
        while let Some(message) = socket.receive().await? {
            match message[..] {
                [] => {}
                [CLOSE, channel] => return Ok(Some(Event::Ended(channel.into()))),
                [channel, ..] => {
                    return Ok(Some(Event::Data(channel.into(), message[1..].to_vec())));
                }
            }
        }
        Ok(None)
    }

    pub(super) async fn send(&mut self, channel: u32, bytes: &[u8]) -> io::Result<()> {
        match self {
            Channels::WebSocket(socket) => {
                socket.send(Kind::Binary, &[&[channel as u8], bytes].concat()).await
            }
            Channels::Spdy(spdy) => spdy.send(&spdy::data(channel, bytes, false)).await,
        }
    }

    /// Sends no more on a channel.
    pub(super) async fn end(&mut self, channel: u32) -> io::Result<()> {
        let Channels::Spdy(spdy) = self else { return Ok(()) };
        spdy.send(&spdy::data(channel, &[], true)).await
    }

    /// Ends the connection. Unread bytes would reset it before the client has ours.
    pub(super) async fn close(mut self) -> io::Result<()> {
        match &mut self {
            Channels::WebSocket(socket) => socket.close().await?,
            Channels::Spdy(spdy) => spdy.stream.shutdown().await?,
        }
        let _ = timeout(LINGER, async { while let Ok(Some(_)) = self.receive().await {} }).await;
        Ok(())
    }
}

impl Spdy {
    async fn receive(&mut self) -> io::Result<Option<Event>> {
        loop {
            self.send(&[]).await?;
            if let Some(event) = self.next.take() {
                return Ok(Some(event));
            }
            let Some((frame, size)) = self.codec.parse(&self.unread).map_err(io::Error::other)?
            else {
                self.unread.reserve(4096);
                match self.stream.read_buf(&mut self.unread).await? {
                    0 => return Ok(None),
                    _ => continue,
                }
            };
            self.unread.advance(size);
            match frame {
                Frame::Open(id, headers) => {
                    self.unsent.extend(self.codec.accept(id));
                    self.next = Some(Event::Opened(id, headers));
                }
                Frame::Data(id, bytes, is_last) => {
                    self.next = is_last.then_some(Event::Ended(id));
                    return Ok(Some(Event::Data(id, bytes)));
                }
                Frame::Reset(id) => return Ok(Some(Event::Reset(id))),
                Frame::Ping(id) => self.unsent.extend(spdy::ping(id)),
                Frame::Other => {}
            }
        }
    }

    async fn send(&mut self, frame: &[u8]) -> io::Result<()> {
        self.unsent.extend_from_slice(frame);
        self.stream.write_all_buf(&mut self.unsent).await?;
        self.stream.flush().await
    }
}
