//! Forwards the calls of HTTP/2 and gRPC.
//!
//! It ends the suite's connection, so that connection outlives each fault, and a call can be repeated on another one.

use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use h2::client::SendRequest;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Request, Response, request, response};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};

use super::framing::{CONTENT_MAX, Head, Message};
use super::repeat::{Answer, Call, NOT_ARRIVED, Outcome, Route, STREAM_PAUSE, State};
use super::{Destination, Gateway, spawn};
use crate::state::disturbance::disturbance;

/// The gateway's own limits stay out of the way. That of a head is the one of grpc-go.
const HEAD_MAX: u32 = 16 << 20;
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 1 << 30;
/// The status of gRPC for a connection that has failed.
const UNAVAILABLE: u16 = 14;

/// Serves one connection of the suite.
struct Proxy<'a> {
    gateway: &'a Gateway,
    to: &'a Destination,
    server: Mutex<Option<Upstream>>,
    waited: Cell<Duration>,
}

struct Upstream {
    sender: SendRequest<Bytes>,
    /// The number of faults that have started before it was opened.
    faults: usize,
}

/// The body of a request as far as it has arrived. It stays whole, so that it can be repeated.
#[derive(Default)]
struct Upload {
    chunks: Vec<Bytes>,
    trailers: Option<HeaderMap>,
    is_complete: bool,
}

struct Exchange<'a, 'b> {
    proxy: &'a Proxy<'a>,
    parts: &'a request::Parts,
    upload: &'a watch::Sender<Upload>,
    client: &'a RefCell<&'b mut SendResponse<Bytes>>,
}

/// One try of a request.
struct Attempt {
    sending: Sending,
    download: Download,
}

struct Sending {
    stream: SendStream<Bytes>,
    /// The number of chunks that it has sent, or `None` after the end.
    sent: Option<usize>,
}

struct Download {
    parts: response::Parts,
    /// Whether the head has ended the stream, as an early error of gRPC does.
    is_only_head: bool,
    body: RecvStream,
    trailers: Option<HeaderMap>,
    /// Its content is what the suite has yet to get.
    response: Message,
    /// `None` while it goes on.
    end: Option<Result<(), h2::Error>>,
}

/// `waited` is the time that the server has taken to accept its connection.
pub(super) async fn serve(
    gateway: &Gateway,
    (client, server): (TcpStream, TcpStream),
    to: &Destination,
    waited: Duration,
) -> Result<(), h2::Error> {
    let (server, mut builder) = (Upstream::open(server).await.ok(), h2::server::Builder::new());
    if let Some(server) = &server
        && timeout(STREAM_PAUSE, server.allows_websockets()).await == Ok(true)
    {
        builder.enable_connect_protocol();
    }
    let proxy = Proxy { gateway, to, server: Mutex::new(server), waited: waited.into() };
    let mut connection = builder
        .max_header_list_size(HEAD_MAX)
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_pending_accept_reset_streams(usize::MAX)
        .max_local_error_reset_streams(None)
        .handshake(client)
        .await?;
    let mut calls = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(()) = calls.next() => {}
            next = connection.accept() => match next.transpose()? {
                Some((request, client)) => calls.push(proxy.answer(request, client)),
                None => return Ok(()),
            },
        }
    }
}

fn fault_count() -> usize {
    disturbance().borrow().starts.len()
}

impl Upstream {
    async fn open(stream: TcpStream) -> Result<Self, h2::Error> {
        let (sender, driver) = h2::client::Builder::new()
            .enable_push(false)
            // Calls wait for the server's limit. The suite does not know it, so a burst would be refused.
            .initial_max_send_streams(0)
            .max_header_list_size(HEAD_MAX)
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_local_error_reset_streams(None)
            .handshake(stream)
            .await?;
        // It ends with its last call, which reports its error.
        spawn(driver);
        Ok(Upstream { sender, faults: fault_count() })
    }

    /// Waits for the server's settings, of which h2 gives no notice.
    async fn allows_websockets(&self) -> bool {
        while self.sender.current_max_send_streams() == 0 {
            sleep(Duration::from_millis(1)).await;
        }
        self.sender.is_extended_connect_protocol_enabled()
    }
}

impl Proxy<'_> {
    async fn answer(&self, request: Request<RecvStream>, mut client: SendResponse<Bytes>) {
        let (parts, body) = request.into_parts();
        let head = Head {
            method: parts.method.to_string(),
            path: parts.uri.path().to_owned(),
            fields: fields(&parts.headers),
            ..Head::default()
        };
        let is_grpc = head.grpc_call().is_some();
        let route = Route { gateway: self.gateway, to: self.to, head: &head };
        let upload = &watch::Sender::new(Upload::default());
        let forward = async {
            let shared = &RefCell::new(&mut client);
            let mut exchange = Exchange { proxy: self, parts: &parts, upload, client: shared };
            let answer = tokio::select! {
                biased;
                _ = poll_fn(|cx| shared.borrow_mut().poll_reset(cx)) => return,
                answer = route.answer(&mut exchange, self.waited.take()) => answer,
            };
            match answer {
                Ok(Answer::Own(status)) => refuse(status, &mut client),
                Ok(Answer::Forwarded(mut attempt, delivery)) => {
                    tokio::select! {
                        biased;
                        never = attempt.sending.go_on(upload) => never,
                        // An error means that the suite has left.
                        _ = attempt.download.deliver(&mut client, is_grpc) => {}
                    }
                    route.finish(&attempt, delivery);
                }
                Err(error) => match error.get_ref().and_then(|it| reset_of(it.downcast_ref()?)) {
                    None if is_grpc => refuse(UNAVAILABLE, &mut client),
                    reason => client.send_reset(reason.unwrap_or(Reason::INTERNAL_ERROR)),
                },
            }
        };
        let receive = async {
            // `forward` notices a reset too.
            _ = receive(body, upload).await;
            pending().await
        };
        tokio::select! {
            biased;
            never = receive => never,
            () = forward => {}
        }
    }
}

async fn receive(mut body: RecvStream, upload: &watch::Sender<Upload>) -> Result<(), h2::Error> {
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        upload.send_modify(|it| it.chunks.extend(Some(chunk).filter(|chunk| !chunk.is_empty())));
    }
    let trailers = body.trailers().await?;
    upload.send_modify(|it| (it.trailers, it.is_complete) = (trailers, true));
    Ok(())
}

impl Call for Exchange<'_, '_> {
    type Server = SendRequest<Bytes>;
    type Attempt = Attempt;

    /// A fault can have killed a connection unnoticed. Nobody could then tell whether the next call has arrived, so
    /// that call gets a new connection.
    async fn server(&mut self) -> io::Result<Self::Server> {
        let Proxy { gateway, to, server, .. } = self.proxy;
        let mut server = server.lock().await;
        if let Some(open) = server.as_ref().filter(|it| it.faults == fault_count())
            && let Ok(sender) = open.sender.clone().ready().await
        {
            return Ok(sender);
        }
        let new = Upstream::open(gateway.connect(to).await?).await.map_err(io::Error::other)?;
        Ok(server.insert(new).sender.clone())
    }

    async fn attempt(&mut self, mut server: Self::Server, _: bool) -> io::Result<Attempt> {
        // Pins count the reads of a service, so a request is one write however the client has split it.
        _ = timeout(STREAM_PAUSE, self.upload.subscribe().wait_for(|it| it.is_complete)).await;
        let is_empty = matches!(
            &*self.upload.borrow(),
            Upload { chunks, trailers: None, is_complete: true } if chunks.is_empty()
        );
        let (mut head, stream) = server
            .send_request(Request::from_parts(self.parts.clone(), ()), is_empty)
            .map_err(|error| io::Error::new(NOT_ARRIVED, error))?;
        let mut sending = Sending { stream, sent: (!is_empty).then_some(0) };
        let receive = async {
            while let Some(early) = poll_fn(|cx| head.poll_informational(cx)).await {
                _ = self.client.borrow_mut().send_informational(early.map_err(attempt_error)?);
            }
            let mut download = Download::new(head.await.map_err(attempt_error)?);
            while timeout(STREAM_PAUSE, download.buffer()).await.is_err()
                && disturbance().borrow().is_active()
            {}
            io::Result::Ok(download)
        };
        let download = tokio::select! {
            biased;
            never = sending.go_on(self.upload) => never,
            download = receive => download?,
        };
        Ok(Attempt { sending, download })
    }
}

/// A refused stream, and one that a GOAWAY excludes, have not been begun (RFC 9113, section 8.7).
fn attempt_error(error: h2::Error) -> io::Error {
    match reset_of(&error) {
        Some(Reason::REFUSED_STREAM) => io::Error::new(NOT_ARRIVED, error),
        _ => io::Error::other(error),
    }
}

/// Returns the reset that tells the suite the same as this error of a server's stream, unless its connection has failed.
fn reset_of(error: &h2::Error) -> Option<Reason> {
    let reason = if error.is_go_away() { Some(Reason::REFUSED_STREAM) } else { error.reason() };
    reason.filter(|_| error.is_remote())
}

impl Sending {
    async fn go_on<T>(&mut self, upload: &watch::Sender<Upload>) -> T {
        let mut changes = upload.subscribe();
        // A server that refuses the rest can still have answered.
        while let Some(sent) = self.sent
            && let Ok(upload) =
                changes.wait_for(|it| it.chunks.len() > sent || it.is_complete).await
        {
            let data = Bytes::from(upload.chunks[sent..].concat());
            let ends = upload.is_complete && upload.trailers.is_none();
            _ = self.stream.send_data(data, ends);
            if let Some(trailers) = upload.trailers.clone() {
                _ = self.stream.send_trailers(trailers);
            }
            self.sent = (!upload.is_complete).then_some(upload.chunks.len());
        }
        pending().await
    }
}

impl Outcome for Attempt {
    fn response(&self) -> (&Message, State) {
        let state = match self.download.end {
            None => State::Streaming,
            Some(Ok(())) => State::Complete,
            Some(Err(_)) => State::Broken,
        };
        (&self.download.response, state)
    }
}

impl Download {
    fn new(response: Response<RecvStream>) -> Self {
        let (parts, body) = response.into_parts();
        let head = Head {
            status: parts.status.as_u16(),
            fields: fields(&parts.headers),
            ..Head::default()
        };
        let (response, is_only_head) = (Message::with_head(head), body.is_end_stream());
        Download { parts, is_only_head, body, trailers: None, response, end: None }
    }

    /// Waits for more data, or for the end.
    async fn advance(&mut self) {
        self.end = match self.body.data().await {
            Some(Ok(chunk)) => {
                self.response.content.extend(&chunk);
                self.body.flow_control().release_capacity(chunk.len()).err().map(Err)
            }
            Some(Err(error)) => Some(Err(error)),
            None => Some(self.body.trailers().await.map(|trailers| {
                self.response.head.fields.extend(trailers.iter().flat_map(fields));
                self.trailers = trailers;
            })),
        };
    }

    async fn buffer(&mut self) {
        while self.end.is_none() && self.response.content.len() < CONTENT_MAX {
            self.advance().await;
        }
    }

    async fn deliver(
        &mut self,
        client: &mut SendResponse<Bytes>,
        is_grpc: bool,
    ) -> Result<(), h2::Error> {
        let head = Response::from_parts(self.parts.clone(), ());
        let mut stream = client.send_response(head, self.is_only_head)?;
        let end = loop {
            write(&mut stream, std::mem::take(&mut self.response.content).into()).await?;
            match &self.end {
                _ if self.is_only_head => return Ok(()),
                Some(end) => break end,
                None => tokio::select! {
                    biased;
                    reset = poll_fn(|cx| stream.poll_reset(cx)) => return reset.map(drop),
                    () = self.advance() => {}
                },
            }
        };
        match (end.as_ref().map_err(reset_of), self.trailers.take()) {
            (Ok(()), Some(trailers)) => stream.send_trailers(trailers),
            (Ok(()), None) => stream.send_data(Bytes::new(), true),
            (Err(None), _) if is_grpc => stream.send_trailers(grpc_status(UNAVAILABLE)),
            (Err(reason), _) => {
                // A reset would overtake the data, unless the connection sends that first.
                tokio::task::yield_now().await;
                stream.send_reset(reason.unwrap_or(Reason::INTERNAL_ERROR));
                Ok(())
            }
        }
    }
}

/// Waits for the suite's window, so that a suite that does not read slows its service down.
async fn write(stream: &mut SendStream<Bytes>, mut data: Bytes) -> Result<(), h2::Error> {
    while !data.is_empty() {
        stream.reserve_capacity(data.len());
        match stream.capacity().min(data.len()) {
            0 => _ = poll_fn(|cx| stream.poll_capacity(cx)).await.ok_or(Reason::CANCEL)??,
            room => stream.send_data(data.split_to(room), false)?,
        }
    }
    Ok(())
}

/// Answers with a status of HTTP, or with one of gRPC, which has at most two digits.
fn refuse(status: u16, client: &mut SendResponse<Bytes>) {
    let mut response = Response::new(());
    match http::StatusCode::from_u16(status) {
        Ok(status) => *response.status_mut() = status,
        Err(_) => {
            *response.headers_mut() = grpc_status(status);
            let content_type = HeaderValue::from_static("application/grpc");
            response.headers_mut().insert("content-type", content_type);
        }
    }
    _ = client.send_response(response, true);
}

fn grpc_status(status: u16) -> HeaderMap {
    HeaderMap::from_iter([(http::HeaderName::from_static("grpc-status"), status.into())])
}

fn fields(headers: &HeaderMap) -> Vec<(String, String)> {
    let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    headers.iter().map(|(name, value)| (name.to_string(), text(value))).collect()
}
