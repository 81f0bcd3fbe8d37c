//! Links each failed request to the facts at the place that its trace names.

use apimachinery::selector::Selector;
use harness_scenario::outcome::{ComponentState, FailurePlace, FailureReason, StateKind as Kind};
use harness_scenario::platform::{Keys, Role, Schema};
use harness_scenario::{Programs, SystemKind};
use mini_apiserver::rest_client::accessors::{items, split};
use serde_json::Value;

use super::Run;
use super::facts::{Fact, Id, OPEN, Otherwise, Period, sole};
use super::links::{PHASES, REMOVALS};
use super::objects::MESH;
use super::processes::{EXITS, if_all};
use super::steps::Party;
use crate::base::topology::EDGE_BALANCER;
use crate::record::telemetry::{DATABASE, FailureKind, Fate, Miss, POD_START, SAMPLE_GAP};

/// The call in which a request failed.
#[derive(Clone, Copy)]
struct Call<'c> {
    service: &'c str,
    /// The calling service, which is empty for a user, and its machine.
    caller: (&'c str, &'c str),
    /// The pod that it went to, if the trace has its address.
    pod: Option<usize>,
    period: Period,
    reason: FailureReason,
}

impl Run<'_> {
    pub(super) fn add_requests(&mut self) {
        for miss in self.records.misses {
            let mut causes = self.request_causes(miss);
            causes.extend(self.connections(miss, &causes));
            causes.extend(self.ejections(miss, &causes));
            // A mesh proxy reports every failed connection alike, but a dead node refuses none.
            let is_dead = causes.iter().any(|id| self.facts[*id].kind == Kind::PoweredOff);
            let kind = match miss.failure.reason {
                _ if miss.failure.service == POD_START => Kind::StartTimedOut,
                FailureReason::Late => Kind::RequestsLate,
                FailureReason::TimedOut => Kind::RequestsTimedOut,
                FailureReason::Refused if !is_dead => Kind::RequestsRefused,
                FailureReason::NoRoute => Kind::RequestsUnrouted,
                FailureReason::NoName => Kind::RequestsUnresolved,
                _ => Kind::RequestsFailed,
            };
            let fact = Fact::new(kind, &miss.failure.service, (miss.began, miss.ended));
            let fact = fact.detail(&miss.failure.detail).after(causes);
            let id = self.facts.add(fact);
            self.facts.requests.push(id);
        }
    }

    fn request_causes(&mut self, miss: &Miss) -> Vec<Id> {
        let (scenario, hop) = (self.records.scenario, miss.hop.as_ref());
        let (service, reason) = (&*miss.failure.service, miss.failure.reason);
        let from = hop.map_or(miss.began, |it| it.at);
        let period = (from, miss.ended.max(from));
        let mut call = Call {
            service,
            caller: hop.map_or(("", EDGE_BALANCER), |it| (&*it.caller, &*it.machine)),
            pod: hop.and_then(|it| self.pod_at(service, &it.target?.to_string(), period.1)),
            period,
            reason,
        };
        let is_lookup = reason == FailureReason::NoName || miss.kind == FailureKind::SlowLookup;
        if is_lookup {
            let server = scenario.platform.with_role(Role::Dns).next();
            let server = server.unwrap_or("the cluster's DNS server");
            call = Call { service: server, caller: (service, &miss.machine), pod: None, ..call };
        }
        let mut journeys = scenario.workload.journeys.iter();
        let is_api = journeys.any(|it| *it.name == *miss.journey && it.entry.is_api());
        let no_routes = [Kind::RoutesDropped, Kind::RoutesMissing];
        let is_caller = |it: &Fact| (&*it.subject, &*it.machine) == call.caller;
        match (miss.kind, miss.failure.place) {
            _ if scenario.world != SystemKind::Kubernetes => {
                let is_own = |fact: &Fact| *fact.process == *miss.journey;
                let dead = self.facts.find(&[Kind::DeadConnection], period, is_own);
                dead.otherwise(|| self.facts.of(&[Kind::NoQuorum], service, period))
            }
            _ if service == DATABASE => Vec::new(),
            _ if service == POD_START => {
                let pods = self.facts.of(&PHASES, &format!("journey-{}", miss.journey), period);
                pods.otherwise(|| self.at_api(call))
            }
            _ if is_api => self.at_api(call),
            (FailureKind::BreakerOpen, _) => {
                hop.map_or_default(|it| self.at_caller(Kind::BreakerOpen, it))
            }
            (FailureKind::AllEjected, _) => {
                hop.map_or_default(|it| self.at_caller(Kind::PodsEjected, it))
            }
            (FailureKind::Handshake, _) => {
                hop.map_or_default(|it| self.failed_handshake(it, call.pod, period))
            }
            (FailureKind::PolicyDrop, _) => self.dropped(call),
            (FailureKind::ClosedTargetPort, _) => self.closed_port(call),
            (FailureKind::PodWithoutRoutes, _) => self.facts.find(&no_routes, period, is_caller),
            (FailureKind::NodeWithoutRoutes, _) => {
                let of = |node| self.facts.of(&no_routes, node, period);
                let pods = self.candidates(call).into_iter();
                let nodes = pods.map(|n| self.records.objects.pods[n].node());
                of(call.caller.1).otherwise(|| nodes.flat_map(of).collect())
            }
            (FailureKind::StaleRoute, _) => {
                let is_holder = |it: &Fact| is_caller(it) || it.subject == call.caller.1;
                let frozen = self.facts.find(&[Kind::RoutesFrozen], period, is_holder);
                [frozen, call.pod.map_or_default(|n| self.at_pod(n, call))].concat()
            }
            (FailureKind::NxDomain, _) => Vec::new(),
            _ if is_lookup => self.on_the_way(call).otherwise(|| {
                self.facts.of(&[Kind::ApiLost, Kind::Overloaded], call.service, period)
            }),
            (_, FailurePlace::Service) => self.at_service(miss, call),
            _ if hop.is_none() && !scenario.has_mesh() => self.at_entry(period),
            _ => self.on_the_way(call),
        }
    }

    /// Returns why a user's request to the API failed.
    fn at_api(&self, call: Call) -> Vec<Id> {
        let (from, to) = call.period;
        let mut causes = self.api_down(("", &[]), call.period);
        if matches!(call.reason, FailureReason::Late | FailureReason::TimedOut) {
            // An exit resets connections, so it explains a wait only if it lasts for most of it.
            causes.retain(|id| {
                let fact = &self.facts[*id];
                let overlap = fact.end.min(to) - fact.start.max(from);
                !EXITS.contains(&fact.kind) || 2.0 * overlap >= to - from
            });
        }
        causes
    }

    /// Returns why a request failed after it had reached a pod.
    fn at_service(&mut self, miss: &Miss, call: Call) -> Vec<Id> {
        let (pods, mut own) = (&self.records.objects.pods, self.pods_of(call.service));
        own.retain(|n| {
            call.pod.is_none_or(|it| it == *n)
                && pods[*n].at(call.period.0).is_some_and(|it| it.node == miss.machine)
                && self.stopped.get(n).is_none_or(|at| *at >= call.period.0)
        });
        if miss.kind == FailureKind::ErrorResponse {
            let Some(before) = own.last().map(|n| (f64::MIN, pods[*n].created())) else {
                return Vec::new();
            };
            return self.workload_writer(call.service, before, |old, new| {
                setting(old, "errors") != setting(new, "errors")
            });
        }
        if call.reason == FailureReason::Refused || matches!(miss.kind, FailureKind::HttpStatus(_))
        {
            // The pod has responded.
            own.clear();
        }
        let slowdown = own.last().map_or_default(|n| self.slowdown(miss, *n));
        let silent = Vec::from_iter(own.into_iter().flat_map(|n| self.at_pod(n, call)));
        silent.otherwise(|| self.behind_proxy(miss, call)).otherwise(|| {
            let states = self.facts.find(&[Kind::Overloaded, Kind::ApiLost], call.period, |it| {
                (&*it.subject, &it.machine) == (call.service, &miss.machine)
            });
            [states, slowdown].concat()
        })
    }

    /// Returns the step that made pod `n` too slow for this request even without other load.
    fn slowdown(&self, miss: &Miss, n: usize) -> Vec<Id> {
        let (scenario, pod) = (self.records.scenario, &self.records.objects.pods[n]);
        let journey = scenario.workload.journeys.iter().find(|it| *it.name == *miss.journey);
        let is_too_slow = |spec: &Value| {
            let mut profile = scenario.platform.profile(&pod.service);
            for key in ["delay", "cpu-per-request"] {
                if setting(spec, key).is_some_and(|value| profile.set(key, &value).is_err()) {
                    // Such a pod does not start.
                    return false;
                }
            }
            let time = profile.delay + profile.cpu_per_request;
            match miss.failure.reason {
                FailureReason::TimedOut => time.as_secs_f64() >= miss.ended - miss.began,
                FailureReason::Late => journey.is_some_and(|it| !it.is_in_time(time)),
                _ => false,
            }
        };
        let (resource, key) = self.workload(&pod.service);
        let version = self.records.objects.at(resource, &key, pod.created());
        if !version.is_some_and(|it| is_too_slow(&it.object["spec"])) {
            return Vec::new();
        }
        self.workload_writer(&pod.service, (f64::MIN, pod.created()), |old, _| !is_too_slow(old))
    }

    /// Returns why a real proxy got no response from the next service of the journey.
    fn behind_proxy(&mut self, miss: &Miss, call: Call) -> Vec<Id> {
        let (records, (from, to)) = (self.records, call.period);
        if matches!(miss.kind, FailureKind::HttpStatus(status) if !matches!(status, 404 | 502..=504))
        {
            return Vec::new();
        }
        let journey =
            records.scenario.workload.journeys.iter().find(|it| *it.name == *miss.journey);
        let hops = journey.into_iter().flat_map(|it| it.path.windows(2));
        let hops = hops.skip_while(|it| it[0] != call.service);
        let mut causes = Vec::new();
        for hop in hops.take_while(|it| records.real.names.contains(&it[0])) {
            let all = &records.real.connections;
            let during = all[all.partition_point(|it| it.at < from)..].iter();
            for it in during.take_while(|it| it.at <= to) {
                if (&it.caller, &it.callee) == (&hop[0], &hop[1]) && causes.is_empty() {
                    let pod = self.pod_at(&it.callee, &it.target.to_string(), to);
                    let call = Call {
                        service: &it.callee,
                        caller: (&it.caller, &it.machine),
                        pod,
                        ..call
                    };
                    causes = match it.fate {
                        Fate::Dropped => self.dropped(call),
                        Fate::Closed => self.closed_port(call),
                        Fate::Sent => self.on_the_way(call),
                    };
                }
            }
            causes = causes.otherwise(|| self.without_endpoints(&hop[1], (from, from)));
        }
        causes
    }

    /// Returns why a user's request reached no worker. The trace does not say which one it went to.
    fn at_entry(&self, period: Period) -> Vec<Id> {
        let all = Vec::from_iter(self.records.objects.keys("nodes").flat_map(|node| {
            let cut = || self.path((EDGE_BALANCER, &[]), (node, &[]), period, OPEN);
            self.facts.of(&[Kind::PoweredOff], node, period).otherwise(cut)
        }));
        let step = |id: &Id| {
            self.facts[*id].step.or_else(|| self.facts[*self.facts[*id].causes.first()?].step)
        };
        if sole(all.iter().map(step)).is_some() { all } else { Vec::new() }
    }

    /// Returns why a call reached no pod that serves.
    fn on_the_way(&mut self, call: Call) -> Vec<Id> {
        let (service, machine) = call.caller;
        let is_own =
            |it: &Fact| (it.subject == service && it.kind == Kind::Paused) || it.subject == MESH;
        let mut causes = self.down(machine, call.period, is_own).otherwise(|| self.at_proxy(call));
        if call.pod.is_none() {
            causes = causes
                .otherwise(|| self.without_endpoints(call.service, (call.period.0, call.period.0)));
        }
        // kube-proxy names the pod of every call that it routes.
        let may_be_sent = self.records.scenario.has_mesh() || call.reason != FailureReason::NoRoute;
        if causes.is_empty() && (call.pod.is_some() || may_be_sent) {
            causes = self.candidates(call).into_iter().flat_map(|n| self.at_pod(n, call)).collect();
        }
        causes
    }

    fn candidates(&self, call: Call) -> Vec<usize> {
        call.pod.map_or_else(|| self.listed(call.service, call.period.0), |n| vec![n])
    }

    /// Returns why the mesh proxy on the caller's machine does not carry a call.
    fn at_proxy(&self, call: Call) -> Vec<Id> {
        let (objects, (from, to), node) = (self.records.objects, call.period, call.caller.1);
        let is_own = |it: &Fact| it.subject == MESH && it.machine == node;
        let mut proxies = self.pods_of(MESH).into_iter().map(|n| &objects.pods[n]);
        let Some(proxy) = proxies.rfind(|it| it.node() == node && it.created() <= to) else {
            return Vec::new();
        };
        if proxy.deleted() <= from {
            return self.facts.find(&REMOVALS, (proxy.deleted(), from), is_own);
        } else if proxy.first(|it| it.is_ready) > from {
            return [self.origin(proxy), self.facts.find(&PHASES, call.period, is_own)].concat();
        }
        let mut failed = self.facts.find(&[Kind::ProxyWithoutRoutes], call.period, is_own);
        Vec::from_iter(failed.pop()).otherwise(|| {
            // Frozen routes do harm only once a pod that they list is gone.
            let frozen = self.facts.find(&[Kind::ProxyFrozen], call.period, is_own);
            let Some(since) = frozen.first().map(|id| self.facts[*id].start) else { return frozen };
            let known = self.listed(call.service, since.next_down());
            let is_known = |it: &Fact| it.pod.is_some_and(|n| known.contains(&n));
            let gone = self.facts.find(&REMOVALS, (f64::MIN, to), is_known);
            if gone.is_empty() { gone } else { [frozen, gone].concat() }
        })
    }

    /// Returns why a pod did not respond to a call.
    fn at_pod(&mut self, n: usize, call: Call) -> Vec<Id> {
        let (records, (from, to), (service, machine)) = (self.records, call.period, call.caller);
        let pod = &records.objects.pods[n];
        let mut kinds = Vec::new();
        for caller in self.pods_of(service) {
            if records.objects.pods[caller].node() == machine {
                kinds.extend(self.kinds_of("", Some(caller)));
                kinds.extend(records.scenario.has_mesh().then_some(Programs::Proxies));
            }
        }
        let own = |kinds: &[Kind], period| self.facts.find(kinds, period, |it| it.pod == Some(n));
        let fact = |kind, period| Fact { pod: Some(n), ..Fact::new(kind, &pod.service, period) };
        if let Some(stopped) = self.stopped.get(&n).copied().filter(|at| *at <= to) {
            let (stale, removal) =
                (own(&[Kind::StaleEndpoints], call.period), own(&REMOVALS, (f64::MIN, to)));
            if !stale.is_empty() || stopped > from {
                return stale.otherwise(|| removal);
            }
            // The caller's routes have missed the deletion.
            let lag = match records.scenario.has_mesh() || records.real.names.contains(service) {
                true => self.api_down((machine, &kinds), (pod.deleted(), pod.deleted())),
                false => self.cut_off(machine, "kube-proxy", pod.deleted()),
            };
            let lag = lag.otherwise(|| self.stale_source(service, pod.deleted()));
            let fact = fact(Kind::StaleRoutes, call.period).on(machine).after(removal).after(lag);
            return vec![self.facts.sample(fact, SAMPLE_GAP)];
        }
        // A broken path refuses no connection, and a delay explains only a wait.
        let (machine, waited) = match call.reason {
            FailureReason::Late | FailureReason::TimedOut => (machine, to - from),
            FailureReason::Refused if !records.scenario.has_mesh() => ("", OPEN),
            _ => (machine, OPEN),
        };
        self.unreachable(n, (machine, &kinds), call.period, waited).otherwise(|| {
            let changes = records.outcome.state_changes.iter().rev();
            let mut own = changes.filter(|it| it.at <= from && it.process == pod.name());
            let start = own.next().filter(|it| it.state == ComponentState::Running);
            let start =
                start.filter(|_| own.next().is_none_or(|it| it.state != ComponentState::Paused));
            let needs = records.scenario.platform.profile(&pod.service).start_time.as_secs_f64();
            let period = start.map(|it| (it.at, it.at + needs)).filter(|it| from < it.1);
            Vec::from_iter(period.map(|it| self.facts.sample(fact(Kind::NotServing, it), 0.0)))
        })
    }

    /// Returns why no pod of a caller's route source could use the API at a time.
    fn stale_source(&self, caller: &str, at: f64) -> Vec<Id> {
        let (platform, pods) = (&self.records.scenario.platform, &self.records.objects.pods);
        let of_nodes = || platform.nodes.as_ref()?.routes_from.clone();
        let source = platform.profile(caller).routes_from.or_else(of_nodes);
        // A source with a source of its own does not read the API.
        let source = source.filter(|it| platform.profile(it).routes_from.is_none());
        let mut own = source.map_or_default(|it| self.pods_of(&it));
        own.retain(|n| pods[*n].at(at).is_some_and(|it| it.is_endpoint()));
        if_all(
            own.into_iter()
                .map(|n| self.api_down((pods[n].node(), &self.kinds_of("", Some(n))), (at, at))),
        )
    }

    /// Returns why a pod does not run, or why packets of a caller do not reach it.
    pub(super) fn unreachable(
        &self,
        n: usize,
        caller: Party,
        period: Period,
        waited: f64,
    ) -> Vec<Id> {
        let node = self.records.objects.pods[n].node();
        self.down(node, period, |it| it.pod == Some(n))
            .otherwise(|| self.path(caller, (node, &self.kinds_of("", Some(n))), period, waited))
    }

    pub(super) fn without_endpoints(&self, service: &str, period: Period) -> Vec<Id> {
        let of = |kind| self.facts.of(&[kind], service, period);
        of(Kind::NoService).otherwise(|| of(Kind::NoEndpoints)).otherwise(|| of(Kind::NoReadyPod))
    }

    fn closed_port(&mut self, call: Call) -> Vec<Id> {
        let (key, before) = (self.route(call.service), (f64::MIN, call.period.0));
        let writer =
            self.last_writer(("services", &key), before, |old, new| old["ports"] != new["ports"]);
        let fact = Fact::new(Kind::ClosedPort, call.service, call.period).after(writer);
        vec![self.facts.sample(fact, SAMPLE_GAP)]
    }

    /// Records a dropped packet. It refers to a NetworkPolicy only if no other one applies to the call.
    fn dropped(&mut self, call: Call) -> Vec<Id> {
        let (objects, at) = (self.records.objects, call.period.0);
        let applies = |key: &&str| {
            let Some(policy) = objects.at("networkpolicies", key, at) else { return false };
            let selector = Selector::of_labels(&policy.object["spec"]["podSelector"]);
            [(call.service, "Ingress"), (call.caller.0, "Egress")].into_iter().any(
                |(service, way)| {
                    let mut pods = self.pods_of(service).into_iter().map(|n| &objects.pods[n]);
                    items(&policy.object, "/spec/policyTypes").iter().any(|it| it == way)
                        && pods.any(|it| {
                            split(&it.key).0 == split(key).0 && selector.matches_labels(&it.labels)
                        })
                },
            )
        };
        let policy = sole(objects.keys("networkpolicies").filter(applies));
        let writer = |key| self.last_writer(("networkpolicies", key), (f64::MIN, at), |_, _| true);
        let fact =
            Fact::new(Kind::PolicyDrops, call.service, call.period).after(policy.and_then(writer));
        vec![self.facts.sample(fact, SAMPLE_GAP)]
    }
}

/// Returns a service setting from a workload's pod template.
fn setting(spec: &Value, key: &str) -> Option<String> {
    let annotations = spec["template"]["metadata"]["annotations"].as_object().into_iter().flatten();
    let variables = items(spec, "/template/spec/containers/0/env").iter().map(|it| &it["value"]);
    let mut texts = annotations.map(|it| it.1).chain(variables).filter_map(Value::as_str);
    texts.find_map(|it| serde_json::from_str::<Keys>(it).ok()?.remove(key))
}
