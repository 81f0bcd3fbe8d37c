//! Why a proxy of the mesh does not carry a call.

use std::collections::BTreeMap;

use harness_scenario::Action;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{FailurePlace, FailureReason, Link};
use harness_sim::Event;
use mini_apiserver::rest_client::accessors::items;

use super::changes::LAG;
use super::way::Call;
use super::{Finding, Tracer, state};
use crate::record::telemetry::Miss;

const NAMER_READY: &str = "mesh.namer.ready";
const MESH_STARTED: &str = "mesh.started";
/// The Java exception class that linkerd logs for Endpoints with null `subsets`.
const NULL_POINTER: &str = "java.lang.NullPointerException";
/// The label of the pods of the mesh.
const MESH: &str = "linkerd";

type Events<'e> = BTreeMap<&'e str, Vec<(f64, &'e Event)>>;

/// Returns the last event of the proxy on a machine that says whether it has routes.
fn routes_at<'e>(events: &Events<'e>, machine: &str, time: f64) -> Option<(f64, &'e Event)> {
    let last = |kind: &str| {
        let all = events.get(kind)?;
        all[..all.partition_point(|(at, _)| *at <= time)]
            .iter()
            .copied()
            .rfind(|(_, it)| it.machine == machine)
    };
    [MESH_STARTED, NAMER_READY, kinds::NAMER_FAILED, kinds::NAMER_FROZEN]
        .into_iter()
        .filter_map(last)
        .max_by_key(|(_, it)| it.id)
}

/// A proxy without routes holds a request for as long as its caller waits, so that its trace shows only a timeout.
pub(super) fn correct_reasons(misses: &mut [Miss], events: &Events) {
    let waiting = misses.iter_mut().filter(|it| {
        (it.failure.reason, it.failure.place) == (FailureReason::TimedOut, FailurePlace::Proxy)
    });
    for miss in waiting.filter(|_| events.contains_key(kinds::NAMER_FAILED)) {
        if routes_at(events, &miss.machine, miss.ended)
            .is_some_and(|(_, it)| it.kind == kinds::NAMER_FAILED)
        {
            miss.failure.reason = FailureReason::NoRoute;
            "the proxy has no routes".clone_into(&mut miss.failure.detail);
        }
    }
}

impl Tracer<'_> {
    /// Returns why the caller's proxy of the mesh does not carry a call.
    pub(super) fn proxy(self, call: Call) -> Option<Finding> {
        let (machine, (from, to)) = (call.caller.1, call.period);
        let proxies = Vec::from_iter(
            self.pods_of(MESH).filter(|pod| pod.at(to).is_some_and(|it| it.node == machine)),
        );
        let newest = *proxies.last()?;
        let restart = || {
            self.last_step(to, |it| matches!(it, Action::RestartMesh { .. }))
                .filter(|_| proxies.len() > 1)
                .map(Finding::of)
        };
        if let Some(found) =
            self.pause(newest, call.period).or_else(|| self.crash(newest, call.period))
        {
            return Some(found);
        } else if newest.at(from).is_none_or(|it| !it.is_endpoint()) {
            let ready = self
                .recovery(MESH, from, |it| it.node == machine)
                .map(|it| Link { text: format!("{machine} has a proxy again"), ..it });
            let found = Finding::state(
                newest.created().min(from),
                "no-proxy",
                format!("{machine} has no proxy"),
            );
            return Some(found.until(ready).after(self.trouble(newest, to)).after(restart()));
        }
        let (at, last) = routes_at(self.events, machine, to)?;
        let mut ready =
            self.all(NAMER_READY).iter().filter(|(time, it)| *time > at && it.machine == machine);
        let ready = ready
            .next()
            .map(|(time, _)| state(*time, "routes", "the proxies have routes again".to_owned()));
        let null = || self.empty_endpoints(at).filter(|_| last.message.contains(NULL_POINTER));
        if last.kind == kinds::NAMER_FAILED {
            let first = self.series(kinds::NAMER_FAILED, at, |_| true)?;
            let first = self
                .all(kinds::NAMER_FAILED)
                .iter()
                .find(|it| it.1.message.contains(NULL_POINTER))
                .filter(|_| null().is_some())
                .map_or(first, |it| self.link(*it));
            let text = match null() {
                Some(_) => {
                    "each new proxy fails on that null (NullPointerException) and has no routes"
                }
                None => "a new proxy cannot read the Endpoints and has no routes",
            };
            let found = Finding::of(Link { text: text.to_owned(), ..first }).until(ready);
            let found = found
                .after(restart())
                .after(null().or_else(|| self.lagging(("", machine), (at, at))));
            let done = self
                .event(kinds::MESH_RESTARTED, (at.min(self.onset), self.end), |_| true)
                .filter(|_| null().is_some());
            let done = done.map(|(at, _)| {
                Finding::state(
                    at,
                    kinds::MESH_RESTARTED,
                    "the last old proxy is replaced".to_owned(),
                )
                .after(restart())
            });
            return Some(Finding::default().after([found]).after(done));
        }
        let is_outdated = self
            .objects
            .history("endpoints", &self.route(call.service))
            .iter()
            .any(|it| it.at > at - 1.0 && it.at <= to)
            || self
                .listed(call.service, at)
                .iter()
                .any(|ip| !self.listed(call.service, to).contains(ip));
        (last.kind == kinds::NAMER_FROZEN && is_outdated).then(|| {
            let text =
                "an old proxy fails on that null, and keeps its routes as they are".to_owned();
            let restart = self
                .running(at, LAG, |it| *it == Action::RestartApiservers)
                .map(|it| Finding { reliefs: Vec::new(), ..it });
            let gone = self
                .pods_of(call.service)
                .filter(|pod| pod.left(to).is_some())
                .last()
                .and_then(|pod| self.removal(pod, to));
            let frozen = Finding::of(Link { text, ..self.link((at, last)) });
            Finding::default().after([frozen.until(ready).after(restart).after(null())]).after(gone)
        })
    }

    /// Returns the Endpoints without addresses that a proxy meets in its list at a time.
    fn empty_endpoints(self, time: f64) -> Option<Finding> {
        let own = format!("{}/", self.scenario.cluster.namespace);
        let all = self
            .objects
            .changes
            .iter()
            .filter(|((resource, key), _)| *resource == "endpoints" && key.starts_with(&own));
        let empty = all.filter_map(|((_, key), versions)| {
            let last = versions.iter().rfind(|it| it.at <= time)?;
            (!last.object.is_null() && items(&last.object, "/subsets").is_empty())
                .then_some((key, last.at))
        });
        let (key, since) = empty.min_by(|one, other| one.1.total_cmp(&other.1))?;
        let service = &key[own.len()..];
        let versions = self.objects.history("services", key);
        let later = (0..versions.len())
            .filter(|n| versions[*n].at > time)
            .filter_map(|n| self.change("services", key, versions, n));
        let cause = self.unavailable(service, since + 1.0).map(|it| Finding {
            links: it.links.into_iter().filter(|it| it.step.is_some()).collect(),
            recovery: None,
            ..it
        });
        let text = format!("the apiservers write the empty Endpoints of {service} as null");
        Some(Finding::state(since, "null", text).after(cause).relieved_by(later))
    }
}
