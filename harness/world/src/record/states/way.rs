//! Follows a failed request along its way: the caller's routes, the network, and the pod at the other end.

use apimachinery::selector::Selector;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{ComponentState, FailurePlace, FailureReason, Link};
use harness_scenario::platform::Role;
use harness_scenario::{Action, Programs, SystemKind};
use mini_apiserver::rest_client::accessors::{items, split, text};

use super::changes::{CROSSINGS, LAG, Party};
use super::objects::{Pod, Revision};
use super::{Finding, Tracer, state};
use crate::record::telemetry::{DATABASE, FailureKind, Miss, POD_START};

/// A call of a service.
#[derive(Clone, Copy)]
pub(super) struct Call<'c> {
    pub service: &'c str,
    /// The service and the machine of the caller; empty for a user.
    pub caller: (&'c str, &'c str),
    /// The address that kube-proxy has chosen.
    pub target: Option<&'c str>,
    pub period: (f64, f64),
    /// How it has failed, if a trace shows that.
    pub reason: Option<FailureReason>,
}

impl<'r> Tracer<'r> {
    /// As [`Tracer::follow`], without the delays that are too small to explain the time that the request has waited.
    pub(super) fn follow_strictly(self, miss: &Miss) -> Option<Finding> {
        let waited = match miss.failure.reason {
            FailureReason::Late | FailureReason::TimedOut => {
                miss.ended - miss.hop.as_ref().map_or(miss.began, |hop| hop.at)
            }
            _ => self.time_limit(),
        };
        Tracer { least_delay: waited / CROSSINGS, ..self }.follow(miss)
    }

    /// Returns why a request has failed.
    pub(super) fn follow(self, miss: &Miss) -> Option<Finding> {
        let (failure, hop) = (&miss.failure, miss.hop.as_ref());
        let target = hop.and_then(|hop| hop.target).map(|ip| ip.to_string());
        let call = Call {
            service: &failure.service,
            caller: hop.map_or(("", ""), |hop| (&*hop.caller, &*hop.machine)),
            target: target.as_deref(),
            period: (hop.map_or(miss.began, |hop| hop.at), miss.ended),
            reason: Some(failure.reason),
        };
        let is_service = self.scenario.world == SystemKind::KUBERNETES
            && self.scenario.services.iter().any(|it| it.name == failure.service);
        let found = match (failure.reason, failure.place) {
            _ if failure.service == POD_START => {
                self.new_pod(miss.ended).or_else(|| self.control_plane(call.period))
            }
            (_, FailurePlace::Service)
                if !is_service && self.scenario.manifests.hosts(call.service).next().is_none() =>
            {
                let found = match self.scenario.world {
                    SystemKind::KUBERNETES => self.control_plane(call.period),
                    _ => self.standalone(call.period),
                };
                found.filter(|_| failure.service != DATABASE)
            }
            _ if self.name_server_of(miss).is_some() => self.at_name_server(miss),
            _ if failure.reason == FailureReason::NoName
                || miss.kind == FailureKind::SlowLookup =>
            {
                self.look_up((call.service, &miss.machine), (miss.began, miss.ended))
            }
            (_, FailurePlace::Service) if self.is_real(call.service) => self.at_program(miss, call),
            (_, FailurePlace::Service) => {
                // A request can wait at a service only in a pod whose program still runs.
                let has_waited =
                    matches!(failure.reason, FailureReason::Late | FailureReason::TimedOut);
                let (place, began) = (&*miss.machine, (call.period.0, call.period.0));
                let runs = |pod: &Pod| {
                    [ComponentState::Running, ComponentState::Paused]
                        .into_iter()
                        .any(|state| self.entered((place, pod.name()), state, began).is_some())
                };
                let pods = self.pods_of(call.service).filter(|pod| {
                    pod.at(began.0).is_some_and(|it| {
                        it.node == place && (!has_waited || !it.is_deleted || runs(pod))
                    })
                });
                let mut pods = pods.filter(|pod| {
                    call.target.is_none_or(|ip| pod.states.iter().any(|it| it.ip == ip))
                });
                let is_answer = failure.reason == FailureReason::Refused
                    || miss.kind == FailureKind::ErrorResponse;
                let lost = pods.find_map(|pod| self.unreachable(pod, call)).filter(|_| !is_answer);
                lost.or_else(|| self.within(call.service, failure.reason, call.period))
            }
            _ if miss.kind == FailureKind::PolicyDrop => self.policy(call),
            _ if miss.kind == FailureKind::ClosedTargetPort => {
                self.wiring(call.service, call.period.0)
            }
            (_, FailurePlace::LoadBalancer) if hop.is_none() => self.entry(call),
            _ => self.call(call).or_else(|| self.closed_port(miss)),
        };
        // No state shows that a connection is dead.
        let drops = |it: &Action| {
            matches!(it, Action::Fault(harness_scenario::FaultAction::DropConnections(..)))
        };
        let dropped = self
            .last_step(self.onset, drops)
            .filter(|it| failure.reason == FailureReason::TimedOut && self.onset - it.at < LAG);
        let is_outdated = |it: &Finding| {
            it.is_inferred && dropped.as_ref().is_some_and(|step| step.at > it.latest())
        };
        found.filter(|it| !it.links.is_empty() && !is_outdated(it)).or_else(|| {
            let text = "the last request on a dead connection times out".to_owned();
            let end = state(miss.ended, "given-up", text);
            Some(Finding::of(dropped?).relieved_by([end]).inferred())
        })
    }

    /// Returns why a look-up of a caller has failed.
    pub(super) fn look_up(self, caller: (&str, &str), period: (f64, f64)) -> Option<Finding> {
        let server = self.scenario.platform.with_role(Role::Dns).next();
        let service = server.unwrap_or("the cluster's DNS server");
        let call = Call { service, caller, target: None, period, reason: None };
        if server.is_none() {
            return self.policy(call);
        }
        let cause = self
            .call(call)
            .or_else(|| self.policy(call))
            .or_else(|| self.deleted_service(period.1, caller.0));
        let cause = cause.or_else(|| match self.is_real(service) {
            true => self.reconfiguration(service, None, self.reload_time()),
            false => self.within(service, FailureReason::TimedOut, period),
        })?;
        let report = self
            .series_of(kinds::DNS_FAILED, caller.0, period.1)
            .filter(|it| it.at > cause.links.last().map_or(f64::MIN, |last| last.at));
        // A pod reports it only once a minute.
        let report = report.map(|it| Link {
            at: it.at.min(self.onset.max(cause.links.last().map_or(f64::MIN, |last| last.at))),
            ..it
        });
        Some(report.map_or(Finding::default(), Finding::of).after([cause]))
    }

    /// Returns the deletion of the Service of a callee.
    fn deleted_service(self, time: f64, caller: &str) -> Option<Finding> {
        let mut callees =
            self.scenario.workload.journeys.iter().flat_map(|it| self.calls.hops(&it.name));
        callees.find_map(|hop| {
            let is_gone = hop.from.as_deref() == Some(caller)
                && self.objects.at("services", &self.route(&hop.to), time)?.object.is_null();
            is_gone.then(|| self.wiring(&hop.to, time))?
        })
    }

    /// Returns why a request of a user has reached no node.
    fn entry(self, call: Call) -> Option<Finding> {
        if self.scenario.has_mesh() {
            return self.callee(call);
        }
        self.workers().find_map(|node| {
            let off = self.power_loss(node, call.period)?;
            let mut pods = self.pods_of(call.service).filter(|pod| {
                pod.at(call.period.0).is_some_and(|it| it.node == node && it.is_endpoint())
            });
            Some(pods.find_map(|pod| self.unreachable(pod, call)).unwrap_or(off))
        })
    }

    /// Returns why a call has not reached a pod that serves.
    pub(super) fn call(self, call: Call) -> Option<Finding> {
        let own = self.power_loss(call.caller.1, call.period).filter(|_| !call.caller.1.is_empty());
        let mut callers = self.pods_of(call.caller.0).filter(|pod| {
            pod.at(call.period.0).is_some_and(|it| it.node == call.caller.1 && !it.is_deleted)
        });
        let own = own.or_else(|| callers.find_map(|pod| self.pause(pod, call.period)));
        own.or_else(|| self.proxy(call).filter(|_| self.scenario.has_mesh()))
            .or_else(|| self.callee(call))
    }

    pub(super) fn callee(self, call: Call) -> Option<Finding> {
        let (from, to) = call.period;
        // No state shows that a connection still lags after a fault.
        let lately = Call { period: (from - LAG, to), ..call };
        if let Some(ip) = call.target {
            // A pod that has just been replaced can share its address with an earlier one.
            let pod = self
                .pods_of(call.service)
                .filter(|pod| pod.states.iter().any(|it| it.ip == ip && it.at <= to))
                .last()?;
            return self
                .unreachable(pod, call)
                .or_else(|| self.unreachable(pod, lately).map(Finding::inferred));
        }
        let listed = self.listed(call.service, from);
        let is_listed = |pod: &&Pod| {
            pod.at(from).is_some_and(|it| it.is_endpoint() || listed.contains(&&*it.ip))
        };
        let pods = Vec::from_iter(self.pods_of(call.service).filter(is_listed));
        let find = |call| pods.iter().rev().find_map(|pod| self.unreachable(pod, call));
        // A call without a route has gone to no pod.
        let found = find(call)
            .filter(|_| call.reason != Some(FailureReason::NoRoute) || !listed.is_empty());
        let found = found.or_else(|| self.unavailable(call.service, from));
        let found = found.or_else(|| {
            self.wiring(call.service, from).filter(|_| {
                listed.is_empty() || !self.scenario.has_mesh() && self.is_local(call.service, from)
            })
        });
        found
            .or_else(|| self.stale_routes(call))
            .or_else(|| find(lately).map(Finding::inferred))
            .or_else(|| self.unavailable(call.service, from - 2.0))
    }

    /// Returns the key of the Service of a service.
    pub(super) fn route(self, service: &str) -> String {
        let route = self.scenario.manifests.workload(service).and_then(|it| it.route.clone());
        route.unwrap_or_else(|| format!("{}/{service}", self.scenario.cluster.namespace))
    }

    /// Returns the addresses in the Endpoints of a service.
    pub(super) fn listed(self, service: &str, time: f64) -> Vec<&'r str> {
        let last = self.objects.at("endpoints", &self.route(service), time);
        let subsets = last.into_iter().flat_map(|it| items(&it.object, "/subsets"));
        subsets.flat_map(|it| items(it, "/addresses")).map(|it| text(it, "/ip")).collect()
    }

    fn is_local(self, service: &str, time: f64) -> bool {
        let last = self.objects.at("services", &self.route(service), time);
        last.is_some_and(|it| {
            ["internalTrafficPolicy", "externalTrafficPolicy"]
                .iter()
                .any(|key| it.object["spec"][key] == "Local")
        })
    }

    /// Returns why a pod to which a call goes does not answer it.
    pub(super) fn unreachable(self, pod: &Pod, call: Call) -> Option<Finding> {
        let now = pod.at(call.period.1)?;
        let service = Programs::Service(call.caller.0.to_owned());
        let of_caller = [service, Programs::Pods, Programs::Proxies];
        let kinds =
            if call.caller.0.is_empty() { 0 } else { 2 + usize::from(self.scenario.has_mesh()) };
        let caller = Party { machine: call.caller.1, programs: &of_caller[..kinds] };
        let callee = Party {
            machine: &now.node,
            programs: &[Programs::Service(pod.service.clone()), Programs::Pods],
        };
        let down = self.down(pod, call.period).map(|found| match now.is_deleted {
            true => self.stale(pod, call).after([found]),
            false => found,
        });
        // A path that loses or delays packets refuses none.
        let is_refused =
            matches!(call.reason, Some(FailureReason::Refused | FailureReason::NoRoute));
        let path = || self.path_fault(caller, callee, call.period).filter(|_| !is_refused);
        let found = down.or_else(path)?;
        // The outage is over while that pod is listed and silent, so the others have got its requests.
        let later = self.end + LAG / 3.0;
        let is_silent = || {
            let period = (later, later);
            self.down(pod, period).or_else(|| self.path_fault(caller, callee, period)).is_some()
        };
        let is_avoided = self.scenario.has_mesh()
            && pod.at(later).is_some_and(|it| it.is_endpoint())
            && self.has_other(pod, later)
            && is_silent();
        let avoided = is_avoided.then(|| {
            let change = if call.caller.0.is_empty() {
                "the load balancer turns"
            } else {
                "the proxies turn"
            };
            state(
                call.period.1,
                Link::AVOIDED,
                format!("{change} to the other pods of {}", pod.service),
            )
        });
        Some(found.relieved_by(avoided))
    }

    /// Returns why a call still goes to a deleted pod.
    fn stale(self, pod: &Pod, call: Call) -> Finding {
        let (service, (from, _)) = (call.service, call.period);
        let since = pod.first(f64::MIN, |it| it.is_deleted).unwrap_or(from);
        let is_listed =
            |time| pod.at(time).is_some_and(|it| self.listed(service, time).contains(&&*it.ip));
        if from - since > 1.0 && is_listed(from) {
            let mut later = self.objects.history("endpoints", &self.route(service)).iter();
            let updated = later.find(|it| it.at > from).map(|it| {
                state(it.at, "endpoints", format!("the Endpoints of {service} are updated"))
            });
            let cause =
                self.stuck_client("endpoints", from).or_else(|| self.control_plane((since, from)));
            return Finding::state(
                since,
                "stale-endpoints",
                format!("the Endpoints of {service} keep the addresses of its old pods"),
            )
            .until(updated)
            .after(cause);
        }
        let text = match call.caller.0 {
            proxy if self.is_real(proxy) => format!("{proxy} still sends requests"),
            _ => "requests still go".to_owned(),
        };
        Finding::state(
            since,
            "stale-routes",
            format!("{text} to pods of {service} that have stopped"),
        )
        .after(self.lagging(call.caller, (since, from)))
    }

    /// Returns why the routes of a caller on a machine do not follow the API within a period.
    pub(super) fn lagging(self, caller: (&str, &str), period: (f64, f64)) -> Option<Finding> {
        let cut = match self.is_real(caller.0) {
            true => self.cut_off_program(caller, period),
            false => self.cut_off((caller.1, "kube-proxy"), Programs::Proxies, period),
        };
        cut.or_else(|| self.control_plane_down(period))
    }

    /// Returns why a caller does not know the present pods of a service.
    fn stale_routes(self, call: Call) -> Option<Finding> {
        let (from, _) = call.period;
        let changed = self.objects.at("endpoints", &self.route(call.service), from)?.at;
        let lag = self.lagging(call.caller, (changed, changed));
        // The call of a probe has no trace that places its failure on the way, so the callee may only be slow.
        let within = if self.depth > 0 { 1.0 } else { LAG };
        let gone = self
            .pods_of(call.service)
            .filter(|pod| pod.left(from).is_some_and(|it| lag.is_some() || from - it.at < within));
        let left = |pod: &Pod| pod.left(from).map_or(f64::MIN, |it| it.at);
        let pod = gone.max_by(|one, other| left(one).total_cmp(&left(other)))?;
        self.unreachable(pod, call)
    }

    /// Returns the last change of the Service of a service, if a step or a program has made it.
    pub(super) fn wiring(self, service: &str, time: f64) -> Option<Finding> {
        let key = self.route(service);
        let versions = self.objects.history("services", &key);
        let n = versions.iter().rposition(|it| it.at <= time)?;
        let text = match &versions[n].object {
            serde_json::Value::Null => format!("{service} has no Service"),
            _ if self.listed(service, time).is_empty() => {
                format!("the Service of {service} selects no ready pod")
            }
            _ if self.is_local(service, time) => format!(
                "the Service of {service} has the traffic policy Local, and a node has no pod of it"
            ),
            _ => format!("the Service of {service} leads to a closed port"),
        };
        let change = |n: usize| self.change("services", &key, versions, n);
        let cause = change(n).or_else(|| self.template_change(service, time));
        let later =
            (n + 1..versions.len()).filter_map(change).chain(self.later_changes(service, time));
        let labelled = self.writes.iter().filter(|it| {
            it.resource == "pods"
                && it.at > time
                && self.pods_of(service).any(|pod| pod.key == it.key)
        });
        let labelled = labelled.filter_map(|it| self.writer("pods", &it.key, (it.at, it.at)));
        let at = cause.as_ref().map_or(versions[n].at, |it| it.at.max(versions[n].at));
        let mut endpoints = self.objects.history("endpoints", &key).iter();
        let filled = endpoints
            .find(|it| it.at > time && !self.listed(service, it.at).is_empty())
            .filter(|_| self.listed(service, time).is_empty())
            .map(|it| {
                state(it.at, "endpoints", format!("the Service of {service} selects a ready pod"))
            });
        Some(
            Finding::state(at, "service", text)
                .until(filled)
                .after(cause.map(Finding::of))
                .relieved_by(later.chain(labelled)),
        )
    }

    /// Returns the writer of the version `n` of an object.
    pub(super) fn change(
        self,
        resource: &str,
        key: &str,
        versions: &[Revision],
        n: usize,
    ) -> Option<Link> {
        self.writer(
            resource,
            key,
            (n.checked_sub(1).map_or(f64::MIN, |before| versions[before].at), versions[n].at),
        )
    }

    /// Returns whether a version of the NetworkPolicy `key` selects the callee for ingress, or the caller for egress.
    fn governs(self, key: &str, policy: &Revision, call: Call) -> bool {
        let ends = [(call.service, "Ingress"), (call.caller.0, "Egress")];
        ends.into_iter().any(|(service, direction)| {
            let (_, own, versions) = self.workload(service);
            let selector = Selector::of_labels(&policy.object["spec"]["podSelector"]);
            let is_selected = |it: &Revision| {
                selector.matches_labels(&it.object["spec"]["template"]["metadata"]["labels"])
            };
            items(&policy.object, "/spec/policyTypes").iter().any(|it| it == direction)
                && split(&own).0 == split(key).0
                && versions.iter().any(is_selected)
        })
    }

    /// Returns the last change of a NetworkPolicy that concerns a call.
    pub(super) fn policy(self, call: Call) -> Option<Finding> {
        let policies =
            self.objects.changes.iter().filter(|((resource, _), _)| *resource == "networkpolicies");
        let all = Vec::from_iter(policies.flat_map(|((_, key), versions)| {
            let concerns = move |n: &usize| {
                versions[n.saturating_sub(1)..=*n].iter().any(|it| self.governs(key, it, call))
            };
            (0..versions.len()).filter(concerns).map(move |n| (key, versions, n))
        }));
        let writer = |(key, versions, n): &(&String, &Vec<Revision>, usize)| {
            self.change("networkpolicies", key, versions, *n)
        };
        let (earlier, later): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|(_, versions, n)| versions[*n].at <= call.period.0.min(self.own_onset));
        let last =
            earlier.iter().max_by(|one, other| one.1[one.2].at.total_cmp(&other.1[other.2].at))?;
        let text = format!("a NetworkPolicy drops the packets to {}", call.service);
        let found = Finding::state(last.1[last.2].at, "network-policy", text)
            .after(writer(last).map(Finding::of));
        Some(
            Finding { is_inferred: earlier.len() > 1, ..found }
                .relieved_by(later.iter().filter_map(writer)),
        )
    }
}
