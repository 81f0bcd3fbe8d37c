//! The references of each kind of fact.
//!
//! A fact refers to what its own record names: its pod, its node, the path to the API, or the
//! object in an error message of Kubernetes. Load has no such record, so it has no cause here.

use harness_containers::Selector;
use harness_scenario::outcome::StateKind as Kind;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::{Action, ChangeAction, FaultAction, Programs};
use mini_apiserver::rest_client::accessors::{items, split};
use serde_json::Value;

use super::facts::{Fact, Id, OPEN, Otherwise, Period};
use super::objects::Pod;
use super::processes::{DOWNTIMES, EXITS, if_all};
use super::{Run, field};
use crate::base::topology::API_BALANCER;

/// The kinds of a deleted pod.
pub const REMOVALS: [Kind; 3] = [Kind::PodsDeleted, Kind::Evicted, Kind::Preempted];
/// The kinds of a pod that exists and is not ready.
pub const PHASES: [Kind; 8] = [
    Kind::Unscheduled,
    Kind::Unschedulable,
    Kind::Starting,
    Kind::MountFailing,
    Kind::PullFailing,
    Kind::CannotStart,
    Kind::BackOff,
    Kind::NotReady,
];

/// Returns whether a text has a name as a whole word.
fn names(text: &str, name: &str) -> bool {
    let is_part = |it: char| it.is_alphanumeric() || it == '-';
    text.match_indices(name).any(|(at, _)| {
        !text[..at].ends_with(is_part) && !text[at + name.len()..].starts_with(is_part)
    })
}

impl Run<'_> {
    pub(super) fn link(&mut self) {
        self.link_commands();
        for id in 0..self.facts.all.len() {
            let fact = &self.facts[id];
            let mut causes = self.causes(id, fact);
            if let Some(n) = fact.pod {
                causes.extend(self.pod_causes(fact, n, &self.records.objects.pods[n]));
                causes.extend(self.replacement(fact, &self.records.objects.pods[n]));
            }
            if fact.kind == Kind::WebhookFailing {
                self.facts.all[id].end = self.end_of_webhook_failure(fact);
            }
            if let Some(detail) = self.unread_volumes(&self.facts[id], &causes) {
                self.facts.all[id].detail = detail;
            }
            self.facts.all[id].causes.extend(causes);
        }
        for id in self.facts.find(&[Kind::PullFailing], (f64::MIN, OPEN), |_| true) {
            self.split_off_back_off(id);
        }
    }

    /// Says what an etcd client has to do with a failed mount, which the kubelet's message does not.
    fn unread_volumes(&self, fact: &Fact, causes: &[Id]) -> Option<String> {
        let client =
            causes.iter().map(|id| &self.facts[*id]).find(|it| it.kind == Kind::ClientHung)?;
        (fact.kind == Kind::MountFailing).then(|| format!("{} are unreadable", client.subject))
    }

    /// Separates the time in which a registry fault is over and the kubelet has not pulled again.
    fn split_off_back_off(&mut self, id: Id) {
        let fact = &self.facts[id];
        let faults = fact.causes.iter().map(|it| &self.facts[*it]).filter(|it| {
            matches!(self.action(it), Some(Action::Fault(FaultAction::PullError(..))))
        });
        let over = faults.map(|it| it.end).reduce(f64::max).filter(|at| *at < fact.end);
        let Some((over, n)) = over.zip(fact.pod) else { return };
        let mut statuses = self.records.objects.pods[n].states.iter();
        if !statuses.any(|it| (over..fact.end).contains(&it.at) && it.reason == "ErrImagePull") {
            let rest =
                Fact { kind: Kind::PullBackOff, start: over, causes: vec![id], ..fact.clone() };
            self.facts.add(rest);
            self.facts.all[id].end = over;
        }
    }

    /// Failed calls are rarely logged, but they go on while an unchanged webhook has no endpoints.
    fn end_of_webhook_failure(&self, fact: &Fact) -> f64 {
        let empty = self.without_endpoints(&fact.subject, (fact.end, fact.end));
        let end = empty.first().map_or(fact.end, |id| self.facts[*id].end);
        let later = self.records.writes.iter().filter(|it| it.at > fact.start);
        let changes = later.filter(|it| it.resource.ends_with("webhookconfigurations"));
        changes.map(|it| it.at).fold(end, f64::min).max(fact.end)
    }

    fn causes(&self, id: Id, fact: &Fact) -> Vec<Id> {
        let (subject, at, start) = (&*fact.subject, fact.start, (fact.start, fact.start));
        match fact.kind {
            Kind::PoweredOff => self.facts.of(&[Kind::NodeRecreated], subject, start),
            Kind::NodeLost | Kind::NodeRecreated => {
                self.cut_off(subject, "kubelet", at.next_down())
            }
            Kind::NoReadyPod => {
                // The pod that left last, and whatever keeps a new one from being ready.
                let period = (at, fact.end.next_down());
                let absent = [Kind::ScaledToZero, Kind::CreationRejected];
                let (pods, objects) =
                    (self.facts.of(&PHASES, subject, period), self.records.objects);
                let is_held_up = objects
                    .by_service
                    .get(subject)
                    .into_iter()
                    .flatten()
                    .all(|n| objects.pods[*n].at(at + 1.0).is_none_or(|it| it.is_deleted));
                let absent =
                    self.facts.of(&absent, subject, period).otherwise(|| match is_held_up {
                        true => self.halted("kube-controller-manager", at),
                        false => Vec::new(),
                    });
                [self.facts.of(&REMOVALS, subject, start), absent, pods].concat()
            }
            Kind::NoEndpoints => self.mismatch(subject, at),
            Kind::CreationRejected => match self.webhook_in(&fact.detail) {
                Some(service) => self.failing_webhook(&service, at),
                None => {
                    let resource = match &fact.detail {
                        it if it.contains(" quota: ") => "resourcequotas",
                        it if it.contains("service account") => "serviceaccounts",
                        it if it.contains("PriorityClass") => "priorityclasses",
                        _ => "validatingadmissionpolicies",
                    };
                    self.named_writer(&[resource], fact)
                }
            },
            Kind::WebhookFailing => self.failing_webhook(subject, at),
            Kind::RoutesFrozen | Kind::RoutesDropped | Kind::RoutesMissing => {
                self.lost_stream(fact)
            }
            Kind::CertificateMissing | Kind::CertificateExpired => self.failing_issuer(fact),
            Kind::LeaderElected if subject == "etcd" => self.slow_etcd(start),
            Kind::RuleTriggered => self.trigger(fact, &self.facts[id + 1]),
            _ => Vec::new(),
        }
    }

    fn pod_causes(&self, fact: &Fact, n: usize, pod: &Pod) -> Vec<Id> {
        let (at, start, node) = (fact.start, (fact.start, fact.start), pod.node());
        let own = |kinds: &[Kind], period| self.facts.find(kinds, period, |it| it.pod == Some(n));
        let lost = || self.facts.of(&[Kind::NodeLost], node, start);
        let exit = || self.last_exit(n, (pod.ready_since(at).next_up(), at));
        let launch = || self.last_exit(n, (pod.created(), at)).otherwise(|| self.origin(pod));
        let hung = |resource| self.facts.of(&[Kind::ClientHung], resource, start);
        let profile = || self.records.scenario.platform.profile(&pod.service);
        let probe = |calls: Vec<String>| {
            let callees =
                || calls.iter().flat_map(|it| self.without_endpoints(it, start)).collect();
            own(&[Kind::Paused, Kind::ApiLost, Kind::Overloaded], start).otherwise(callees)
        };
        match fact.kind {
            Kind::Crashing if !fact.detail.is_empty() => {
                let manifests = &self.records.scenario.manifests;
                let parsed = profile().start_parses.and_then(|word| manifests.resource(&word));
                let unmet = parsed.map_or_default(|it| self.named_writer(&[&it.plural], fact));
                let unmet = unmet.otherwise(|| probe(profile().start_calls));
                [
                    launch(),
                    unmet.otherwise(|| self.api_down((node, &self.kinds_of("", Some(n))), start)),
                ]
                .concat()
            }
            Kind::PodsDeleted => {
                let life = (pod.created(), at);
                Vec::from_iter(self.writer("pods", &pod.key, life)).otherwise(|| {
                    self.workload_writer(&pod.service, life, |old, new| {
                        old["template"] != new["template"]
                            || new["replicas"].as_u64() < old["replicas"].as_u64()
                    })
                })
            }
            Kind::Evicted => lost(),
            Kind::Unscheduled => self.halted("kube-scheduler", at),
            Kind::Unschedulable => self.obstacles(fact, pod),
            Kind::Starting => self.cut_off(node, "kubelet", at).otherwise(|| {
                let throttled = self.facts.of(&[Kind::KubeletThrottled], node, (at, fact.end));
                own(
                    &[Kind::RoutesMissing, Kind::CertificateMissing, Kind::ProbeKills],
                    (at, fact.end),
                )
                .otherwise(|| throttled)
            }),
            Kind::MountFailing => hung("secrets")
                .otherwise(|| hung("configmaps"))
                .otherwise(|| self.attached_elsewhere(pod, at)),
            Kind::PullFailing => {
                let image = pod.at(at).map_or("", |it| &it.image);
                let faults = self.facts.find(&[Kind::InForce], start, |step| {
self.acts_on(step, node)
                        && matches!(self.action(step), Some(Action::Fault(FaultAction::PullError(_, images, _)))
                            if Selector(images.clone()).matches(image))
                });
                [faults.otherwise(|| self.template_writer(pod, &["image"])), exit()].concat()
            }
            Kind::CannotStart => self.named_writer(&["configmaps", "secrets"], fact),
            Kind::BackOff | Kind::Restarted => exit(),
            Kind::NotReady if !fact.detail.is_empty() => probe(profile().readiness_calls),
            Kind::NotReady => {
                let lacks = [Kind::RoutesMissing, Kind::CertificateMissing];
                [lost().otherwise(exit), own(&lacks, (at, fact.end))].concat()
            }
            Kind::ProbeKills => probe(profile().liveness_calls),
            Kind::ApiLost => self.api_down((node, &self.kinds_of("", Some(n))), start),
            Kind::EndpointsRemoved => own(&PHASES, start),
            Kind::StaleEndpoints => {
                // A controller-manager uses the apiserver on its own machine.
                let mut blocked = hung("endpoints");
                blocked.retain(|id| {
                    let mut errors = self.records.events(kinds::ENDPOINTS_UPDATE_FAILED);
                    let client = &self.facts[*id];
                    errors.any(|it| client.overlaps((it.0, it.0)) && it.1.machine == client.machine)
                });
                let blocked = blocked.otherwise(|| self.halted("kube-controller-manager", at));
                [blocked, own(&REMOVALS, start)].concat()
            }
            Kind::NotServing | Kind::RoutesMissing | Kind::CertificateMissing => launch(),
            Kind::ProxyWithoutRoutes => [launch(), self.unblockers(n, at)].concat(),
            _ => Vec::new(),
        }
    }

    /// Returns the exits that ended the hung clients for which a pod's volumes had waited.
    fn unblockers(&self, n: usize, at: f64) -> Vec<Id> {
        let waits = self.facts.find(&[Kind::MountFailing], (f64::MIN, at), |it| it.pod == Some(n));
        let causes = waits.iter().flat_map(|id| &self.facts[*id].causes).map(|id| &self.facts[*id]);
        let hung = causes.filter(|cause| cause.kind == Kind::ClientHung && cause.end <= at);
        hung.flat_map(|client| {
            self.facts.find(&EXITS, (client.end, client.end), |exit| {
                (&exit.machine, &exit.process) == (&client.machine, &client.process)
            })
        })
        .collect()
    }

    /// Returns why another node has a pod's volume: that node is lost, or the pod was created while it was in use.
    fn attached_elsewhere(&self, pod: &Pod, at: f64) -> Vec<Id> {
        let reports = self.records.events(kinds::POD_MOUNT_FAILED);
        let mut own = reports.filter(|(time, event)| *time >= at && field(event, "pod") == pod.key);
        match own.find_map(|(_, event)| event.fields.get("attached_to")) {
            Some(node) => {
                self.facts.of(&[Kind::NodeLost], node, (at, at)).otherwise(|| self.origin(pod))
            }
            None => Vec::new(),
        }
    }

    /// Returns what last ended the containers of a pod within a period.
    fn last_exit(&self, n: usize, period: Period) -> Vec<Id> {
        let mut all = self.facts.find(&EXITS, period, |it| it.pod == Some(n));
        all.extend(self.facts.of(&[Kind::PoweredOff], self.records.objects.pods[n].node(), period));
        let start = |id: &Id| self.facts[*id].start;
        Vec::from_iter(all.into_iter().max_by(|one, other| start(one).total_cmp(&start(other))))
    }

    /// Returns why a pod was created: the deletion of its predecessor, or a change of its workload.
    pub(super) fn origin(&self, pod: &Pod) -> Vec<Id> {
        let pods = &self.records.objects.pods;
        let since = pod.replaces.map_or(f64::MIN, |n| pods[n].deleted());
        let written = self.workload_writer(&pod.service, (since, pod.created()), |old, new| {
            old["template"] != new["template"]
                || old["replicas"].as_u64() < new["replicas"].as_u64()
        });
        written
            .otherwise(|| self.facts.find(&REMOVALS, (since, since), |it| it.pod == pod.replaces))
    }

    /// Returns why a waiting pod was created, if that also removed its service's last ready pod.
    /// A step that only adds another waiting pod is not linked.
    fn replacement(&self, fact: &Fact, pod: &Pod) -> Vec<Id> {
        if !matches!(
            fact.kind,
            Kind::Unscheduled
                | Kind::Unschedulable
                | Kind::Starting
                | Kind::PullFailing
                | Kind::CannotStart
        ) {
            return Vec::new();
        }
        let at = |kinds: &[Kind], time: f64| self.facts.of(kinds, &pod.service, (time, time));
        let Some(gap) = at(&[Kind::NoReadyPod], pod.created()).pop() else { return Vec::new() };
        let removals = at(&REMOVALS, self.facts[gap].start);
        let removes = |id: &Id| removals.iter().any(|it| self.facts[*it].causes.contains(id));
        let mut origin = self.origin(pod);
        origin.retain(|id| removes(id) || self.facts[*id].causes.iter().any(removes));
        origin
    }

    /// Returns who last changed these fields of a pod's spec or of its containers.
    fn template_writer(&self, pod: &Pod, fields: &[&str]) -> Vec<Id> {
        let read = |workload: &Value| {
            let spec = &workload["template"]["spec"];
            let parts = items(spec, "/containers").iter().chain([spec]);
            let values = parts.flat_map(|part| fields.iter().filter_map(|it| part.get(it)));
            Vec::from_iter(values.cloned())
        };
        let before = (f64::MIN, pod.created());
        self.workload_writer(&pod.service, before, |old, new| read(old) != read(new))
    }

    /// Returns who last wrote the object that a fact's error message names.
    fn named_writer(&self, resources: &[&str], fact: &Fact) -> Vec<Id> {
        let workload = self.workload(&fact.subject).1;
        let mut all = self.writers(|it| {
            let (namespace, name) = split(&it.key);
            it.at <= fact.start
                && resources.contains(&&*it.resource)
                && ["", split(&workload).0].contains(&namespace)
                && names(&fact.detail, name)
        });
        Vec::from_iter(all.pop())
    }

    /// Returns what kube-scheduler's message names. The API has no typed field for it.
    fn obstacles(&self, fact: &Fact, pod: &Pod) -> Vec<Id> {
        let nodes = |kind| {
            self.facts.find(&[kind], (fact.start, fact.start), |it| {
                // The message has only the first obstacle of each node, even if the pod cannot use it.
                let node = self.records.objects.at("nodes", &it.subject, fact.start);
                node.is_some_and(|it| has_labels(&it.object["labels"], &pod.node_selector))
            })
        };
        let all = [
            ("unschedulable", nodes(Kind::Cordoned)),
            ("taint", nodes(Kind::NodeLost)),
            ("affinity", self.template_writer(pod, &["nodeSelector", "affinity"])),
            ("Insufficient", self.template_writer(pod, &["resources"])),
        ];
        all.into_iter().filter(|it| fact.detail.contains(it.0)).flat_map(|it| it.1).collect()
    }

    /// Returns who wrote the selector and the labels, if a Service selects none of its ready pods.
    fn mismatch(&self, service: &str, at: f64) -> Vec<Id> {
        let (objects, key, before) = (self.records.objects, self.route(service), (f64::MIN, at));
        let Some(version) = objects.at("services", &key, at) else { return Vec::new() };
        let selector = &version.object["spec"]["selector"];
        let pods = self.pods_of(service).into_iter().map(|n| &objects.pods[n]);
        let ready =
            Vec::from_iter(pods.filter(|pod| pod.at(at).is_some_and(|it| it.is_endpoint())));
        if ready.is_empty() || ready.iter().any(|pod| has_labels(&pod.labels, selector)) {
            return Vec::new();
        }
        let fits = |spec: &Value| has_labels(&spec["template"]["metadata"]["labels"], selector);
        self.workload_writer(service, (version.at, at), |old, new| fits(old) && !fits(new))
            .otherwise(|| {
                let differ = |old: &Value, new: &Value| old["selector"] != new["selector"];
                Vec::from_iter(self.last_writer(("services", &key), before, differ))
            })
    }

    fn failing_webhook(&self, service: &str, at: f64) -> Vec<Id> {
        let mut installed = self.facts.find(&[Kind::InForce], (at, at), |it| {
            matches!(self.action(it), Some(Action::Change(ChangeAction::InstallWebhook(own, _))) if own == service)
        });
        self.unavailable(service, ("", &[]), at).into_iter().chain(installed.pop()).collect()
    }

    /// Returns why a caller can reach no pod of a service; nothing if it can reach one.
    pub(super) fn unavailable(
        &self,
        service: &str,
        caller: (&str, &[Programs]),
        at: f64,
    ) -> Vec<Id> {
        let pods = self.listed(service, at).into_iter();
        let silent = || if_all(pods.map(|n| self.unreachable(n, caller, (at, at), OPEN)));
        self.without_endpoints(service, (at, at)).otherwise(silent)
    }

    /// Returns why the source of a route stream does not serve its holder.
    fn lost_stream(&self, fact: &Fact) -> Vec<Id> {
        let (records, at) = (self.records, fact.start);
        let last = |kind| {
            records.events(kind).rfind(|(time, it)| {
                *time <= at && (&it.machine, &it.process) == (&fact.machine, &fact.process)
            })
        };
        let Some((_, report)) = last(fact.kind.name()) else { return Vec::new() };
        let holder = (&*fact.machine, &*self.kinds_of("", fact.pod));
        let broken = last(kinds::ROUTES_STREAM_LOST).and_then(|(time, it)| {
            let n = records.objects.pod_of_process(field(it, "source_pod"), time)?;
            let removal = || self.facts.find(&REMOVALS, (f64::MIN, time), |it| it.pod == Some(n));
            Some(self.unreachable(n, holder, (time, time), OPEN).otherwise(removal))
        });
        let source = field(report, "source");
        let upstream =
            self.facts.find(&[Kind::RoutesMissing, Kind::RoutesDropped], (at, at), |it| {
                it.subject == source && it.machine == fact.machine
            });
        upstream
            .otherwise(|| self.unavailable(source, holder, at))
            .otherwise(|| broken.unwrap_or_default())
    }

    /// Returns why a program on a worker cannot use the API.
    pub(super) fn cut_off(&self, node: &str, program: &str, at: f64) -> Vec<Id> {
        self.down(node, (at, at), |it| it.process == program)
            .otherwise(|| self.api_down((node, &self.kinds_of(program, None)), (at, at)))
    }

    pub(super) fn api_down(&self, client: (&str, &[Programs]), period: Period) -> Vec<Id> {
        self.path(client, (API_BALANCER, &[]), period, OPEN)
            .otherwise(|| self.facts.find(&DOWNTIMES, period, |_| true))
            .otherwise(|| {
                let masters = self.hosts("kube-apiserver", period.1).into_iter();
                if_all(masters.map(|master| {
                    self.down(master, period, |it| it.process == "kube-apiserver")
                        .otherwise(|| self.facts.of(&[Kind::ApiserverOverloaded], master, period))
                }))
            })
            .otherwise(|| self.slow_etcd(period))
    }

    /// Returns the overload of etcd within a period.
    pub(super) fn slow_etcd(&self, period: Period) -> Vec<Id> {
        self.facts.find(&[Kind::EtcdOverloaded], period, |_| true)
    }

    /// Returns why no instance of a controller works.
    fn halted(&self, program: &str, at: f64) -> Vec<Id> {
        let unable = [Kind::NoQuorum, Kind::NoApiserver, Kind::NoWrites];
        self.all_down(program, at)
            .otherwise(|| self.facts.find(&unable, (at, at), |_| true))
            .otherwise(|| self.slow_etcd((at, at)))
    }
}

fn has_labels(labels: &Value, wanted: &Value) -> bool {
    wanted.as_object().into_iter().flatten().all(|(name, value)| labels[name] == *value)
}
