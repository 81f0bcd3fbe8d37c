//! A pod of any simulated service.
//!
//! A service uses some CPU time, calls the services of its keys and the next one on the request's
//! path, and returns the result. A ledger also books the payment before it answers.
//!
//! | request | answer |
//! |---|---|
//! | `POST /<journey>` with a [`Request`] | a [`Reply`]: 200 success, 502 or 504 a later service failed, 503 not booked |
//! | `GET /healthz` | 200 as long as the program runs |
//! | `GET /.goaway` | 200 after `SIGTERM`, which ends a long-lived connection |
//! | `POST /.handshake`, `POST /.certificate` | see [`certificates`] |
//! | `GET /metrics` | requests by journey and outcome, of the journeys that begin here |
//! | any with a `Forwarded`, from a real proxy | as for the journey; 404 if its path leads to another service |
//! | any other, in a scenario with real programs | a [`Reply`] after the work and the calls of a request |

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::{Method, StatusCode};

use super::metrics::Metrics;
use super::network::routes::{self, Routes, ServicePort};
use super::payments::database;
use super::payments::payment::{Booking, Reply, Request};
use super::pods::breaker::{Breakers, Rejection};
use super::pods::certificates::{self, ISSUE_PATH};
use super::pods::channels::{Channels, GOAWAY_PATH};
use super::pods::container::{Container, WorkError};
use super::pods::outliers::{Avoided, Outliers, Selection};
use super::pods::real_call::Forwarded;
use super::pods::real_pods::RealPods;
use super::pods::resolver::Resolver;
use super::pods::retries::Retries;
use crate::base::http::{
    Answer, Client, HANDSHAKE_PATH, IncomingRequest, OutgoingRequest, RequestError, listen, to_json,
};
use crate::record::telemetry::{DATABASE, FailureKind, Trace};
use harness_scenario::Workload;
use harness_scenario::outcome::{FailurePlace, FailureReason, StateKind};

/// The timeout of a booking: the default `Timeout` of gocql, the Go client of Cassandra.
const DATABASE_TIMEOUT: Duration = Duration::from_millis(600);
/// The id of the requests that a probe causes. They have no trace, and book nothing.
const PROBE: &str = "probe";

/// Settings of a pod.
#[derive(Clone, Debug)]
pub struct ServiceConfig {
    /// The service's name.
    pub name: String,
    /// The port at the pod's address.
    pub port: u16,
    /// The node's proxy, which finds the next service by the `Host` header.
    pub proxy: SocketAddr,
    /// The database, for ledgers.
    pub database: SocketAddr,
    /// The journeys. Other requests are rejected.
    pub workload: Arc<Workload>,
}

pub(crate) struct Pod {
    container: Arc<Container>,
    resolver: Arc<Resolver>,
    retries: Retries,
    breakers: Option<Breakers>,
    outliers: Option<Outliers>,
    channels: Option<Channels>,
    config: ServiceConfig,
    client: Client,
    metrics: Metrics,
}

/// Serves until dropped.
///
/// # Errors
/// The port is in use.
pub(crate) async fn run(container: Arc<Container>, config: ServiceConfig) -> Result<(), String> {
    let env = container.env.clone();
    let tasks = env.tasks();
    let listener = listen(&env, config.port).await?;
    let pod = Arc::new(Pod::new(container.clone(), config));
    let abandoned = Arc::new(env.tasks());
    let answer = move |incoming| {
        let (pod, abandoned) = (pod.clone(), abandoned.clone());
        async move {
            // The server drops a request whose caller has left. Its pending call still has to count as a failure.
            if pod.outliers.is_none() || pod.container.profile.cancels {
                return pod.answer(incoming).await;
            }
            let (sender, receiver) = tokio::sync::oneshot::channel();
            abandoned.spawn(async move { _ = sender.send(pod.answer(incoming).await) });
            receiver.await.expect("the task lives as long as this request")
        }
    };
    let cost = |path: &str| {
        u32::from(!["/healthz", "/metrics", GOAWAY_PATH, HANDSHAKE_PATH].contains(&path))
    };
    container.serve(&tasks, listener, answer, cost).await;
    Ok(())
}

impl Pod {
    pub fn new(container: Arc<Container>, config: ServiceConfig) -> Self {
        let begins_here = |path: &Vec<String>| path.first() == Some(&config.name);
        let journeys = config.workload.journeys.iter().filter(|journey| begins_here(&journey.path));
        let metrics = Metrics::of(journeys.map(|journey| journey.name.as_str()));
        let client = Client::new(&container.env);
        let (resolver, retries) =
            (Resolver::new(&container, config.proxy), Retries::new(&container));
        let breakers = Breakers::of(&container.profile);
        let channels = Channels::of(&container);
        let outliers = Outliers::of(&container.profile);
        Pod { container, resolver, retries, breakers, outliers, channels, config, client, metrics }
    }

    /// Answers a probe: does the work of a request, and calls `services`.
    ///
    /// # Errors
    /// What has failed.
    pub async fn probe(&self, services: &[String]) -> Result<(), String> {
        let _open = self.container.work(1).await.map_err(WorkError::describe)?;
        let request = self.untraced();
        for service in services {
            self.call(service, &request).await.map_err(|(_, why)| why)?;
        }
        Ok(())
    }

    /// Returns a request that belongs to no user.
    fn untraced(&self) -> Request {
        let first = self.config.workload.journeys.first();
        let journey = first.map_or(PROBE, |it| &it.name).to_owned();
        Request { id: PROBE.to_owned(), journey, amount: 0, card: None, hops: Vec::new() }
    }

    async fn answer(&self, incoming: IncomingRequest) -> Answer {
        let real = self.container.routes.as_ref().and_then(Routes::real);
        if let Some(real) = real
            && let Ok(forwarded) = serde_json::from_slice(&incoming.body)
        {
            return Box::pin(self.forwarded(real, forwarded)).await;
        }
        let is_journey = || {
            serde_json::from_slice::<Request>(&incoming.body).is_ok_and(|it| {
                it.id != PROBE && incoming.path.strip_prefix('/') == Some(&it.journey)
            })
        };
        match (&incoming.method, incoming.path.as_str()) {
            (&Method::GET, "/healthz") => Answer::text(StatusCode::OK, "ok"),
            (&Method::GET, "/metrics") => Answer::text(StatusCode::OK, self.metrics.render()),
            (&Method::GET, GOAWAY_PATH) => {
                drop(self.container.is_stopping.subscribe().wait_for(|it| *it).await);
                Answer::text(StatusCode::OK, "")
            }
            (&Method::POST, HANDSHAKE_PATH) => {
                certificates::accept(&self.container, incoming.body.clone())
            }
            (&Method::POST, ISSUE_PATH) => {
                Box::pin(certificates::issue(&self.container, &incoming.body)).await
            }
            _ if real.is_some() && !is_journey() => {
                self.reply(Box::pin(self.handle(self.untraced())).await)
            }
            (&Method::POST, path) => self.journey(path.trim_start_matches('/'), &incoming).await,
            _ => Answer::not_found("POST /<journey>, GET /healthz or GET /metrics"),
        }
    }

    async fn journey(&self, name: &str, incoming: &IncomingRequest) -> Answer {
        let Some(journey) = self.config.workload.journeys.iter().find(|j| j.name == name) else {
            return Answer::not_found("a journey of the workload");
        };
        let request: Request = match serde_json::from_slice(&incoming.body) {
            Ok(request) => request,
            Err(why) => return Answer::text(StatusCode::BAD_REQUEST, why.to_string()),
        };
        let entry = journey.path.first().is_some_and(|first| *first == self.config.name);
        let pending = entry.then(|| self.metrics.begin(name));
        let began = tokio::time::Instant::now();
        let result = self.handle(request).await;
        if let Some(pending) = pending {
            pending.end(result.is_ok() && journey.is_in_time(began.elapsed()));
        }
        self.reply(result)
    }

    /// Answers a request of a journey that has come through real programs.
    async fn forwarded(
        &self,
        real: &RealPods,
        Forwarded { via, mut request }: Forwarded,
    ) -> Answer {
        let (id, own) = (request.id.clone(), &self.config.name);
        let passed = request.hops.iter().take_while(|it| real.services.contains(*it)).count();
        let last = request.hops.drain(..passed).next_back();
        let wanted = (!request.hops.is_empty()).then(|| request.hops.remove(0));
        if let Some(wanted) = wanted.filter(|it| !real.can_serve(own, it)) {
            Trace(&id).fails_as(
                FailureReason::Error,
                FailureKind::HttpStatus(404),
                &format!("404 from {own}, which gets the requests for {wanted}"),
            );
            return Answer::not_found(&format!("a request for {own}"));
        }
        Trace(&id).passes(last.as_ref().unwrap_or(&via), own, self.container.env.ip());
        let result = self.handle(request).await;
        if result.is_ok() {
            Trace(&id).returns_to(&via);
        }
        self.reply(result)
    }

    fn reply(&self, result: Result<(), (StatusCode, String)>) -> Answer {
        let (status, error) = match result {
            Ok(()) => (StatusCode::OK, None),
            Err((status, why)) => (status, Some(format!("{}: {why}", self.config.name))),
        };
        Answer::json(status, &Reply { ok: error.is_none(), error })
    }

    async fn handle(&self, request: Request) -> Result<(), (StatusCode, String)> {
        let trace = Trace(&request.id);
        let waited = trace.arrives(&self.container.env, &self.config.name);
        let mut open = self.container.work(1).await.map_err(|why| {
            match why {
                WorkError::Internal => {
                    trace.fails_as(FailureReason::Error, FailureKind::ErrorResponse, "")
                }
                WorkError::Refused(why) => trace.fails(FailureReason::Refused, why),
            }
            (StatusCode::SERVICE_UNAVAILABLE, why.describe().to_owned())
        })?;
        open.visit.set_ok(false);
        open.visit.add_wait(waited);
        let (env, own) = (&self.container.env, &self.config.name);
        let passed = self.container.sidecars.pass(|sidecar| {
            trace.arrives(env, sidecar.unwrap_or(own));
            if let Some(sidecar) = sidecar {
                trace.sends("", sidecar, Some(self.container.pod_ip));
            }
        });
        passed.await.map_err(|sidecar| {
            trace.fails(FailureReason::Error, &format!("in its sidecar {sidecar}"));
            (StatusCode::SERVICE_UNAVAILABLE, format!("{sidecar} fails"))
        })?;
        self.call_and_book(request).await?;
        open.visit.set_ok(true);
        Ok(())
    }

    async fn call_and_book(&self, mut request: Request) -> Result<(), (StatusCode, String)> {
        let (profile, mut hops) = (&self.container.profile, std::mem::take(&mut request.hops));
        let next = (!hops.is_empty()).then(|| hops.remove(0));
        let is_other = |service: &&String| Some(*service) != next.as_ref();
        for service in profile.calls.iter().filter(is_other) {
            self.call(service, &request).await?;
        }
        for service in profile.optional_calls.iter().filter(is_other) {
            drop(self.call(service, &request).await);
        }
        if let Some(next) = &next {
            request.hops = hops;
            self.call(next, &request).await?;
        }
        if !profile.books_as(&self.config.name) || request.id == PROBE {
            return Ok(());
        }
        let Request { id, amount, .. } = request;
        let booking = Booking { book: self.config.name.clone(), id, amount };
        let (trace, from) = (Trace(&booking.id), tokio::time::Instant::now());
        trace.heads_for(None, FailurePlace::Service, DATABASE);
        let booked = database::book(&self.client, self.config.database, &booking, DATABASE_TIMEOUT);
        booked.await.map_err(|why| {
            let is_slow = from.elapsed() >= DATABASE_TIMEOUT;
            trace.fails(if is_slow { FailureReason::TimedOut } else { FailureReason::Error }, "");
            (StatusCode::SERVICE_UNAVAILABLE, format!("not booked: {why}"))
        })
    }

    async fn call(&self, service: &str, request: &Request) -> Result<(), (StatusCode, String)> {
        self.retries.call(service, || self.attempt(service, request)).await
    }

    /// Calls a service once, unless the circuit breaker rejects the call.
    async fn attempt(&self, next: &str, request: &Request) -> Result<(), (StatusCode, String)> {
        let admitted = self.breakers.as_ref().map(|it| it.admit(next, &request.id)).transpose();
        let permit = admitted.map_err(|rejection| self.reject(next, request, rejection))?;
        let mut selection = self.container.selection(self.outliers.as_ref());
        let result = self.call_next(next, request, &mut selection).await;
        if let Some((outliers, pod)) = self.outliers.as_ref().zip(selection.pod)
            && let Some(time) = outliers.record(next, pod, &request.id, result.is_ok())
        {
            self.container.report_ejection(next, time);
        }
        result?;
        if let Some(permit) = permit {
            permit.succeed();
        }
        Ok(())
    }

    fn reject(&self, next: &str, request: &Request, rejection: Rejection) -> (StatusCode, String) {
        let env = &self.container.env;
        let trace = Trace(&request.id);
        trace.heads_for(Some(env), FailurePlace::Proxy, next);
        trace.calls((&self.config.name, &env.identity().machine), next, None);
        trace.rejected(rejection.blocker);
        self.container.report_rejection(next, &rejection.reason);
        (StatusCode::SERVICE_UNAVAILABLE, format!("{next}: the circuit breaker is open"))
    }

    async fn call_next(
        &self,
        next: &str,
        request: &Request,
        selection: &mut Selection<'_>,
    ) -> Result<(), (StatusCode, String)> {
        let (trace, env) = (Trace(&request.id), &self.container.env);
        let from = tokio::time::Instant::now();
        trace.heads_for(Some(env), FailurePlace::Proxy, next);
        let (routes, within) = (self.container.routes.as_ref(), self.container.profile.timeout);
        let port = routes.map_or(ServicePort::Http(0), |routes| {
            routes.called_port(&self.container.called_ports, &request.journey, next)
        });
        let channels = self.channels.as_ref();
        let connected = channels.and_then(|it| it.pick(next));
        let routed = match self.container.route(next, port, self.config.proxy, selection) {
            // An open connection needs no endpoint, but its packets can still be dropped.
            dropped @ Err((FailureReason::TimedOut, ..)) => dropped,
            picked => connected.map_or(picked, Ok),
        };
        let target =
            routed.as_ref().ok().filter(|_| self.container.routes.is_some()).map(SocketAddr::ip);
        trace.calls((&self.config.name, &env.identity().machine), next, target);
        if let Some(peer) = connected {
            selection.pod = Some(peer.ip());
        } else if let Some(Avoided { ejected, all, blocker }) = selection.avoided.take() {
            let detail = format_args!("in {}: {ejected} of {all}", self.config.name);
            self.container.note_about(StateKind::PodsEjected, next, detail);
            trace.is_hindered_by(blocker);
        }
        let to = match routed {
            Ok(to) => to,
            Err((reason, kind, detail)) => {
                trace.fails_as(reason, kind, &detail);
                routes::await_dropped(reason, self.container.profile.timeout).await;
                return Err((
                    StatusCode::BAD_GATEWAY,
                    format!("{next} cannot be reached: {detail}"),
                ));
            }
        };
        let kind = routes.map_or_default(|it| it.failure_kind(next, to.ip()));
        // A call on an idle connection skips the look-up.
        let sends = || {
            trace.sends(&env.identity().machine, next, target);
            trace.classify(kind);
        };
        sends();
        // The calls of an open channel stand for streams of its connection, which has had its handshake.
        let is_secure = connected.is_none() && routes.is_some_and(|it| it.has_certificates(next));
        let look_up = async {
            if connected.is_some() {
                return Ok(());
            }
            if self.container.dns.is_some() || self.resolver.is_blocked() {
                trace.resolves(env, &self.config.name);
                self.resolver.resolve(next, trace).await?;
                trace.heads_for(Some(env), FailurePlace::Proxy, next);
                sends();
            }
            if let Some(channels) = channels.filter(|_| !is_secure) {
                channels.open(next, to);
            }
            Ok(())
        };
        let answer = match routes.and_then(|it| it.real_call((&request.journey, next), to, within))
        {
            Some(call) => Box::pin(call.send(&self.client, look_up, request)).await,
            None => {
                let (path, body) = (&format!("/{}", request.journey), to_json(request));
                let outgoing =
                    OutgoingRequest { method: Method::POST, to, host: next, path, body, within };
                let reuses = self.container.profile.has_keepalive && channels.is_none();
                let pending = channels.map(|it| it.watch(next, to));
                let greeting = is_secure.then(|| certificates::greeting(&self.container));
                let client = self.client.with_handshake(greeting);
                let answer = match channels.filter(|_| is_secure) {
                    Some(channels) => {
                        let open = || channels.open(next, to);
                        Box::pin(client.send_anew(look_up, outgoing, open)).await
                    }
                    None => client.send_after(look_up, reuses, outgoing).await,
                };
                if let Some(pending) = pending.filter(|_| answer.is_ok()) {
                    pending.disarm();
                }
                if routes.is_some() {
                    routes::explain(trace, kind, &answer);
                }
                trace.called(from, &answer);
                answer
            }
        };
        match answer {
            Ok(answer) if answer.status == StatusCode::OK => Ok(()),
            Ok(answer) => {
                let error = answer.read::<Reply>().ok().and_then(|reply| reply.error);
                let text = || String::from_utf8_lossy(&answer.body).into_owned();
                let error = error.unwrap_or_else(text);
                Err((
                    StatusCode::BAD_GATEWAY,
                    format!("{next} answered {}: {error}", answer.status),
                ))
            }
            Err(why @ RequestError::TimedOut(_)) => {
                Err((StatusCode::GATEWAY_TIMEOUT, format!("{next}: {why}")))
            }
            Err(why) => Err((StatusCode::BAD_GATEWAY, format!("{next}: {why}"))),
        }
    }
}
