//! The proxy between the tested programs and their servers, for HTTP/1.1 and HTTP/2 (gRPC).
//!
//! It records every request, and every message of a stream after the first, in the [`History`], and injects the
//! faults of the schedule.

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream;
use harness_env::tasks::Executor;
use harness_env::{Env, Listener, Lock, Stream};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri, Version, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioIo;
use tokio::sync::Notify;

use crate::Connector;
use crate::search::{self, Fault, History, Injector, Kind, Sender};

type Body = UnsyncBoxBody<Bytes, hyper::Error>;

/// The verb of a message of a stream in the history.
const MESSAGE: &str = "MESSAGE";

/// A port of the gateway.
#[derive(Clone)]
pub(crate) struct Route {
    pub port: u16,
    /// The tested program that faults concern: the client, or the server if the client is the workload.
    pub program: usize,
    /// The name of the server.
    pub name: String,
    pub server: SocketAddr,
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
        let mut builder = Client::builder(tasks.executor());
        builder.http2_only(is_http2).build(Connector::new(&env))
    };
    let gateway =
        Arc::new(Gateway { http1: client(false), http2: client(true), injector, history });
    for route in routes {
        let listener = env.listen_port(route.port).await.map_err(|error| error.to_string())?;
        tasks.spawn(accept(env.clone(), gateway.clone(), listener, Arc::new(route)));
    }
    pending().await
}

async fn accept(env: Env, gateway: Arc<Gateway>, listener: Box<dyn Listener>, route: Arc<Route>) {
    let tasks = env.tasks();
    while let Ok(stream) = listener.accept().await {
        tasks.spawn(serve(tasks.executor(), gateway.clone(), stream, route.clone()));
    }
}

/// Serves a connection until it ends or a fault closes it.
async fn serve(
    executor: Executor,
    gateway: Arc<Gateway>,
    stream: Box<dyn Stream>,
    route: Arc<Route>,
) {
    let end = Arc::new(Notify::new());
    let answer = service_fn(|request| {
        let call = Call { gateway: gateway.clone(), route: route.clone(), end: end.clone() };
        async move { Ok::<_, Infallible>(call.answer(request).await) }
    });
    let Ok(Some((stream, is_http2))) = harness_http::peek(stream).await else { return };
    let io = TokioIo::new(stream);
    let connection = async {
        if is_http2 {
            let _ = http2::Builder::new(executor).serve_connection(io, answer).await;
        } else {
            let _ = http1::Builder::new().serve_connection(io, answer).await;
        }
    };
    tokio::select! {
        () = connection => {}
        () = end.notified() => {}
    }
}

struct Gateway {
    http1: Client<Connector, Incoming>,
    http2: Client<Connector, Incoming>,
    injector: Arc<Injector>,
    history: Arc<Lock<History>>,
}

/// A request on a connection.
struct Call {
    gateway: Arc<Gateway>,
    route: Arc<Route>,
    /// Closes the connection.
    end: Arc<Notify>,
}

impl Call {
    async fn answer(self, request: Request<Incoming>) -> Response<Body> {
        let object = format!("{}{}", self.route.name, request.uri().path());
        let is_write = !matches!(*request.method(), Method::GET | Method::HEAD);
        let kind = Kind::Request(search::Request { is_write, ..search::Request::default() });
        let (index, fault) = self.record(request.method().as_str(), &object, kind);
        if fault == Some(Fault::ServerError) {
            let response = unavailable(request.headers());
            self.set_answer(index, response.status());
            return response;
        }
        let Ok(response) = self.forward(request).await else { return self.close().await };
        self.set_answer(index, response.status());
        match fault {
            Some(Fault::LostAnswer) => return self.close().await,
            Some(Fault::Kill) => {
                self.begin(Fault::Kill, &object);
                return self.close().await;
            }
            Some(fault) => self.begin(fault, &object),
            None => {}
        }
        response.map(|body| {
            let messages = Messages { call: self, object, body, number: 0 };
            StreamBody::new(stream::unfold(messages, Messages::next)).boxed_unsync()
        })
    }

    fn record(&self, verb: &str, object: &str, kind: Kind) -> (usize, Option<Fault>) {
        let now = self.gateway.injector.now();
        let sender = Sender { replica: self.route.program, incarnation: 0, sent: now };
        self.gateway.history.lock().add(now, sender, verb, object, kind)
    }

    fn set_answer(&self, index: usize, status: StatusCode) {
        self.gateway.history.lock().set_answer(index, status.as_u16(), &[]);
    }

    fn begin(&self, fault: Fault, object: &str) {
        self.gateway.injector.begin(fault, self.route.program, object);
    }

    /// Closes the connection. As this drops the caller, it does not return.
    async fn close<T>(&self) -> T {
        self.end.notify_one();
        pending().await
    }

    async fn forward(
        &self,
        mut request: Request<Incoming>,
    ) -> Result<Response<Incoming>, Box<dyn std::error::Error + Send + Sync>> {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = Uri::builder()
            .scheme("http")
            .authority(self.route.server.to_string())
            .path_and_query(path)
            .build()?;
        let is_http2 = request.version() == Version::HTTP_2;
        let client = if is_http2 { &self.gateway.http2 } else { &self.gateway.http1 };
        Ok(client.request(request).await?)
    }
}

/// The rest of the body of an answer.
struct Messages {
    call: Call,
    object: String,
    body: Incoming,
    /// The number of frames with data so far.
    number: usize,
}

impl Messages {
    async fn next(mut self) -> Option<(Result<Frame<Bytes>, hyper::Error>, Self)> {
        let frame = self.body.frame().await?;
        self.number += usize::from(frame.as_ref().is_ok_and(Frame::is_data));
        let program = self.call.route.program;
        let is_received = self.call.gateway.injector.is_running(program);
        // The first frame is the answer, which the history has already.
        if self.number > 1 && is_received && frame.as_ref().is_ok_and(Frame::is_data) {
            match self.call.record(MESSAGE, &self.object, Kind::Event).1 {
                Some(Fault::ClosedWatch) => return self.call.close().await,
                Some(Fault::DelayedWatch) => self.call.gateway.injector.delay_watch().await,
                Some(fault) => self.call.begin(fault, &self.object),
                None => {}
            }
        }
        Some((frame, self))
    }
}

/// Returns the answer of a server that cannot handle a request now.
fn unavailable(request: &HeaderMap) -> Response<Body> {
    let mut response = Response::new(Empty::new().map_err(|never| match never {}).boxed_unsync());
    let content = request.get(header::CONTENT_TYPE);
    if content.is_some_and(|content| content.as_bytes().starts_with(b"application/grpc")) {
        // UNAVAILABLE
        response.headers_mut().insert("grpc-status", HeaderValue::from_static("14"));
        let grpc = HeaderValue::from_static("application/grpc");
        response.headers_mut().insert(header::CONTENT_TYPE, grpc);
    } else {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    response
}
