//! The load balancer between the tested program and the apiserver.
//!
//! It records every request and watch event in the [`History`], and injects the faults of the schedule.
//! Because it runs on a machine of its own, a fault of the program's connections affects no controller.
//! It also serves the workload, whose requests wait while the apiserver restarts: users of a cluster
//! repeat a failed command, and the workload should not have to.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness_env::{Env, Lock};
use harness_http::{Connection, Pool, try_serve};
use http::{Method, Request, Response, StatusCode, header, request};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::body::{Body, remove_framing};
use super::requests::{has_precondition, object_of_request, take_sender};
use super::watch_events::WatchEvents;
use crate::search::{self, Fault, History, Injector, Kind};

/// The port for the workload and the checks.
pub(crate) const USER_PORT: u16 = 443;
/// The port for the first replica of the tested program. The others have the next ports.
pub(crate) const PROGRAM_PORT: u16 = 8000;

/// The interval at which a request of a user is sent again while the apiserver is down.
const RETRY: Duration = Duration::from_millis(200);
/// `IdleConnTimeout` of Go's transport.
const IDLE_TIME: Duration = Duration::from_secs(90);

/// The annotation that [`Fault::Conflict`] changes.
pub(crate) const ANNOTATION: &str = "anatomy/changed-by-another-client";

/// The end of a connection without an answer.
#[derive(Debug, thiserror::Error)]
#[error("the connection closes without an answer")]
struct Closed;

/// Runs the gateway until it is dropped. `replicas` is the number of ports for the tested program.
pub(crate) async fn run(
    env: Env,
    injector: Arc<Injector>,
    history: Arc<Lock<History>>,
    replicas: usize,
) -> Result<(), String> {
    let pool = Pool::new(&env, usize::MAX, IDLE_TIME);
    let gateway = Arc::new(Gateway { pool, injector, history });
    let tasks = env.tasks();
    let listen = async |port| env.listen_port(port).await.map_err(|error| error.to_string());
    for replica in 0..replicas {
        let (gateway, connections) = (gateway.clone(), env.tasks());
        let listener = listen(PROGRAM_PORT + replica as u16).await?;
        tasks.spawn(async move {
            let answer = move |request| gateway.clone().answer_program(request);
            try_serve(&connections, listener, answer).await;
        });
    }
    let connections = env.tasks();
    let answer = move |request| gateway.clone().answer_user(request);
    try_serve(&connections, listen(USER_PORT).await?, answer).await;
    Ok(())
}

struct Gateway {
    pool: Pool,
    injector: Arc<Injector>,
    history: Arc<Lock<History>>,
}

impl Gateway {
    async fn answer_program(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Closed> {
        let (mut head, body) = request.into_parts();
        let sender = take_sender(&mut head.headers).unwrap_or_default();
        let body = body.collect().await.map_err(|_| Closed)?.to_bytes();
        let value = serde_json::from_slice(&body).unwrap_or(Value::Null);
        let object = object_of_request(&head.method, head.uri.path(), &value);
        let is_write = !matches!(head.method, Method::GET | Method::HEAD);
        let kind = Kind::Request(search::Request {
            is_write,
            has_precondition: has_precondition(&value),
            ..search::Request::default()
        });
        let is_watch = has_parameter(&head, "watch", |value| matches!(value, "true" | "1"));
        let verb = if is_watch { "WATCH" } else { head.method.as_str() };
        let now = self.injector.now();
        let (index, fault) = self.history.lock().add(now, sender, verb, &object, kind);
        let begin = |fault| self.injector.begin(fault, sender.replica, &object);
        match fault {
            Some(Fault::Conflict) => self.change_object(&head).await,
            Some(Fault::ExpiredLease) => begin(Fault::ExpiredLease),
            _ => {}
        }
        let is_blocked = is_write && self.injector.is_blocked(sender.replica, &object);
        if is_blocked || fault == Some(Fault::ServerError) {
            self.history.lock().set_answer(index, 500, &[]);
            return Ok(failure());
        }
        let is_cached = !is_write && has_parameter(&head, "resourceVersion", |it| !it.is_empty());
        let server = self.injector.apiserver(is_cached);
        let (response, connection) = self.forward(server, &head, body).await?;
        let status = response.status();
        if is_watch && status.is_success() {
            self.history.lock().set_answer(index, status.as_u16(), &[]);
            fault.into_iter().for_each(begin);
            let (injector, history) = (self.injector.clone(), self.history.clone());
            let events =
                WatchEvents::new(response, connection, injector, history, sender, object.clone());
            return Ok(events.into_response());
        }
        let (head, body) = collect(response, connection).await?;
        self.history.lock().set_answer(index, status.as_u16(), &body);
        match fault {
            Some(Fault::LostAnswer) => return Err(Closed),
            Some(fault @ (Fault::Kill | Fault::ApiserverRestart)) => {
                begin(fault);
                return Err(Closed);
            }
            Some(Fault::ExpiredLease) | None => {}
            Some(fault) => begin(fault),
        }
        Ok(Response::from_parts(head, full(body)))
    }

    async fn answer_user(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Closed> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(|_| Closed)?.to_bytes();
        loop {
            let (server, in_flight) = self.injector.apiserver_for_user().await;
            // The apiserver is not killed during a request, so a failed one had no effect.
            if let Ok((response, connection)) = self.forward(server, &head, body.clone()).await {
                if has_parameter(&head, "watch", |value| matches!(value, "true" | "1")) {
                    let (head, body) = response.into_parts();
                    let body = body.map_err(io::Error::other).map_frame(move |frame| {
                        let _open = &connection;
                        frame
                    });
                    return Ok(Response::from_parts(without_framing(head), body.boxed_unsync()));
                }
                let (head, body) = collect(response, connection).await?;
                return Ok(Response::from_parts(head, full(body)));
            }
            drop(in_flight);
            sleep(RETRY).await;
        }
    }

    async fn forward(
        &self,
        server: SocketAddr,
        head: &request::Parts,
        body: Bytes,
    ) -> Result<(Response<Incoming>, Connection), Closed> {
        let mut connection = match self.pool.take_idle(server).await {
            Some(connection) => connection,
            None => self.pool.connect(server).await.map_err(|_| Closed)?,
        };
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = head.method.clone();
        *request.uri_mut() = head.uri.clone();
        *request.headers_mut() = head.headers.clone();
        remove_framing(request.headers_mut());
        let response = connection.sender.send_request(request).await.map_err(|_| Closed)?;
        Ok((response, connection))
    }

    /// Changes an annotation of the object at the path of a request, as another client.
    async fn change_object(&self, head: &request::Parts) {
        let path = head.uri.path().trim_end_matches("/status");
        let now = self.injector.now().as_nanos().to_string();
        let patch = json!({ "metadata": { "annotations": { ANNOTATION: now } } });
        let request = Request::patch(path)
            .header(header::HOST, "apiserver")
            .header(header::CONTENT_TYPE, "application/merge-patch+json")
            .body(());
        let Ok(request) = request else { return };
        let (head, ()) = request.into_parts();
        let server = self.injector.apiserver(false);
        let patched = self.forward(server, &head, patch.to_string().into()).await;
        if let Ok((response, connection)) = patched {
            let _ = collect(response, connection).await;
        }
    }
}

/// Returns whether the query of a request has a parameter whose value is accepted.
fn has_parameter(head: &request::Parts, name: &str, accepts: fn(&str) -> bool) -> bool {
    let query = head.uri.query().unwrap_or_default();
    let mut parameters = query.split('&').filter_map(|part| part.split_once('='));
    parameters.any(|(found, value)| found == name && accepts(value))
}

fn without_framing(mut head: http::response::Parts) -> http::response::Parts {
    remove_framing(&mut head.headers);
    head
}

/// Reads the body of a response, so that its connection can be used again.
async fn collect(
    response: Response<Incoming>,
    connection: Connection,
) -> Result<(http::response::Parts, Bytes), Closed> {
    let (head, body) = response.into_parts();
    let body = body.collect().await.map_err(|_| Closed)?.to_bytes();
    connection.release();
    Ok((without_framing(head), body))
}

fn full(body: impl Into<Bytes>) -> Body {
    Full::new(body.into()).map_err(|never: Infallible| match never {}).boxed_unsync()
}

/// Returns the answer of an apiserver whose etcd does not answer in time.
fn failure() -> Response<Body> {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": "etcdserver: request timed out", "code": 500,
    });
    let mut response = Response::new(full(status.to_string()));
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    let json = header::HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}
