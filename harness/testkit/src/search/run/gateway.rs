//! The proxy between the tested programs and their servers, for HTTP/1.1 and HTTP/2 (gRPC).
//!
//! It records every request and every message of a stream in the [`History`], and injects the faults of the
//! schedule. A [`Protocol`] supplies what differs between servers. The gateway runs on a machine of its own, so a
//! fault of a program's connections affects no other client.

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anatomy_cluster::Connector;
use bytes::{Bytes, BytesMut};
use futures_util::stream;
use harness_env::tasks::Executor;
use harness_env::{Env, Listener, Lock, Stream};
use http::{Request, Response, StatusCode, Uri, Version, request};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::rt::Executor as _;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::client::legacy;
use hyper_util::rt::TokioIo;
use mini_apiserver::kubelet::server::tunnel;
use mini_apiserver::tls::Acceptor;
use mini_apiserver::websocket::Handshake;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::injector::Injector;
use super::protocol::{Body, Described, Exchange, Message, Protocol, full};
use crate::search::record::history::{Effect, History, Kind, Sender};
use crate::search::record::injection::{Fault, USER};

/// The interval at which a request of a user is sent again while the apiserver is down.
const RETRY: Duration = Duration::from_millis(200);
/// The interval at which a user repeats a request that failed because a part of the program is down, and the time
/// after the last fault at which the user gives up. A program can wait five minutes for its next start.
const USER_RETRY: Duration = Duration::from_secs(2);
const USER_PATIENCE: Duration = Duration::from_secs(330);
/// The time after a fault in which the denial of a webhook can still be its effect.
const AFTERMATH: Duration = Duration::from_secs(10);

/// The header of the requests of the workload. Checks and other clients use the same port without it.
pub(crate) const WORKLOAD: &str = "anatomy-workload";

/// A port of the gateway.
#[derive(Clone)]
pub(crate) struct Route {
    pub port: u16,
    pub client: Client,
    pub protocol: Arc<dyn Protocol>,
    /// Its certificate, if it speaks TLS.
    pub tls: Option<Acceptor>,
}

/// The program that the faults of a route concern.
#[derive(Clone, Copy)]
pub(crate) enum Client {
    /// The replica with this number.
    Replica(usize),
    /// The container that has connected.
    Pod,
    /// None: the requests of users of the apiserver have no faults, and wait while it restarts. People repeat a
    /// failed command, and a workload should not have to.
    User,
}

/// Runs the gateway until it is dropped.
pub(crate) async fn run(
    env: Env,
    routes: Vec<Route>,
    injector: Arc<Injector>,
    history: Arc<Lock<History>>,
) -> Result<(), String> {
    let tasks = env.tasks();
    let client = |is_http2| {
        let mut builder = legacy::Client::builder(tasks.executor());
        builder.http2_only(is_http2).build(Connector::new(&env))
    };
    let gateway = Arc::new(Gateway {
        http1: client(false),
        http2: client(true),
        executor: tasks.executor(),
        injector,
        history,
    });
    for route in routes {
        let listener = env.listen_port(route.port).await.map_err(|error| error.to_string())?;
        tasks.spawn(accept(env.clone(), gateway.clone(), listener, route));
    }
    pending().await
}

async fn accept(env: Env, gateway: Arc<Gateway>, listener: Box<dyn Listener>, route: Route) {
    let tasks = env.tasks();
    while let Ok(stream) = listener.accept().await {
        tasks.spawn(serve(tasks.executor(), gateway.clone(), stream, route.clone()));
    }
}

/// Serves a connection until it ends or a fault closes it.
async fn serve(executor: Executor, gateway: Arc<Gateway>, stream: Box<dyn Stream>, route: Route) {
    let end = Arc::new(Notify::new());
    let peer = stream.peer_addr();
    let replicas = gateway.injector.replicas();
    let (program, incarnation) = match route.client {
        Client::Replica(replica) => (Some(replica), replicas.incarnation(replica)),
        Client::Pod => match replicas.identify(peer) {
            Some((replica, incarnation)) => (Some(replica), incarnation),
            None => return,
        },
        Client::User => (None, 0),
    };
    let name = program.and_then(|replica| Some((replica, replicas.program(replica)?)));
    gateway.history.lock().programs.extend(name);
    let stream = match &route.tls {
        Some(acceptor) => acceptor.accept(stream).await.map(|(stream, _)| stream),
        None => Ok(stream),
    };
    let Ok(stream) = stream else { return };
    let answer = service_fn(|request| {
        let (gateway, protocol) = (gateway.clone(), route.protocol.clone());
        let call = Call { gateway, protocol, end: end.clone(), peer, incarnation };
        async move {
            let response = match program {
                Some(program) => call.clone().answer_program(program, request).await,
                None => call.gateway.answer_user(&*call.protocol, request).await,
            };
            match response {
                Some(response) => Ok::<_, Infallible>(response),
                None => call.close().await,
            }
        }
    });
    let Ok(Some((stream, is_http2))) = harness_http::peek(stream).await else { return };
    let io = TokioIo::new(stream);
    let connection = async {
        if is_http2 {
            let mut builder = http2::Builder::new(executor.clone());
            harness_http::Http2Limits::HTTP.apply_to_server(&mut builder);
            let _ = builder.serve_connection(io, answer).await;
        } else {
            let _ = http1::Builder::new().serve_connection(io, answer).with_upgrades().await;
        }
    };
    tokio::select! {
        biased;
        () = end.notified() => {}
        () = connection => {}
    }
}

struct Gateway {
    http1: legacy::Client<Connector, Body>,
    http2: legacy::Client<Connector, Body>,
    executor: Executor,
    injector: Arc<Injector>,
    history: Arc<Lock<History>>,
}

impl Gateway {
    async fn answer_user(
        &self,
        protocol: &dyn Protocol,
        request: Request<Incoming>,
    ) -> Option<Response<Body>> {
        let (mut head, body) = request.into_parts();
        let body = read(body).await?;
        let is_workload = head.headers.remove(WORKLOAD).is_some();
        let write = is_workload.then(|| protocol.describe(&mut head.clone(), &body));
        let fault = write.filter(|it| it.request.is_write).and_then(|it| self.record_user(&it));
        if let Some((fault, replica, effect)) = &fault {
            effect.record(*fault == Fault::StaleCache || self.injector.begin(*fault, *replica));
        }
        let response = self.send_for_user(protocol, head, body).await;
        if let Some((Fault::StaleCache, replica, _)) = fault {
            self.injector.stop_cache_across_step(replica);
        }
        response
    }

    /// Adds a write of the workload to the history. Returns its fault, and the replica that it strikes.
    fn record_user(&self, write: &Described) -> Option<(Fault, usize, Effect)> {
        self.injector.note_user_write();
        let (mut history, verb) = (self.history.lock(), format!("{USER}{}", write.verb));
        let leader = history.leader();
        let (index, fault) =
            history.add(self.injector.now(), leader, &verb, &write.object, Kind::User);
        // A container becomes a replica with its first request.
        let fault = fault.filter(|_| leader.replica < self.injector.replicas().names().len())?;
        Some((fault, leader.replica, Effect { history: self.history.clone(), index }))
    }

    async fn send_for_user(
        &self,
        protocol: &dyn Protocol,
        head: request::Parts,
        body: Bytes,
    ) -> Option<Response<Body>> {
        let start = self.injector.now();
        loop {
            let (server, in_flight) = self.injector.apiserver_for_user().await;
            // The apiserver is not killed during a request, so a failed one had no effect.
            let (mut pause, sent) = (RETRY, self.injector.now());
            if let Some(response) = self.forward(server, head.clone(), full(body.clone())).await {
                // An answer without a length can be a watch, for which a restart must not wait.
                if hyper::body::Body::size_hint(response.body()).exact().is_none() {
                    return Some(response.map(BodyExt::boxed_unsync));
                }
                let (answer, content) = response.into_parts();
                let content = read(content).await?;
                let is_patient =
                    self.injector.now() < start.max(self.injector.end()) + USER_PATIENCE;
                let is_disturbed = !answer.status.is_success() && self.has_fault_since(sent);
                if !(protocol.observe_user(&head, &body, answer.status, &content, is_disturbed)
                    && is_patient)
                {
                    return Some(Response::from_parts(answer, full(content)));
                }
                pause = USER_RETRY;
            }
            drop(in_flight);
            sleep(pause).await;
        }
    }

    /// Returns whether a fault can have had an effect since this time.
    fn has_fault_since(&self, time: Duration) -> bool {
        let last =
            self.history.lock().entries.iter().rfind(|it| it.fault.is_some()).map(|it| it.at);
        last.is_some_and(|at| at.max(self.injector.end()) + AFTERMATH > time)
    }

    /// Lets a request or an event wait, if a control says so.
    async fn delay(&self, index: usize) {
        let Some(time) = self.history.lock().delay(index) else { return };
        self.injector.extend(time);
        sleep(time).await;
    }

    async fn forward(
        &self,
        server: SocketAddr,
        mut head: request::Parts,
        body: Body,
    ) -> Option<Response<Incoming>> {
        let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
        let uri = Uri::builder().scheme("http").authority(server.to_string()).path_and_query(path);
        head.uri = uri.build().ok()?;
        let client = if head.version == Version::HTTP_2 { &self.http2 } else { &self.http1 };
        let upgrade = head.extensions.remove();
        let mut response = client.request(Request::from_parts(head, body)).await.ok()?;
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            self.executor.execute(tunnel(upgrade, response.extensions_mut().remove()));
        }
        Some(response)
    }
}

async fn read(body: Incoming) -> Option<Bytes> {
    Some(body.collect().await.ok()?.to_bytes())
}

/// A request on a connection.
#[derive(Clone)]
struct Call {
    gateway: Arc<Gateway>,
    protocol: Arc<dyn Protocol>,
    /// Closes the connection.
    end: Arc<Notify>,
    /// The address of the client.
    peer: SocketAddr,
    /// The process of the program when the connection was accepted.
    incarnation: u64,
}

impl Call {
    /// Returns the answer, or `None` if the connection closes without one.
    async fn answer_program(
        self,
        program: usize,
        request: Request<Incoming>,
    ) -> Option<Response<Body>> {
        let Gateway { injector, history, .. } = &*self.gateway;
        let (mut head, body) = request.into_parts();
        let (content, body) = match self.protocol.reads_bodies() {
            true => read(body).await.map(|content| (content.clone(), full(content)))?,
            false => (Bytes::new(), body.boxed_unsync()),
        };
        let Described { verb, object, request, is_stream } =
            self.protocol.describe(&mut head, &content);
        // The events of a watch are moments also over WebSocket, so the server gets a plain request.
        let handshake = is_stream.then(|| Handshake::take(&mut head)).flatten();
        let now = injector.now();
        let sender = Sender::take(&mut head.headers).unwrap_or_else(|| {
            let sent = injector.replicas().sent(self.peer).unwrap_or(now);
            Sender { replica: program, incarnation: self.incarnation, sent }
        });
        let (index, fault) =
            history.lock().add(now, sender, &verb, &object, Kind::Request(request.clone()));
        self.gateway.delay(index).await;
        let effect = Effect { history: history.clone(), index };
        let exchange = fault.map(|fault| Exchange {
            fault,
            replica: sender.replica,
            head: &head,
            body: &content,
            answer: None,
            injector,
            effect: &effect,
        });
        if let Some(exchange @ Exchange { fault, .. }) = exchange {
            self.protocol.interfere(exchange).await;
            effect.record(injector.begin_outage(fault, sender.replica, &object, &request));
        }
        let refusal = fault.and_then(Fault::refusal);
        if let Some(status) = refusal.or_else(|| injector.outage(sender.replica, &object, &request))
        {
            let response = self.error(&head, status);
            history.lock().set_answer(index, response.status().as_u16(), |_| {});
            effect.record(refusal.is_some());
            return Some(response);
        }
        let mut forwarded = head.clone();
        let server = self.protocol.server(&mut forwarded, injector);
        let response = self.gateway.forward(server, forwarded, body).await?;
        let (answer, body) = response.into_parts();
        let status = answer.status;
        let (text, stream) = match is_stream && status.is_success() || !self.protocol.reads_bodies()
        {
            true => (Bytes::new(), Some(body)),
            false => (read(body).await?, None),
        };
        history.lock().set_answer(index, status.as_u16(), |request| {
            self.protocol.read_answer(request, &head, &content, &answer, &text);
        });
        if let Some(exchange @ Exchange { fault, .. }) = exchange {
            self.protocol.interfere(Exchange { answer: Some((status, &text)), ..exchange }).await;
            effect.record(injector.begin(fault, sender.replica) || fault.loses_answer());
            if fault.loses_answer() {
                return None;
            }
            if let Some(false_status) = fault.false_answer() {
                effect.record(status.is_success());
                return Some(self.error(&head, false_status));
            }
        }
        let Some(body) = stream else { return Some(Response::from_parts(answer, full(text))) };
        let (call, buffer) = (self.clone(), BytesMut::new());
        let messages = Messages { call, sender, object, body, buffer, number: 0 };
        let frames = stream::unfold(Some(messages), |messages| async { messages?.next().await });
        let response = Response::from_parts(answer, StreamBody::new(frames).boxed_unsync());
        let Some(handshake) = handshake else { return Some(response) };
        let (response, relay) = handshake.relay(response);
        self.gateway.executor.clone().execute(async move {
            tokio::select! {
                biased;
                () = self.end.notified() => {}
                () = relay => {}
            }
        });
        Some(response.map(|()| full("")))
    }

    fn error(&self, head: &request::Parts, status: u16) -> Response<Body> {
        let status = StatusCode::from_u16(status).expect("faults have valid statuses");
        let mut response = self.protocol.error(head, status);
        if status == StatusCode::TOO_MANY_REQUESTS {
            response.headers_mut().insert(http::header::RETRY_AFTER, 1.into());
        }
        response
    }

    /// Closes the connection. As this drops the caller, it does not return.
    async fn close<T>(&self) -> T {
        self.end.notify_one();
        pending().await
    }
}

/// The rest of a stream. Each message is a moment at which a fault can change it.
struct Messages {
    call: Call,
    /// The sender of the request.
    sender: Sender,
    object: String,
    body: Incoming,
    /// Data that is not a whole message yet.
    buffer: BytesMut,
    /// The number of messages so far.
    number: usize,
}

type Item = Result<Frame<Bytes>, hyper::Error>;

impl Messages {
    /// Returns the next frame, and the stream if it goes on.
    async fn next(mut self) -> Option<(Item, Option<Self>)> {
        let message = loop {
            if let Some(length) = self.call.protocol.message_length(&self.buffer) {
                break self.buffer.split_to(length).freeze();
            }
            match self.body.frame().await?.map(Frame::into_data) {
                Ok(Ok(data)) => self.buffer.extend_from_slice(&data),
                Ok(Err(frame)) => return Some((Ok(frame), Some(self))),
                Err(error) => return Some((Err(error), None)),
            }
        };
        self.number += 1;
        let injector = &self.call.gateway.injector;
        let (index, fault) = self.record(&message).unzip();
        if let Some(index) = index {
            self.call.gateway.delay(index).await;
        }
        match fault.flatten() {
            Some(Fault::ClosedWatch) => return self.call.close().await,
            Some(Fault::ExpiredWatch) => {
                return Some((Ok(Frame::data(self.call.protocol.expiry()?)), None));
            }
            Some(fault @ (Fault::DelayedWatch | Fault::LaggingWatch)) => {
                injector.delay_watch(fault).await
            }
            Some(fault) => _ = injector.begin(fault, self.sender.replica),
            None => {}
        }
        Some((Ok(Frame::data(message)), Some(self)))
    }

    /// Adds a message to the history. Returns its index and the fault to inject.
    fn record(&self, message: &[u8]) -> Option<(usize, Option<Fault>)> {
        let Gateway { injector, history, .. } = &*self.call.gateway;
        // The messages for a program that was killed are lost.
        injector.replicas().process(self.sender.replica)?;
        let Message { verb, object, is_terminating } =
            self.call.protocol.describe_message(&self.object, self.number, message)?;
        let (mut history, kind) = (history.lock(), Kind::Event { is_terminating });
        let (index, fault) = history.add(injector.now(), self.sender, &verb, &object, kind);
        // Each of these faults withholds the message or restarts the program.
        history.entries[index].has_effect = fault.is_some();
        Some((index, fault))
    }
}
