//! The facts that programs report themselves, in events or in telemetry notes.

use std::collections::BTreeSet;

use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{
    ComponentState, FailurePlace, FailureReason, State, StateKind as Kind, TimelineEntry, meta,
};
use harness_scenario::platform::Role;
use harness_sim::Event;
use mini_apiserver::rest_client::accessors::{items, split};

use super::callers::is_harmless_bypass;
use super::facts::{Fact, Id, OPEN, Otherwise, sole};
use super::objects::MESH;
use super::processes::{APISERVER, EXITS};
use super::{Events, Run, field};
use crate::record::telemetry::{Miss, Note};

const NAMER_READY: &str = "mesh.namer.ready";
/// An apiserver reports a recurring error once a minute. A longer silence ends the state.
const REPORT_GAP: f64 = 90.0;
/// The same for an etcd member, which reports every five seconds.
const ETCD_REPORT_GAP: f64 = 15.0;
/// A shorter time without a free core is a burst, and no overload.
const BURST: f64 = 3.0;
/// A server's exit and the end of its streams are at most this many seconds apart.
const SHUTDOWN: f64 = 1.0;

/// Single events: the event's kind, the state's kind, and the field with the subject.
const SINGLE: [(&str, Kind, &str); 4] = [
    (kinds::NODE_ADDED, Kind::NodeAdded, "node"),
    (kinds::NODE_RECREATED, Kind::NodeRecreated, "node"),
    (kinds::LEADER_ACQUIRED, Kind::LeaderElected, "lock"),
    (kinds::ETCD_LEADER, Kind::LeaderElected, ""),
];

/// As [`SINGLE`], for states that last until one of the listed events, or until the process ends.
const LASTING: [(&str, Kind, &str, &[&str]); 8] = [
    (kinds::QUOTA_LOST, Kind::ClientHung, "client", &[kinds::QUOTA_RECOVERED]),
    (kinds::CLIENT_WITHOUT_ENDPOINTS, Kind::ClientGaveUp, "client", &[]),
    (kinds::KUBELET_THROTTLED, Kind::KubeletThrottled, "", &[kinds::KUBELET_CAUGHT_UP]),
    (
        kinds::ROUTES_FROZEN,
        Kind::RoutesFrozen,
        "service",
        &[kinds::ROUTES_RESTORED, kinds::ROUTES_DROPPED],
    ),
    (kinds::ROUTES_DROPPED, Kind::RoutesDropped, "service", &[kinds::ROUTES_RESTORED]),
    (kinds::ROUTES_MISSING, Kind::RoutesMissing, "service", &[kinds::ROUTES_RESTORED]),
    (
        kinds::CERTIFICATE_MISSING,
        Kind::CertificateMissing,
        "service",
        &[kinds::CERTIFICATE_RESTORED],
    ),
    (
        kinds::CERTIFICATE_EXPIRED,
        Kind::CertificateExpired,
        "service",
        &[kinds::CERTIFICATE_RESTORED],
    ),
];

impl Run<'_> {
    pub(super) fn add_reports(&mut self) {
        let records = self.records;
        for note in records
            .notes
            .iter()
            .filter(|it| ![Kind::OutOfMemory, Kind::Crashing].contains(&it.kind))
        {
            if note.kind == Kind::DeadConnection {
                self.add_dead_connection(note);
                continue;
            }
            if is_harmless_bypass(note, records.notes) {
                continue;
            }
            if note.kind != Kind::ApiserverOverloaded || note.end - note.start >= BURST {
                let pod = records.objects.pod_of_process(&note.process, note.start);
                let fact = Fact::new(note.kind, &note.subject, (note.start, note.end));
                let fact = fact.on(&note.machine).detail(&note.detail);
                self.facts.add(Fact { pod, count: note.count, ..fact });
            }
        }
        for (name, kind, subject) in SINGLE {
            for (at, event) in records.events(name) {
                let subject = event.fields.get(subject).unwrap_or(&event.process);
                self.facts.add(Fact::new(kind, split(subject).1, (at, at)));
            }
        }
        for write in &records.real.writes {
            let sent = write.in_flight.0;
            let fact = Fact::new(Kind::ProgramWrite, &write.program, (sent, sent));
            let id = self.facts.add(fact.detail(&write.description));
            self.facts.program_writes.push(id);
        }
        for (name, kind, subject, ends) in LASTING {
            for (at, event) in records.events(name) {
                let subject = event.fields.get(subject).unwrap_or(&event.machine);
                let mut fact = self.lasting(kind, subject, (at, event), ends);
                if kind == Kind::ClientHung {
                    self.add_race(&mut fact);
                } else if let Some(source) = event.fields.get("source") {
                    fact.detail = format!("source: {source}");
                }
                self.facts.add(fact);
            }
        }
        for (at, event) in records.events(kinds::APISERVER_OVERLOADED) {
            let fact = Fact::new(Kind::ApiserverOverloaded, &event.machine, (at, at));
            self.facts.sample(fact.detail(field(event, meta::DETAIL)), REPORT_GAP);
        }
        for (at, event) in records.events(kinds::ETCD_OVERLOADED) {
            let waited = field(event, "millis").parse::<f64>().unwrap_or_default() / 1e3;
            let fact = Fact::new(Kind::EtcdOverloaded, "etcd", (at - waited, at));
            self.facts.sample(fact, ETCD_REPORT_GAP);
        }
        for (at, event) in records.events(kinds::WEBHOOK_FAILED) {
            if let Some(service) = self.webhook_in(&event.message) {
                self.facts.sample(Fact::new(Kind::WebhookFailing, &service, (at, at)), REPORT_GAP);
            }
        }
    }

    /// Adds a silent connection as a dead one if its peer had no power or was cut off.
    fn add_dead_connection(&mut self, note: &Note) {
        let period = (note.start, note.end);
        let cut = || self.path((&note.machine, &[]), (&note.subject, &[]), period, OPEN);
        let causes = self.facts.of(&[Kind::PoweredOff], &note.subject, period).otherwise(cut);
        if causes.is_empty() {
            return;
        }
        // If the peer is still unreachable, nothing but TCP's timeout can have closed the connection.
        let ended_by = causes.iter().any(|id| self.facts[*id].end > note.end).then(|| {
            self.facts.add(Fact::new(Kind::TcpTimeout, &note.subject, (note.end, note.end)))
        });
        let fact = Fact::new(Kind::DeadConnection, &note.subject, period).after(causes);
        self.facts.add(Fact { process: note.process.clone(), ended_by, ..fact });
    }

    /// Returns the service of the webhook that one of Kubernetes' error messages names.
    pub(super) fn webhook_in(&self, message: &str) -> Option<String> {
        let name = message.split_once("failed calling webhook \"")?.1.split('"').next()?;
        let mut services = self.records.scenario.platform.with_role(Role::Webhook);
        let is_called =
            |it: &&str| name.split('.').next() == Some(it) || message.contains(&format!("//{it}."));
        Some(services.find(is_called).unwrap_or(name).to_owned())
    }

    /// Returns the fact that an event begins in its process.
    fn lasting(&self, kind: Kind, subject: &str, begin: (f64, &Event), ends: &[&str]) -> Fact {
        let (records, (at, event)) = (self.records, begin);
        let ends = ends.iter().flat_map(|it| records.events(it)).filter(|(_, it)| {
            it.id > event.id
                && it.process_id == event.process_id
                && field(it, "client") == field(event, "client")
        });
        let exit = records.outcome.state_changes.iter().find(|it| {
            it.at >= at
                && (&it.machine, &it.process) == (&event.machine, &event.process)
                && !matches!(it.state, ComponentState::Running | ComponentState::Paused)
        });
        let end = ends.map(|it| it.0).chain(exit.map(|it| it.at)).fold(OPEN, f64::min);
        let pod = records.objects.pod_of_process(&event.process, at);
        let fact = Fact::new(kind, subject, (at, end)).on(&event.machine);
        Fact { pod, process: event.process.clone(), ..fact }
    }

    /// Names the race that hung a client. It can lose its quota only once etcd sends a stream limit.
    fn add_race(&mut self, hung: &mut Fact) {
        let records = self.records;
        let is_directed = records.events(kinds::RACE_DIRECTED).any(|(at, it)| {
            at <= hung.start && it.machine == hung.machine && field(it, "client") == hung.subject
        });
        let directed = if is_directed { ", forced by the scenario" } else { "" };
        hung.detail = format!("bug grpc-go#1005{directed}");
        let mut starts = records.events(kinds::ETCD_READY);
        if let Some((at, member)) = starts.find(|it| it.1.fields.contains_key("stream_limit")) {
            let stops = self
                .facts
                .find(&[Kind::Stopped], (f64::MIN, at), |it| it.machine == member.machine);
            let limit =
                Fact::new(Kind::StreamLimit, "etcd", (at, OPEN)).after(stops.last().copied());
            hung.causes.push(self.facts.sample(limit, 0.0));
        }
    }

    /// Adds the mesh proxies that cannot read the Endpoints.
    pub(super) fn add_proxies(&mut self) {
        let mut seen = BTreeSet::new();
        for (name, kind) in [
            (kinds::NAMER_FAILED, Kind::ProxyWithoutRoutes),
            (kinds::NAMER_FROZEN, Kind::ProxyFrozen),
        ] {
            for (at, event) in self.records.events(name) {
                // A proxy repeats its report, and the error can change.
                let is_null = event.fields.contains_key("meta.null");
                if seen.insert((kind, event.process_id, is_null)) {
                    let mut fact = self.lasting(kind, MESH, (at, event), &[NAMER_READY]);
                    if is_null {
                        let null = self.add_null(field(event, "namespace"), at);
                        fact = fact.detail("NullPointerException on null").after(null);
                        fact.causes.extend(self.watch_closer(at, event));
                    }
                    self.facts.add(fact);
                }
            }
        }
    }

    /// Returns the exit of the apiserver that closed a proxy's watch, and so made it list again. The
    /// load balancer hides which one served the watch, so the exit must be the only one at that time.
    fn watch_closer(&self, at: f64, report: &Event) -> Option<Id> {
        let closed = at - field(report, "meta.unwatched").parse::<f64>().ok()?;
        let period = (closed - SHUTDOWN, closed + SHUTDOWN);
        let is_own = |exit: &Fact| exit.process == APISERVER && exit.start >= period.0;
        sole(self.facts.find(&EXITS, period, is_own))
    }

    /// Adds the oldest Endpoints without subsets that a namespace has at a time.
    fn add_null(&mut self, namespace: &str, at: f64) -> Option<Id> {
        let objects = self.records.objects;
        let empty =
            objects.keys("endpoints").filter(|it| split(it).0 == namespace).flat_map(|key| {
                let periods = objects.periods("endpoints", key, |it| {
                    !it.is_null() && items(it, "/subsets").is_empty()
                });
                periods
                    .into_iter()
                    .filter(|it| (it.0..=it.1).contains(&at))
                    .map(move |it| (key, it))
            });
        let (key, period) = empty.min_by(|one, other| one.1.0.total_cmp(&other.1.0))?;
        let (service, start) = (split(key).1, (period.0, period.0));
        let causes = self.facts.of(&[Kind::ScaledToZero], service, start);
        let causes = causes.otherwise(|| self.without_endpoints(service, start));
        let ended_by = self.last_writer(("services", key), period, |_, new| new.is_null());
        let fact = Fact::new(Kind::NullEndpoints, service, period).after(causes);
        Some(self.facts.sample(Fact { ended_by, ..fact }, 0.0))
    }
}

/// A proxy without routes holds a request until its caller gives up, so the trace shows a timeout.
pub fn correct_reasons(misses: &mut [Miss], events: &Events) {
    let waiting = misses.iter_mut().filter(|it| {
        (it.failure.reason, it.failure.place) == (FailureReason::TimedOut, FailurePlace::Proxy)
    });
    for miss in waiting.filter(|_| events.contains_key(kinds::NAMER_FAILED)) {
        let last = |kind: &str| {
            let mut all = events.get(kind)?.iter();
            all.rfind(|it| it.0 <= miss.ended && it.1.machine == miss.machine).map(|it| it.1.id)
        };
        if last(kinds::NAMER_FAILED) > last(NAMER_READY).max(last(kinds::NAMER_FROZEN)) {
            miss.failure.reason = FailureReason::NoRoute;
            "the proxy has no routes".clone_into(&mut miss.failure.detail);
        }
    }
}

/// Returns timeline entries for the states that no program has logged, as on the real control plane.
pub fn unreported(states: &[State], events: &Events) -> Vec<TimelineEntry> {
    let mut entries = Vec::new();
    for state in states {
        let (kind, actor, field) = match state.kind {
            Kind::NodeLost => (kinds::NODE_LOST, "kube-controller-manager", "node"),
            Kind::Evicted => (kinds::NODE_EVICTED, "kube-controller-manager", "service"),
            Kind::CreationRejected => (kinds::POD_REJECTED, "kube-apiserver", "service"),
            Kind::ApiserverOverloaded => (kinds::APISERVER_OVERLOADED, "kube-apiserver", "node"),
            _ => continue,
        };
        let entry = |at, kind: &str, text| TimelineEntry {
            at,
            actor: actor.to_owned(),
            kind: kind.to_owned(),
            text,
            fields: [(field.to_owned(), state.subject.clone())].into(),
            ..TimelineEntry::default()
        };
        if !events.contains_key(kind) {
            entries.push(entry(state.start, kind, state.describe()));
            let end = state.end.filter(|_| state.kind == Kind::NodeLost).zip(state.describe_end());
            entries.extend(end.map(|(at, text)| entry(at, kinds::NODE_READY, text)));
        }
    }
    entries
}
