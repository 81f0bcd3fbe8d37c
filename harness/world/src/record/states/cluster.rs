//! The facts in API objects. They hold for the real control plane as they do for the models.

use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{StateKind as Kind, meta};
use mini_apiserver::rest_client::accessors::{join, split, text};
use serde_json::Value;

use super::facts::{Fact, Id, OPEN, Period, spans};
use super::objects::{AUTOSCALERS, Pod, PodState, addresses};
use super::{Run, field};

/// A healthy control plane schedules and starts a pod, or updates Endpoints, within this time.
const ROUTINE: f64 = 2.0;

impl Run<'_> {
    pub(super) fn add_cluster(&mut self) {
        let objects = self.records.objects;
        for autoscaler in objects.keys(AUTOSCALERS) {
            self.add_rescales(autoscaler);
        }
        for node in objects.keys("nodes") {
            let cordons = |it: &Value| it["spec"]["unschedulable"] == true;
            self.add_written(Kind::Cordoned, node, ("nodes", node), cordons);
            for period in objects.periods("nodes", node, |it| it["lost"] == true) {
                self.facts.add(Fact::new(Kind::NodeLost, node, period).on(node));
            }
        }
        for (n, pod) in objects.pods.iter().enumerate() {
            self.add_pod(n, pod);
        }
        let mut services = self.records.scenario.service_names();
        services.extend(objects.pods.iter().map(|it| it.service.clone()));
        for service in &services {
            self.add_workload(service);
            self.add_endpoints(service);
        }
    }

    /// Adds each rescale that an autoscaler's status reports, at the workload version that it names.
    fn add_rescales(&mut self, autoscaler: &str) {
        let objects = self.records.objects;
        for pair in objects.history(AUTOSCALERS, autoscaler).windows(2) {
            let (status, reported) = (&pair[1].object, pair[1].at);
            if status["scaled"].is_null() || status["scaled"] == pair[0].object["scaled"] {
                continue;
            }
            let resource = match text(status, "/target/kind") {
                "Deployment" => "deployments",
                "StatefulSet" => "statefulsets",
                _ => "",
            };
            let name = text(status, "/target/name");
            let key = join(split(autoscaler).0, name);
            let written = objects.history(resource, &key).windows(2).rfind(|it| {
                (pair[0].at..=reported).contains(&it[1].at)
                    && it[0].object["spec"]["replicas"] == status["from"]
                    && it[1].object["spec"]["replicas"] == status["to"]
            });
            let (at, process) = written
                .map_or((reported, String::new()), |it| (it[1].at, format!("{resource}/{key}")));
            self.facts.add(Fact { process, ..Fact::new(Kind::Autoscaled, name, (at, at)) });
        }
    }

    /// Adds the periods in which an object has a property, with the writers that begin and end them.
    fn add_written(
        &mut self,
        kind: Kind,
        subject: &str,
        object: (&'static str, &str),
        has: impl Fn(&Value) -> bool,
    ) {
        for period in self.records.objects.periods(object.0, object.1, has) {
            let writer = |at| self.last_writer(object, (at, at), |_, _| true);
            let fact = Fact::new(kind, subject, period).after(writer(period.0));
            self.facts.add(Fact { ended_by: writer(period.1), ..fact });
        }
    }

    fn add_pod(&mut self, n: usize, pod: &Pod) {
        let records = self.records;
        let fact = |kind, period| Fact {
            pod: Some(n),
            ..Fact::new(kind, &pod.service, period).on(pod.node())
        };
        let reports = |kind, (from, to): Period| {
            let own = records.events(kind).filter(|it| field(it.1, "pod") == pod.key);
            own.filter(move |it| (from..=to).contains(&it.0)).map(|it| it.1)
        };
        let ready = pod.first(PodState::is_endpoint);
        let phases = pod.states.iter().map(|it| (it.at, phase(it, it.at > ready)));
        for (kind, period) in spans(phases) {
            let Some(state) = pod.at(period.0) else { continue };
            let probe = reports(kinds::POD_UNHEALTHY, (pod.ready_since(period.0), period.0))
                .find(|it| field(it, "probe") == "readiness");
            let failed_mount = reports(kinds::POD_MOUNT_FAILED, period).next();
            let (kind, detail) = match (kind, probe) {
                (Kind::Unscheduled | Kind::Starting, _) if period.1 - period.0 < ROUTINE => {
                    continue;
                }
                (Kind::Starting, _) if failed_mount.is_some() => (
                    Kind::MountFailing,
                    failed_mount.map_or("", |event| field(event, meta::DETAIL)),
                ),
                (Kind::NotReady, Some(event)) => (kind, field(event, meta::DETAIL)),
                // The rest of kube-scheduler's message is about preemption.
                (Kind::Unschedulable, _) => (kind, state.message.split(". ").next().unwrap_or("")),
                (Kind::CannotStart, _) if state.message.is_empty() => (kind, &*state.reason),
                (Kind::CannotStart, _) => (kind, &*state.message),
                (Kind::BackOff, _) => (kind, &*state.exit),
                _ => (kind, ""),
            };
            self.facts.add(fact(kind, period).detail(detail));
        }
        let deleted = pod.deleted();
        let is_reported = |kind| reports(kind, (pod.created(), deleted + ROUTINE)).count() > 0;
        let removal = match pod.at(deleted).map_or("", |it| &it.disruption) {
            "PreemptionByScheduler" => Kind::Preempted,
            "DeletionByTaintManager" | "DeletionByPodGC" => Kind::Evicted,
            // Old releases have no condition for it.
            _ if is_reported("pod.evicted") => Kind::Evicted,
            _ => Kind::PodsDeleted,
        };
        let restarts = pod.states.windows(2).filter(|it| it[1].restarts > it[0].restarts);
        let events = restarts.map(|it| (Kind::Restarted, it[1].at));
        for (kind, at) in events.chain([(Kind::Replaced, ready), (removal, deleted)]) {
            if at < OPEN {
                self.facts.add(fact(kind, (at, at)));
            }
        }
    }

    fn add_workload(&mut self, service: &str) {
        let objects = self.records.objects;
        let (resource, key) = self.workload(service);
        let Some(first) = objects.history(resource, &key).first() else { return };
        let wants_none = |it: &Value| it.is_null() || it["spec"]["replicas"] == 0;
        self.add_written(Kind::ScaledToZero, service, (resource, &key), wants_none);

        let pods = Vec::from_iter(self.pods_of(service).into_iter().map(|n| &objects.pods[n]));
        let mut changes = vec![(first.at, 0)];
        for (start, end) in pods.iter().flat_map(|it| it.ready_periods()) {
            changes.extend([(start, 1), (end, -1)].into_iter().filter(|it| it.0 < OPEN));
        }
        changes.sort_by(|one, other| one.0.total_cmp(&other.0));
        let counts = changes.into_iter().scan(0, |ready, (at, change)| {
            *ready += change;
            Some((at, (*ready == 0).then_some(())))
        });
        for ((), period) in spans(counts) {
            self.facts.add(Fact::new(Kind::NoReadyPod, service, period));
        }

        // A Deployment has a condition. Other workloads have only Events, which have no end.
        let mut errors = objects.rejections.get(&(resource, key)).cloned().unwrap_or_default();
        if resource != "deployments" {
            errors.extend(pods.iter().map(|pod| (pod.created(), None)));
            let unwanted = self.facts.of(&[Kind::ScaledToZero], service, (f64::MIN, OPEN));
            errors.extend(unwanted.into_iter().map(|id| (self.facts[id].start, None)));
            errors.sort_by(|one, other| one.0.total_cmp(&other.0));
        }
        for ((), period) in spans(errors.iter().map(|it| (it.0, it.1.is_some().then_some(())))) {
            let message =
                errors.iter().filter(|it| it.0 == period.0).find_map(|it| it.1.as_deref());
            let message = message.unwrap_or_default();
            // The apiserver's message begins with the generated pod name.
            let reason = message.split_once("is forbidden: ").map_or(message, |it| it.1);
            let reason = reason.trim_start_matches("Internal error occurred: ");
            self.facts.add(Fact::new(Kind::CreationRejected, service, period).detail(reason));
        }
    }

    fn add_endpoints(&mut self, service: &str) {
        let (objects, key) = (self.records.objects, &self.route(service));
        self.add_written(Kind::NoService, service, ("services", key), Value::is_null);
        let is_empty = |it: &Value| !it.is_null() && addresses(it).next().is_none();
        for period in objects.periods("endpoints", key, is_empty) {
            // Otherwise it would only repeat that the service has no ready pod.
            let during = period.0.midpoint(period.1.min(f64::MAX));
            if self.facts.of(&[Kind::NoReadyPod], service, (during, during)).is_empty()
                && period.1 - period.0 >= ROUTINE
            {
                self.facts.add(Fact::new(Kind::NoEndpoints, service, period));
            }
        }
        for n in self.pods_of(service) {
            let (pod, deleted) = (&objects.pods[n], objects.pods[n].deleted());
            let fact = |kind, period| Fact { pod: Some(n), ..Fact::new(kind, service, period) };
            let lists = |it: &Value| addresses(it).any(|it| pod.is_behind(it));
            for (start, end) in objects.periods("endpoints", key, lists) {
                if start <= deleted && end - deleted >= ROUTINE {
                    self.facts.add(fact(Kind::StaleEndpoints, (deleted, end)));
                } else if (pod.created()..deleted).contains(&end) {
                    self.facts.add(fact(Kind::EndpointsRemoved, (end, end)));
                }
            }
        }
    }

    /// Returns the pods that run a service, in the order of their creation.
    pub(super) fn pods_of(&self, service: &str) -> Vec<usize> {
        let of =
            |name: &str| self.records.objects.by_service.get(name).cloned().unwrap_or_default();
        let hosts = self.records.scenario.manifests.hosts(service);
        let with_sidecar = hosts.filter(|it| it.service != service).flat_map(|it| of(&it.service));
        of(service).into_iter().chain(with_sidecar).collect()
    }

    /// Returns the pods that the Endpoints of a service list at a time.
    pub(super) fn listed(&self, service: &str, at: f64) -> Vec<usize> {
        let objects = self.records.objects;
        let Some(version) = objects.at("endpoints", &self.route(service), at) else {
            return Vec::new();
        };
        let ips = addresses(&version.object).map(|it| text(it, "/ip"));
        ips.filter_map(|ip| self.pod_at(service, ip, at)).collect()
    }

    /// Returns the last pod of a service that had an address by some time.
    pub(super) fn pod_at(&self, service: &str, ip: &str, time: f64) -> Option<usize> {
        let pods = &self.records.objects.pods;
        self.pods_of(service).into_iter().rfind(|n| pods[*n].first(|it| it.ip == ip) <= time)
    }

    /// Returns the resource and the key of a service's workload.
    pub(super) fn workload(&self, service: &str) -> (&'static str, String) {
        let (scenario, objects) = (self.records.scenario, self.records.objects);
        let key = match scenario.manifests.workload(service) {
            Some(it) => format!("{}/{}", it.namespace, it.name),
            None => format!("{}/{service}", scenario.cluster.namespace),
        };
        let mut others = ["statefulsets", "daemonsets"].into_iter();
        (others.find(|it| !objects.history(it, &key).is_empty()).unwrap_or("deployments"), key)
    }

    /// As [`Run::last_writer`], for a service's workload.
    pub(super) fn workload_writer(
        &self,
        service: &str,
        period: Period,
        matters: impl Fn(&Value, &Value) -> bool,
    ) -> Vec<Id> {
        let (resource, key) = self.workload(service);
        Vec::from_iter(self.last_writer((resource, &key), period, matters))
    }

    /// Returns the key of a service's Service.
    pub(super) fn route(&self, service: &str) -> String {
        let scenario = self.records.scenario;
        let route = scenario.manifests.workload(service).and_then(|it| it.route.clone());
        route.unwrap_or_else(|| format!("{}/{service}", scenario.cluster.namespace))
    }
}

/// Returns what a pod's status says about why it is not ready.
fn phase(state: &PodState, was_ready: bool) -> Option<Kind> {
    Some(match &*state.reason {
        _ if state.is_ready || state.is_deleted || state.is_finished => return None,
        "" if state.node.is_empty() => Kind::Unscheduled,
        _ if state.node.is_empty() => Kind::Unschedulable,
        "ErrImagePull" | "ImagePullBackOff" => Kind::PullFailing,
        "CrashLoopBackOff" => Kind::BackOff,
        "" | "ContainerCreating" if was_ready => Kind::NotReady,
        "" | "ContainerCreating" => Kind::Starting,
        _ => Kind::CannotStart,
    })
}
