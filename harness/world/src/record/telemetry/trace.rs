//! Follows a request of a journey by its id, and finds the reason and the place of its failure.
//!
//! The innermost failure of the last attempt counts: the services that pass it on add nothing. A
//! timeout or a late answer belongs to the place at which the request has spent the most time.

use std::net::IpAddr;
use std::time::Duration;

use harness_env::Env;
use harness_scenario::Journey;
use harness_scenario::outcome::{Failure, FailurePlace, FailureReason};
use http::StatusCode;
use tokio::time::Instant;

use super::figures::request_unread;
use super::paused::Unread;
use super::with;
use crate::base::http::{Answer, RequestError};

/// A failure with its machine, which is empty if it is unknown.
pub(crate) type Located = (Failure, String);

/// The names of failure places that are not services.
pub(crate) const POD_START: &str = "the start of a pod";
pub(crate) const DATABASE: &str = "the database";

/// The typed counterpart of `Failure::detail`: the cases that diagnosis tells apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailureKind {
    /// A simulated service responded with an error of its own.
    ErrorResponse,
    /// A request to a real program got an HTTP error status.
    HttpStatus(u16),
    /// A NetworkPolicy dropped the packets.
    PolicyDrop,
    /// The pod does not listen on the Service's `targetPort`.
    ClosedTargetPort,
    /// The response was late, mostly because of DNS look-ups.
    SlowLookup,
    /// DNS responded that the name does not exist.
    NxDomain,
    /// DNS responded with another error, or without the right address.
    BadDnsResponse,
    /// Streamed routes led to a former endpoint, or lacked the current ones.
    StaleRoute,
    /// The calling pod has dropped its streamed routes, or has none yet.
    PodWithoutRoutes,
    /// The same for the caller's or the destination's worker.
    NodeWithoutRoutes,
    /// The caller's circuit breaker rejected the call.
    BreakerOpen,
    /// The caller has ejected all pods.
    AllEjected,
    /// One end of a new connection has no valid certificate.
    Handshake,
    #[default]
    Other,
}

/// A call within a request.
pub(crate) struct Hop {
    pub at: f64,
    /// The calling service; empty for the port of a node.
    pub caller: String,
    pub machine: String,
    pub callee: String,
    /// The pod that kube-proxy has chosen.
    pub target: Option<IpAddr>,
    /// The request's id. It is set when the request fails.
    pub request: String,
    /// The id of the request that opened or filled the circuit breaker that rejected the call, or
    /// else of the one that got a pod ejected that the call avoided.
    pub blocker: Option<String>,
}

/// The way of a request so far.
pub(super) struct Way {
    /// Each place with the time of arrival, and as the failure that a timeout there would be.
    stays: Vec<(Instant, Located)>,
    failure: Option<Located>,
    kind: FailureKind,
    hops: Vec<Hop>,
    /// Set while the last stay is at a paused pod.
    unread: Option<Unread>,
}

impl Way {
    /// Returns the place with the most time since `from`.
    fn slowest(&self, from: Instant) -> Option<Located> {
        let ends = self.stays.iter().skip(1).map(|(at, _)| *at).chain([Instant::now()]);
        let mut times: Vec<(&Located, Duration)> = Vec::new();
        for ((at, place), end) in self.stays.iter().zip(ends).filter(|((at, _), _)| *at >= from) {
            match times.iter_mut().find(|(known, _)| known.0 == place.0) {
                Some((_, time)) => *time += end - *at,
                None => times.push((place, end - *at)),
            }
        }
        times.into_iter().max_by_key(|(_, time)| *time).map(|(place, _)| place.clone())
    }

    /// Explains a call that began at `from` and had this result, unless a later service has.
    fn explain(&self, from: Instant, result: &Result<Answer, RequestError>) -> Option<Located> {
        let (_, (last, machine)) = self.stays.last()?;
        let (reason, detail) = match result {
            Err(RequestError::TimedOut(_)) => return self.slowest(from),
            Err(RequestError::Unresolved(why)) => (FailureReason::NoName, why.as_str()),
            Err(RequestError::Handshake(why)) => (FailureReason::Refused, why.as_str()),
            _ if last.place == FailurePlace::Service => {
                (FailureReason::Error, "the connection ended before the answer")
            }
            Err(_) if last.place == FailurePlace::Proxy => {
                (FailureReason::Refused, "the proxy does not serve")
            }
            Err(RequestError::Connect(..)) => (FailureReason::Refused, "no connection"),
            Err(RequestError::Broken(..)) => {
                (FailureReason::NoRoute, "the load balancer reaches no node")
            }
            // linkerd answers 502 to all its errors, so only their texts differ.
            Ok(answer) if answer.body.starts_with(b"No hosts") => {
                (FailureReason::NoRoute, "no ready pod is known")
            }
            Ok(answer) if answer.body.starts_with(b"exceeded") => {
                (FailureReason::NoRoute, "no known pod is reachable")
            }
            Ok(_) => (FailureReason::Refused, "the connection to the pod fails"),
        };
        Some((Failure { reason, detail: detail.to_owned(), ..last.clone() }, machine.clone()))
    }
}

/// The trace of the request with an id. It records nothing after its client has ended it.
#[derive(Clone, Copy)]
pub(crate) struct Trace<'r>(pub &'r str);

impl<'r> Trace<'r> {
    /// Begins the trace of a request that a client sends to `service`.
    pub fn begin(id: &'r str, place: FailurePlace, service: &str) -> Self {
        let way = Way {
            stays: Vec::new(),
            failure: None,
            kind: FailureKind::Other,
            hops: Vec::new(),
            unread: None,
        };
        with(|record| record.traces.insert(id.to_owned(), way));
        Trace(id).heads_for(None, place, service);
        Trace(id)
    }

    fn change(self, change: impl FnOnce(&mut Way)) {
        with(|record| record.traces.get_mut(self.0).map(change));
    }

    fn stay(self, env: Option<&Env>, timeout: impl FnOnce() -> Failure) {
        self.change(|way| {
            let machine = env.map_or_default(|env| env.identity().machine.clone());
            way.stays.push((Instant::now(), (timeout(), machine)));
            (way.failure, way.kind) = (None, FailureKind::Other);
        });
    }

    /// Notes that the request is now at a place. `env` is a program on the machine of that place.
    pub fn heads_for(self, env: Option<&Env>, place: FailurePlace, service: &str) {
        self.stay(env, || Failure { place, ..Failure::at(service, FailureReason::TimedOut, "") });
    }

    /// Notes that `caller` on a machine calls a service, at an address if it has chosen one.
    pub fn calls(self, (caller, machine): (&str, &str), callee: &str, target: Option<IpAddr>) {
        with(|record| {
            let (at, [caller, machine, callee]) =
                (record.now(), [caller, machine, callee].map(str::to_owned));
            let hop =
                Hop { at, caller, machine, callee, target, request: String::new(), blocker: None };
            record.traces.get_mut(self.0).map(|way| way.hops.push(hop))
        });
    }

    /// Notes that the request leaves `machine` for a pod of `service`. If that pod is paused, the request waits there.
    pub fn sends(self, machine: &str, service: &str, target: Option<IpAddr>) {
        let paused = with(|record| {
            let container = record.paused_container(machine, service, target)?;
            Some((container, record.figures.containers[container].place[0].clone()))
        });
        if let Some((container, machine)) = paused.flatten() {
            self.enters(&machine, service);
            self.change(|way| way.unread = Some(Unread { container, since: Instant::now() }));
        }
    }

    fn take_unread(self) -> Option<Unread> {
        with(|record| record.traces.get_mut(self.0)?.unread.take()).flatten()
    }

    /// Notes that a pod of `service` works on the request. Returns how long a pause has held the request.
    pub fn arrives(self, env: &Env, service: &str) -> Duration {
        let unread = self.take_unread();
        if unread.is_some() {
            // A mesh proxy may have chosen another pod.
            self.change(|way| {
                if let Some((_, (_, machine))) = way.stays.last_mut() {
                    machine.clone_from(&env.identity().machine);
                }
            });
        }
        self.heads_for(Some(env), FailurePlace::Service, service);
        unread.map_or(Duration::ZERO, |it| it.since.elapsed())
    }

    /// Notes that the real program of `service` on a machine has accepted the connection.
    pub fn enters(self, machine: &str, service: &str) {
        self.change(|way| {
            let timeout = Failure::at(service, FailureReason::TimedOut, "");
            way.stays.push((Instant::now(), (timeout, machine.to_owned())));
            (way.failure, way.kind) = (None, FailureKind::Other);
        });
    }

    /// Returns the machine of the pod of `service` in which the request has last been.
    fn machine_of(self, service: &str) -> String {
        let mut found = String::new();
        self.change(|way| {
            let mut places = way.stays.iter().map(|(_, place)| place);
            let own =
                places.rfind(|(it, _)| it.place == FailurePlace::Service && it.service == service);
            found.extend(own.map(|(_, machine)| machine.as_str()));
        });
        found
    }

    /// Notes that the real program of `proxy` has passed the request on to the pod of `callee` at an address.
    pub fn passes(self, proxy: &str, callee: &str, target: IpAddr) {
        self.calls((proxy, &self.machine_of(proxy)), callee, Some(target));
    }

    /// Notes that a right answer is on its way back to the real program of `proxy`.
    pub fn returns_to(self, proxy: &str) {
        self.enters(&self.machine_of(proxy), proxy);
    }

    /// Whether the request is in a pod of `service`, and has not failed.
    pub fn is_in(self, service: &str) -> bool {
        let mut is_in = false;
        self.change(|way| {
            let is_own = |it: &Failure| it.place == FailurePlace::Service && it.service == service;
            is_in = way.failure.is_none() && way.stays.last().is_some_and(|(_, it)| is_own(&it.0));
        });
        is_in
    }

    /// Gives a detail to a timeout that has none.
    pub fn details_timeout(self, detail: &str) {
        self.change(|way| {
            if let Some((failure, _)) = &mut way.failure
                && failure.reason == FailureReason::TimedOut
                && failure.detail.is_empty()
            {
                detail.clone_into(&mut failure.detail);
            }
        });
    }

    /// Notes that a pod of `service` looks up the name of the next one.
    pub fn resolves(self, env: &Env, service: &str) {
        self.take_unread();
        self.stay(Some(env), || Failure::at(service, FailureReason::NoName, "no answer in time"));
    }

    /// Notes that the request fails where it is.
    pub fn fails(self, reason: FailureReason, detail: &str) {
        self.fails_as(reason, FailureKind::Other, detail);
    }

    /// As [`Trace::fails`], for a failure that diagnosis tells apart.
    pub fn fails_as(self, reason: FailureReason, kind: FailureKind, detail: &str) {
        self.change(|way| {
            way.kind = kind;
            way.failure = way.stays.last().map(|(_, (last, machine))| {
                (Failure { reason, detail: detail.to_owned(), ..last.clone() }, machine.clone())
            });
        });
    }

    /// Notes that a circuit breaker rejects the last call because of the request `blocker`.
    pub fn rejected(self, blocker: String) {
        self.fails_as(FailureReason::Refused, FailureKind::BreakerOpen, "by a circuit breaker");
        self.is_hindered_by(blocker);
    }

    /// Notes that the failure of the request `blocker` keeps the last call from some or all pods.
    pub fn is_hindered_by(self, blocker: String) {
        self.change(|way| {
            if let Some(hop) = way.hops.last_mut() {
                hop.blocker = Some(blocker);
            }
        });
    }

    /// Sets the kind of the failure that [`Trace::called`] is about to note.
    pub fn classify(self, kind: FailureKind) {
        self.change(|way| {
            if way.failure.is_none() {
                way.kind = kind;
            }
        });
    }

    /// Notes the result of a call that began at `from`.
    pub fn called(self, from: Instant, result: &Result<Answer, RequestError>) {
        match (self.take_unread(), result) {
            (Some(unread), Err(RequestError::TimedOut(_) | RequestError::Broken(..))) => {
                request_unread(unread)
            }
            // The request has not reached the paused pod after all.
            (Some(_), _) => self.change(|way| drop(way.stays.pop())),
            (None, _) => {}
        }
        if !result.as_ref().is_ok_and(|answer| answer.status == StatusCode::OK) {
            self.change(|way| {
                way.failure = way.failure.take().or_else(|| way.explain(from, result));
            });
        }
    }

    /// Ends the trace of a request that began at `from`. Returns its failure, if it had no right
    /// answer or a late one. Without a noted failure, it has timed out.
    pub fn end(self, journey: &Journey, from: Instant, is_answered: bool) -> Option<Located> {
        let mut way = with(|record| record.traces.remove(self.0)).flatten();
        if is_answered && journey.is_in_time(from.elapsed()) {
            return None;
        }
        let hops = way.as_mut().map_or_default(|way| std::mem::take(&mut way.hops));
        let mut kind = way.as_ref().map_or(FailureKind::ErrorResponse, |way| way.kind);
        let found = way.and_then(|way| match is_answered {
            true => way.slowest(from),
            false => way.failure.clone().or_else(|| way.slowest(from)),
        });
        let first = journey.path.first().map_or("", String::as_str);
        let unknown = || (Failure::at(first, FailureReason::Error, ""), String::new());
        let (mut failure, machine) = found.unwrap_or_else(unknown);
        if is_answered {
            let is_look_up = failure.reason == FailureReason::NoName;
            failure.detail = if is_look_up { "in DNS look-ups" } else { "" }.to_owned();
            failure.reason = FailureReason::Late;
            kind = if is_look_up { FailureKind::SlowLookup } else { FailureKind::Other };
        }
        with(|record| {
            record.last_kind = kind;
            let hop = hops.into_iter().rfind(|hop| hop.callee == failure.service);
            record.last_hop = hop.map(|hop| Hop { request: self.0.to_owned(), ..hop });
        });
        Some((failure, machine))
    }
}
