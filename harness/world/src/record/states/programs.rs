//! Why a pod with a real program has failed a request or a look-up.
//!
//! The run sees such a program only from outside: its answers, its connections, and the objects that it reads. A link
//! that rests on a change of those objects alone is inferred.

use harness_scenario::Programs;
use harness_scenario::outcome::{FailureReason, Link};
use harness_scenario::platform::Role;

use super::changes::{LAG, Party};
use super::objects::Pod;
use super::way::Call;
use super::{Finding, Tracer};
use crate::base::topology::API_BALANCER;
use crate::record::telemetry::{Connection, FailureKind, Fate, Miss, Write};

/// The seconds within which a running program follows a change: the kubelet updates a volume within a minute or two,
/// and the program then has to read it.
const RELOAD_MAX: f64 = 180.0;

impl<'r> Tracer<'r> {
    pub(super) fn is_real(self, service: &str) -> bool {
        self.real.names.contains(service)
    }

    /// Returns the period in which a change can have begun the failures of a running program.
    pub(super) fn reload_time(self) -> (f64, f64) {
        (self.own_onset - RELOAD_MAX, self.own_onset)
    }

    /// Returns why a request that a real program has accepted has failed, without reaching a simulated pod.
    pub(super) fn at_program(self, miss: &Miss, call: Call) -> Option<Finding> {
        let status = match miss.kind {
            FailureKind::HttpStatus(status) => Some(status),
            _ => None,
        };
        let mut own = self
            .pods_of(call.service)
            .filter(|pod| pod.at(call.period.0).is_some_and(|it| Some(&*it.ip) == call.target));
        let lost = own.find_map(|pod| self.unreachable(pod, call)).filter(|_| status.is_none());
        if lost.is_some() {
            return lost;
        }
        // The services through which the request should have gone, up to the first simulated one.
        let journey =
            self.scenario.workload.journeys.iter().find(|it| *it.name == *miss.journey)?;
        let rest = Vec::from_iter(journey.path.iter().skip_while(|it| *it != call.service));
        let hops = Vec::from_iter(rest.windows(2).take_while(|two| self.is_real(two[0])));
        let onward = hops.iter().enumerate().map(|(n, two)| Call {
            service: two[1],
            caller: (two[0], if n == 0 { &miss.machine } else { "" }),
            target: None,
            reason: None,
            ..call
        });
        let is_of_backend = status.is_none_or(|it| (502..=504).contains(&it));
        let is_own = |it: &Connection| match hops.is_empty() {
            true => it.caller == call.service && it.machine == miss.machine,
            false => onward.clone().any(|call| {
                (call.caller.0, call.service) == (&it.caller, &it.callee)
                    && ["", &it.machine].contains(&call.caller.1)
            }),
        };
        let all = &self.real.connections;
        let during = all[all.partition_point(|it| it.at < call.period.0)..].iter();
        let mut during = during.take_while(|it| it.at <= call.period.1).filter(|it| is_own(it));
        let seen = is_of_backend.then(|| during.find_map(|it| self.connection(it, call.period)));
        // A proxy can drop the route of a Service without endpoints.
        let is_empty = |call: &Call| {
            (is_of_backend || status == Some(404))
                && self.listed(call.service, call.period.0).is_empty()
        };
        let empty = || onward.clone().filter(is_empty).find_map(|it| self.callee(it));
        seen.flatten().or_else(empty).or_else(|| {
            let kept = onward.clone().filter(|_| is_of_backend).find_map(|it| self.callee(it));
            let backends = Vec::from_iter(onward.clone().map(|it| it.service));
            let callers = rest.iter().map(|it| it.as_str()).take(hops.len()).skip(1);
            let changed = callers.chain([call.service]).filter_map(|service| {
                self.reconfiguration(service, Some(&backends), self.reload_time())
            });
            let changed = changed.map(|cause| {
                let text = match status {
                    Some(status) => format!("{} answers with {status}", call.service),
                    None => format!("{} does not answer in time", call.service),
                };
                Finding::state(self.own_onset, "errors", text).after([cause])
            });
            let began = |it: &Finding| it.links.first().map_or(f64::MIN, |it| it.at);
            changed.chain(kept).max_by(|one, other| began(one).total_cmp(&began(other)))
        })
    }

    /// Returns the recent change of a Service after which its real program refuses connections.
    pub(super) fn closed_port(self, miss: &Miss) -> Option<Finding> {
        let service = &miss.failure.service;
        let changed = self.objects.at("services", &self.route(service), miss.began)?.at;
        let is_refused = miss.failure.reason == FailureReason::Refused && self.is_real(service);
        (is_refused && (self.own_onset - LAG..=self.own_onset).contains(&changed))
            .then(|| self.wiring(service, miss.began).map(Finding::inferred))?
    }

    /// Returns why a connection of a real program has failed.
    fn connection(self, it: &Connection, period: (f64, f64)) -> Option<Finding> {
        let target = it.target.to_string();
        let caller = (&*it.caller, &*it.machine);
        let call =
            Call { service: &it.callee, caller, target: Some(&target), period, reason: None };
        match it.fate {
            Fate::Dropped => self.dropped(it, call),
            Fate::Closed => self.wiring(call.service, it.at),
            Fate::Sent => self.callee(call),
        }
    }

    /// Returns the policy that drops a connection. Open connections stay, so it acts only once the callee needs new ones.
    fn dropped(self, last: &Connection, call: Call) -> Option<Finding> {
        let own = |it: &&Connection| {
            it.at <= last.at && (&it.caller, &it.callee) == (&last.caller, &last.callee)
        };
        let series = self.real.connections.iter().rev().filter(own);
        let first = series.take_while(|it| it.fate == Fate::Dropped).last()?.at;
        let found = Tracer { own_onset: first, ..self }.policy(call)?;
        let is_recent =
            |pod: &&Pod| pod.left(first).is_some_and(|it| it.at > found.latest().max(first - LAG));
        let replaced =
            self.pods_of(call.service).find(is_recent).and_then(|pod| self.removal(pod, first));
        let text = format!("{} needs a new connection to {}", last.caller, last.callee);
        let need = replaced.map(|cause| Finding::state(first, "connection", text).after([cause]));
        Some(Finding::default().after([found]).after(need))
    }

    /// Returns the real name server whose answer has failed a look-up.
    pub(super) fn name_server_of(self, miss: &Miss) -> Option<&'r str> {
        let is_answer = matches!(miss.kind, FailureKind::NxDomain | FailureKind::BadDnsResponse);
        self.scenario.platform.with_role(Role::Dns).find(|it| is_answer && self.is_real(it))
    }

    /// Returns why a real name server gives a wrong answer.
    pub(super) fn at_name_server(self, miss: &Miss) -> Option<Finding> {
        let (service, period) = (self.name_server_of(miss)?, (miss.began, miss.ended));
        let mut machines = self.pods_of(service).filter_map(|pod| pod.at(period.0));
        let cut = machines.find_map(|it| self.cut_off_program((service, &it.node), period));
        let changed = self.reconfiguration(service, None, self.reload_time());
        let cause = changed.or(cut.map(Finding::inferred))?;
        let text = format!("{service} {}", miss.failure.detail);
        Some(Finding::state(self.own_onset, "errors", text).after([cause]))
    }

    /// Returns the fault between the real program of a service on a machine and the API.
    pub(super) fn cut_off_program(
        self,
        (service, machine): (&str, &str),
        period: (f64, f64),
    ) -> Option<Finding> {
        let own =
            Party { machine, programs: &[Programs::Service(service.to_owned()), Programs::Pods] };
        self.path_fault(own, Party { machine: API_BALANCER, programs: &[] }, period)
    }

    /// Returns the last step within a period that has changed the settings of a real program: its pod template, or a
    /// ConfigMap or Secret that this names. With `backends`, the Services and Ingresses of those and all custom
    /// objects count too.
    pub(super) fn reconfiguration(
        self,
        service: &str,
        backends: Option<&[&str]>,
        (from, to): (f64, f64),
    ) -> Option<Finding> {
        let (_, key, versions) = self.workload(service);
        let template =
            versions.iter().rfind(|it| it.at <= to)?.object["spec"]["template"].to_string();
        let namespace = key.split('/').next();
        let manifests = &self.scenario.manifests;
        let is_read = |write: &&Write| {
            let (own, name) = write.key.split_once('/').unwrap_or(("", &write.key));
            let leads_on = |backends: &[&str]| {
                let installed = manifests.objects.iter().find(|it| {
                    it["kind"] == "Ingress"
                        && it["metadata"]["namespace"] == own
                        && it["metadata"]["name"] == name
                });
                let spec = installed.map(|it| it["spec"].to_string());
                backends.is_empty()
                    || backends.iter().map(|it| self.route(it)).any(|route| {
                        let name = format!("\"{}\"", route.rsplit('/').next().unwrap_or_default());
                        spec.as_ref().is_none_or(|it| it.contains(&name))
                    })
            };
            match write.resource.as_str() {
                "configmaps" | "secrets" => Some(own) == namespace && template.contains(name),
                "services" => backends.into_iter().flatten().any(|it| self.route(it) == write.key),
                "ingresses" => backends.is_some_and(leads_on),
                "ingressclasses" => backends.is_some(),
                other => backends.is_some() && manifests.custom.iter().any(|it| it.plural == other),
            }
        };
        let has_effect = |link: &Link| self.steps().any(|(n, ..)| link.step == Some(n));
        let writers = self.writes.iter().filter(is_read);
        let writers = writers.filter_map(|it| self.writer(&it.resource, &it.key, (it.at, it.at)));
        let rollouts = self.changes(service, |old, new| old["template"] != new["template"]);
        let all = writers.filter(has_effect).chain(rollouts.into_iter().map(|it| it.1));
        let (earlier, later): (Vec<_>, Vec<_>) = all.partition(|it| it.at <= to);
        let last = earlier.into_iter().filter(|it| it.at >= from);
        let last = last.max_by(|one, other| one.at.total_cmp(&other.at))?;
        let later = later.into_iter().filter(|it| it.at < self.end + LAG);
        Some(Finding::of(last).relieved_by(later).inferred())
    }
}
