//! Moves the bytes of one HTTP/1 exchange. The gateway has to see a whole response before it can decide to repeat the
//! request, but a message that pauses is passed on as it comes.

use std::future::pending;
use std::io::{self, Cursor, ErrorKind};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::watch;
use tokio::time::timeout;

use super::framing::Message;
use super::repeat::{Outcome, STREAM_PAUSE, State};
use crate::state::disturbance::disturbance;
use crate::state::world;

const BUFFER_BYTES: usize = 64 << 10;

/// The connection to a client or to a server.
pub(super) struct Peer {
    pub input: Input,
    pub output: OwnedWriteHalf,
}

pub(super) struct Input {
    half: OwnedReadHalf,
    /// What no message has taken yet.
    pub bytes: BytesMut,
}

impl Peer {
    pub fn new(stream: TcpStream) -> Self {
        let (half, output) = stream.into_split();
        Peer { input: Input { half, bytes: BytesMut::new() }, output }
    }

    /// Returns the connection for another protocol.
    pub fn into_stream(self) -> impl AsyncRead + AsyncWrite {
        tokio::io::join(Cursor::new(self.input.bytes).chain(self.input.half), self.output)
    }
}

impl Input {
    /// Returns `false` at the end of the input.
    pub async fn fill(&mut self) -> io::Result<bool> {
        self.bytes.reserve(BUFFER_BYTES);
        Ok(self.half.read_buf(&mut self.bytes).await? > 0)
    }
}

/// A request as far as it has arrived. It stays whole, so that it can be repeated.
pub(super) struct Upload(watch::Sender<Progress>);

struct Progress {
    request: Message,
    /// Whether the client has closed its direction after it.
    is_closed: bool,
    is_answered: bool,
}

/// One try of a request, with as much of the response as the client has to wait for.
pub(super) struct Attempt {
    server: Peer,
    /// The number of bytes of the request that it has got.
    sent: usize,
    pub response: Message,
    pub state: State,
}

impl Outcome for Attempt {
    fn response(&self) -> (&Message, State) {
        (&self.response, self.state)
    }
}

impl Upload {
    pub fn new(request: Message) -> Self {
        Upload(watch::Sender::new(Progress { request, is_closed: false, is_answered: false }))
    }

    fn is_complete(&self) -> bool {
        self.0.borrow().request.is_complete()
    }

    /// Reads the rest of the request. Returns if the client no longer waits for the response.
    pub async fn receive(&self, client: &mut Input) {
        let last_bytes = loop {
            self.0.send_modify(|it| it.request.feed(&mut client.bytes));
            let now = world().now();
            match client.fill().await {
                Ok(true) => {}
                Ok(false) => break now,
                Err(_) => return,
            }
        };
        // A further request takes the end of the input along.
        self.0
            .send_modify(|it| it.is_closed = client.bytes.is_empty() || !it.request.is_complete());
        // Only a write could tell a client that has left from one that has closed its own direction. The latter does
        // so at once, and a repeat for the former could overwrite its later requests.
        if world().now() <= last_bytes + STREAM_PAUSE {
            pending().await
        } else if !self.0.borrow().is_answered {
            _ = disturbance().subscribe().wait_for(|it| it.first_start().is_some()).await;
        }
    }

    async fn send<T>(&self, server: &mut OwnedWriteHalf, sent: &mut usize) -> T {
        let mut changes = self.0.subscribe();
        while let Ok(progress) =
            changes.wait_for(|it| it.request.bytes.len() > *sent || it.is_closed).await
        {
            let rest = &progress.request.bytes[*sent..];
            let piece = rest[..rest.len().min(BUFFER_BYTES)].to_vec();
            drop(progress);
            if piece.is_empty() {
                _ = server.shutdown().await;
                break;
            }
            // A server that refuses the rest can still have answered.
            let Ok(count) = server.write(&piece).await else { break };
            *sent += count;
        }
        pending().await
    }

    /// Sends the request, and passes interim responses on to `client`, unless that has had them.
    pub async fn attempt(
        &self,
        mut server: Peer,
        client: &mut OwnedWriteHalf,
        is_repeat: bool,
    ) -> io::Result<Attempt> {
        let head = self.0.borrow().request.head.clone();
        // Pins count the reads of a service, so a request is one write however the client has split it.
        if head.field("expect").is_none() {
            let mut changes = self.0.subscribe();
            _ = timeout(STREAM_PAUSE, changes.wait_for(|it| it.request.is_complete())).await;
        }
        let (Peer { input, output }, mut sent) = (&mut server, 0);
        let receive = async {
            let mut response = loop {
                match Message::response(&mut input.bytes, &head.method) {
                    Some(response) if !response.head.is_interim() => break response,
                    Some(_) if is_repeat && self.is_complete() => {}
                    Some(interim) => client.write_all(&interim.bytes).await?,
                    None if input.fill().await? => {}
                    None => return Err(io::Error::from(ErrorKind::UnexpectedEof)),
                }
            };
            loop {
                match timeout(STREAM_PAUSE, advance(&mut response, input)).await {
                    Ok(State::Streaming) => {}
                    Ok(state) => return Ok((response, state)),
                    Err(_) if disturbance().borrow().is_active() => {}
                    // The rest of the request can wait for the start of the response.
                    Err(_) if response.has_length() && self.is_complete() => {}
                    Err(_) => return Ok((response, State::Streaming)),
                }
            }
        };
        let (response, state) = tokio::select! {
            biased;
            never = self.send(output, &mut sent) => never,
            received = receive => received?,
        };
        Ok(Attempt { server, sent, response, state })
    }

    /// Passes the response on, and whatever is left of the request.
    pub async fn deliver(
        &self,
        attempt: &mut Attempt,
        client: &mut OwnedWriteHalf,
    ) -> io::Result<()> {
        self.0.send_modify(|it| it.is_answered = true);
        let Attempt { server: Peer { input, output }, sent, response, state } = attempt;
        let pass_on = async {
            client.write_all(&std::mem::take(&mut response.bytes)).await?;
            while *state == State::Streaming {
                *state = advance(response, input).await;
                client.write_all(&std::mem::take(&mut response.bytes)).await?;
            }
            let mut changes = self.0.subscribe();
            tokio::select! {
                biased;
                _ = changes.wait_for(|it| it.request.is_complete() || it.is_closed) => {}
                _ = input.fill() => {}
            }
            Ok(())
        };
        tokio::select! {
            biased;
            never = self.send(output, sent) => never,
            result = pass_on => result,
        }
    }

    /// Returns the connection to the server if it can take another request or protocol.
    pub fn reuse(&self, Attempt { server, sent, response, .. }: Attempt) -> Option<Peer> {
        let request = &self.0.borrow().request;
        (request.is_complete() && sent == request.bytes.len() && response.is_complete())
            .then_some(server)
    }

    /// Returns whether the client can send another request after this response.
    pub fn keeps_connection(&self, response: &Message) -> bool {
        let request = &self.0.borrow().request;
        [request, response].iter().all(|it| it.is_complete() && !it.head.ends_connection())
    }
}

/// Waits for more of a response.
async fn advance(response: &mut Message, server: &mut Input) -> State {
    let before = response.bytes.len();
    loop {
        response.feed(&mut server.bytes);
        if response.is_complete() {
            return State::Complete;
        } else if response.bytes.len() > before {
            return State::Streaming;
        }
        match server.fill().await {
            Ok(true) => {}
            Ok(false) if response.ends_with_connection() => return State::Complete,
            _ => return State::Broken,
        }
    }
}
