//! Why a pod does not serve, and why a service has no pod that does.

use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{ComponentState, FailureReason, Link, StateChange};
use harness_scenario::{Action, ChangeAction, FaultAction, Programs};
use mini_apiserver::rest_client::accessors::items;
use serde_json::Value;

use super::changes::{INSTANT, LAG, with_field};
use super::objects::{Pod, PodState, Revision};
use super::way::Call;
use super::{Finding, Tracer, state};
use crate::record::telemetry::{Miss, Write};

/// The most services that a chain of failing probes passes.
const DEPTH_MAX: u8 = 3;
/// The seconds that a new pod may need beyond its `start-time` to be ready.
const START_MAX: f64 = 45.0;
/// The reasons of a pod that is on its usual way to being ready.
const STARTING: [&str; 2] = ["", "ContainerCreating"];

impl<'r> Tracer<'r> {
    /// Returns the pods that run a service, in the order of their creation.
    pub(super) fn pods_of(self, service: &str) -> impl Iterator<Item = &'r Pod> + Clone {
        let hosts =
            Vec::from_iter(self.scenario.manifests.hosts(service).map(|it| it.service.clone()));
        self.objects
            .pods
            .iter()
            .filter(move |pod| pod.service == service || hosts.contains(&pod.service))
    }

    /// Returns the resource, the key and the versions of the workload of a service.
    pub(super) fn workload(self, service: &str) -> (&'static str, String, &'r [Revision]) {
        let key = match self.scenario.manifests.hosts(service).next() {
            Some(it) => format!("{}/{}", it.namespace, it.name),
            None => format!("{}/{service}", self.scenario.cluster.namespace),
        };
        let all = ["deployments", "statefulsets", "daemonsets"]
            .map(|it| (it, self.objects.history(it, &key)));
        let (resource, versions) = all.into_iter().find(|it| !it.1.is_empty()).unwrap_or(all[0]);
        (resource, key, versions)
    }

    /// Returns the changes of the workload of a service that have a property, with their writers.
    pub(super) fn changes(
        self,
        service: &str,
        has: impl Fn(&Value, &Value) -> bool,
    ) -> Vec<(f64, Link)> {
        let (resource, key, versions) = self.workload(service);
        let before =
            |n: usize| n.checked_sub(1).map_or(&Value::Null, |n| &versions[n].object["spec"]);
        let all = (0..versions.len()).filter(|n| has(before(*n), &versions[*n].object["spec"]));
        all.filter_map(|n| Some((versions[n].at, self.change(resource, &key, versions, n)?)))
            .collect()
    }

    /// Returns the last of those changes up to a time.
    pub(super) fn last_change(
        self,
        service: &str,
        time: f64,
        has: impl Fn(&Value, &Value) -> bool,
    ) -> Option<Link> {
        self.changes(service, has).into_iter().rfind(|(at, _)| *at <= time).map(|it| it.1)
    }

    /// Returns the last change of the pod template of a service.
    pub(super) fn template_change(self, service: &str, time: f64) -> Option<Link> {
        self.last_change(service, time, |old, new| old["template"] != new["template"])
    }

    /// Returns the changes of the workload of a service after a time.
    pub(super) fn later_changes(
        self,
        service: &str,
        time: f64,
    ) -> impl Iterator<Item = Link> + use<> {
        let all = self.changes(service, |old, new| {
            old["template"] != new["template"]
                || old["replicas"].as_u64() < new["replicas"].as_u64()
        });
        all.into_iter().filter(move |(at, _)| *at > time).map(|it| it.1)
    }

    /// Returns when a service next has a ready pod with a property.
    pub(super) fn recovery(
        self,
        service: &str,
        after: f64,
        has: impl Fn(&PodState) -> bool,
    ) -> Option<Link> {
        let times = self
            .pods_of(service)
            .filter_map(|pod| pod.first(after, |it| it.is_endpoint() && has(it)));
        Some(state(times.min_by(f64::total_cmp)?, "ready", format!("{service} has a ready pod")))
    }

    /// Returns why a service has no ready pod at a time; none if it has one.
    pub(super) fn unavailable(self, service: &str, time: f64) -> Option<Finding> {
        let pods = self.pods_of(service);
        if self.objects.pods.is_empty()
            || pods.clone().any(|pod| pod.at(time).is_some_and(PodState::is_endpoint))
        {
            return None;
        }
        let left = pods
            .clone()
            .filter_map(|pod| Some((pod, pod.left(time)?.at)))
            .max_by(|one, other| one.1.total_cmp(&other.1));
        // A service that has never had a ready pod had none in the warm-up.
        let warm_up = self.outcome.acts.first()?.start - INSTANT;
        let since = left.map_or(self.onset.min(warm_up), |it| it.1);
        let recovery = self.recovery(service, time, |_| true);
        let removal = left
            .filter(|(pod, at)| pod.at(*at).is_some_and(|it| it.is_deleted))
            .and_then(|(pod, _)| self.removal(pod, time));
        let present =
            Vec::from_iter(pods.filter(|pod| pod.at(time).is_some_and(|it| !it.is_deleted)));
        let trouble = present.iter().rev().find_map(|pod| self.trouble(pod, time));
        let found = match trouble {
            Some(trouble) => trouble,
            None if present.iter().all(|pod| pod.created() > since + LAG)
                || self.is_scaled_to_zero(service, since) =>
            {
                Finding::state(since, "no-pod", format!("{service} has no pod"))
            }
            None => {
                let refused = self.control_plane_down((since, time)).filter(|_| present.is_empty());
                Finding::state(
                    since,
                    "starting",
                    format!("{service} has no ready pod while a new one starts"),
                )
                .after(refused)
            }
        };
        // A pod that is starting says nothing about the trouble of its predecessor.
        let earlier = left
            .filter(|_| removal.is_none() && found.links.iter().all(|it| it.step.is_none()))
            .and_then(|(pod, at)| self.trouble(pod, at));
        Some(found.after(removal).after(earlier).until(recovery).relieved_by(
            self.later_changes(service, since).filter(|it| self.brings_pod(it, service, time)),
        ))
    }

    /// Returns whether a change of a workload can have brought the first pod that is ready after a time. If that pod has
    /// long had the trouble itself, something else has ended it.
    fn brings_pod(self, change: &Link, service: &str, time: f64) -> bool {
        let all = self
            .pods_of(service)
            .filter_map(|pod| Some((pod, pod.first(time, PodState::is_endpoint)?)));
        all.min_by(|one, other| one.1.total_cmp(&other.1)).is_none_or(|(pod, ready)| {
            let is_stuck = |it: &&PodState| it.at < ready && !STARTING.contains(&&*it.reason);
            let stuck = pod.states.iter().find(is_stuck).and_then(|first| {
                Some(pod.first(pod.states.iter().rfind(is_stuck)?.at, |_| true)? - first.at)
            });
            change.at <= pod.created() + INSTANT && stuck.is_none_or(|it| it < LAG / 2.0)
        })
    }

    /// Returns the steps and programs that make some writes.
    pub(super) fn writers(self, is_wanted: impl Fn(&Write) -> bool) -> Vec<Link> {
        let all = self.writes.iter().filter(|it| is_wanted(it));
        all.filter_map(|it| self.writer(&it.resource, &it.key, (it.at, it.at))).collect()
    }

    fn is_scaled_to_zero(self, service: &str, time: f64) -> bool {
        let last = self.workload(service).2.iter().rfind(|it| it.at <= time);
        last.is_none_or(|it| it.object.is_null() || it.object["spec"]["replicas"] == 0)
    }

    /// Returns why a pod was deleted before a time.
    pub(super) fn removal(self, pod: &Pod, time: f64) -> Option<Finding> {
        let at = pod.first(f64::MIN, |it| it.is_deleted).filter(|at| *at <= time)?;
        let own = |kind| self.event(kind, (at - 5.0, at + 5.0), with_field("pod", &pod.key));
        if let Some(step) = self.writer("pods", &pod.key, (at - LAG, at)) {
            return Some(Finding::of(step));
        } else if let Some(event) = own(kinds::POD_PREEMPTED) {
            return Some(Finding::of(self.link(event)).after(self.crowding(&pod.service, at)));
        }
        let node = &pod.at(at)?.node;
        let ends_pods = |old: &Value, new: &Value| {
            old["template"] != new["template"]
                || new["replicas"].as_u64() < old["replicas"].as_u64()
        };
        let changes = self.changes(&pod.service, ends_pods).into_iter();
        let change = changes.rev().find(|(time, _)| (pod.created()..=at).contains(time));
        // A change of the workload also deletes the pods of a node without power.
        let is_lost = own("pod.evicted").is_some() || self.power_loss(node, (at, at)).is_some();
        let change = change.filter(|(time, _)| !is_lost || at - time < 1.0);
        change.map(|it| Finding::of(it.1)).or_else(|| self.lost_node(node, at))
    }

    /// Whether the service of a pod has a ready pod on another node.
    pub(super) fn has_other(self, pod: &Pod, time: f64) -> bool {
        let node = pod.at(time).map(|it| &it.node);
        self.pods_of(&pod.service)
            .any(|it| it.at(time).is_some_and(|it| Some(&it.node) != node && it.is_endpoint()))
    }

    /// Returns the pause of a pod.
    pub(super) fn pause(self, pod: &Pod, period: (f64, f64)) -> Option<Finding> {
        self.author(self.entered(
            (&pod.at(period.1)?.node, pod.name()),
            ComponentState::Paused,
            period,
        )?)
    }

    /// Returns why the program of a pod does not run, or does not serve yet after it has ended.
    pub(super) fn crash(self, pod: &Pod, (from, to): (f64, f64)) -> Option<Finding> {
        let (service, node) = (&pod.service, &pod.at(to)?.node);
        let period = (from - self.scenario.platform.profile(service).start_time.as_secs_f64(), to);
        let end = self.end_of_process((node, pod.name()), period)?;
        if pod.at(end.at + INSTANT)?.is_deleted {
            return None;
        }
        let again = pod.first(end.at, |it| {
            it.is_ready && it.restarts > pod.at(end.at).map_or(0, |it| it.restarts)
        });
        let again =
            again.map(|at| state(at, "ready", format!("the restarted pod of {service} is ready")));
        Some(self.author(end).or_else(|| self.exit(pod, end.at))?.until(again))
    }

    /// Returns the failure or the stop of a process within a period.
    fn end_of_process(self, place: (&str, &str), period: (f64, f64)) -> Option<&'r StateChange> {
        let entered = |state| self.entered(place, state, period);
        entered(ComponentState::Failed).or_else(|| entered(ComponentState::Stopped))
    }

    /// Returns why a container of a pod ends by itself, or is killed by its kubelet.
    fn exit(self, pod: &Pod, time: f64) -> Option<Finding> {
        let service = &pod.service;
        let sidecars =
            self.scenario.manifests.workload(service).into_iter().flat_map(|it| &it.sidecars);
        if let Some(found) =
            std::iter::once(service).chain(sidecars).find_map(|it| self.out_of_memory(it, time))
        {
            return Some(found);
        }
        let is_killed = |it: &harness_sim::Event| {
            it.fields.get("pod") == Some(&pod.key)
                && it.fields.get("probe").is_some_and(|it| !it.eq_ignore_ascii_case("readiness"))
        };
        if let Some(event) =
            self.event(kinds::POD_UNHEALTHY, (time - 2.0 * LAG, time + 1.0), is_killed)
        {
            let calls = self.scenario.platform.profile(service).liveness_calls;
            let text = format!(
                "pods of {service} fail their {} probe and are killed",
                event.1.fields["probe"].to_lowercase()
            );
            return Some(
                Finding::of(Link { text, ..self.link(event) })
                    .after(self.failing_probe(pod, &calls, event.0)),
            );
        }
        let ended = pod.states.iter().find(|it| !it.exit.is_empty() && it.at <= time + 5.0)?;
        let loops = pod.states.iter().any(|it| it.reason == "CrashLoopBackOff");
        let text = match loops {
            true => format!("pods of {service} crash in a loop ({}, CrashLoopBackOff)", ended.exit),
            false => format!("a container of {service} ends ({})", ended.exit),
        };
        let patched = self.writer("pods", &pod.key, (pod.created(), ended.at));
        if patched.is_none() && self.is_real(service) {
            let cause = self.reconfiguration(service, None, (f64::MIN, ended.at));
            return Some(Finding::state(ended.at, "crash", text).after(cause));
        }
        Some(Finding::state(ended.at, "crash", text).after(
            patched.or_else(|| self.template_change(service, pod.created())).map(Finding::of),
        ))
    }

    /// Returns why a pod that gets requests does not answer within a period.
    pub(super) fn down(self, pod: &Pod, period: (f64, f64)) -> Option<Finding> {
        let (service, now) = (&pod.service, pod.at(period.1)?);
        let was_deleted = pod.at(period.0).is_some_and(|it| it.is_deleted);
        if let Some(off) = self.power_loss(&now.node, period).filter(|_| !was_deleted) {
            let (since, is_own) = (off.latest(), with_field("node", &now.node));
            let lost = self.event(kinds::NODE_LOST, (since, self.end + LAG), is_own);
            let has_others = self.has_other(pod, period.1);
            let lost = lost.filter(|_| has_others).map(|it| Link {
                text: format!("{} is marked lost and its pod leaves the Service", now.node),
                ..self.link(it)
            });
            let recovery = self.recovery(service, period.1, |_| true).filter(|_| !has_others);
            return Some(
                Finding::state(
                    since,
                    "node-down",
                    format!("a pod of {service} goes down with {}", now.node),
                )
                .until(recovery)
                .relieved_by(lost)
                .after([off]),
            );
        }
        let has_stopped = || self.end_of_process((&now.node, pod.name()), period).is_some();
        if now.is_deleted && (has_stopped() || was_deleted) {
            return self.removal(pod, period.1);
        }
        self.pause(pod, period).or_else(|| self.crash(pod, period)).or_else(|| {
            let start_time = self.scenario.platform.profile(service).start_time.as_secs_f64();
            let starts = self
                .outcome
                .state_changes
                .iter()
                .filter(|it| it.process == pod.name() && it.state == ComponentState::Running);
            let mut starts = starts.map(|it| it.at);
            let started = starts.clone().find(|at| (*at..at + start_time).contains(&period.0))?;
            let is_again = starts.any(|at| (pod.created()..started).contains(&at));
            let which = format!("{} pod of {service}", if is_again { "restarted" } else { "new" });
            let text = format!("a {which} gets requests before it serves");
            let serves = state(started + start_time, "ready", format!("the {which} serves"));
            let replaced = self
                .pods_of(service)
                .filter(|it| {
                    it.first(f64::MIN, |it| it.is_deleted)
                        .is_some_and(|at| (at - pod.created()).abs() < LAG)
                })
                .last();
            let cause = replaced.and_then(|it| self.removal(it, period.1));
            let cause = cause.or_else(|| {
                self.later_changes(service, pod.created() - LAG)
                    .find(|it| it.at <= pod.created())
                    .map(Finding::of)
            });
            Some(Finding::state(started, "not-serving", text).until(Some(serves)).after(cause))
        })
    }

    /// Returns why a pod is not ready at a time; none if it is only starting.
    pub(super) fn trouble(self, pod: &Pod, time: f64) -> Option<Finding> {
        let (service, now) = (&pod.service, pod.at(time)?);
        let since = |has: &dyn Fn(&PodState) -> bool| {
            pod.first(pod.left(time).map_or(f64::MIN, |it| it.at - INSTANT), has).unwrap_or(time)
        };
        let template = || self.template_change(service, pod.created()).map(Finding::of);
        let is_pull = |it: &PodState| it.reason.contains("Image");
        if now.node.is_empty() {
            return self.unplaced(pod, time);
        } else if let Some(found) = self.lost_node(&now.node, time) {
            let text = format!("the pod of {service} on {} is not ready", now.node);
            let evicted = pod.first(time, |it| it.is_deleted).and_then(|at| {
                self.event(kinds::NODE_EVICTED, (at - 5.0, at + 5.0), with_field("node", &now.node))
            });
            let found = Finding::state(found.latest(), "node-down", text).after([found]);
            return Some(found.relieved_by(evicted.map(|it| self.link(it))));
        } else if is_pull(now)
            || (pod.states.iter().any(|it| it.at <= time && is_pull(it))
                && pod.left(time).is_none())
        {
            let at = since(&is_pull);
            let pods = match pod.left(time).is_some() || now.restarts > 0 {
                true => "restarting containers",
                false => "new pods",
            };
            let text = format!("{pods} of {service} cannot pull their image (ImagePullBackOff)");
            let entry = self.series_of(kinds::POD_PULL_FAILED, service, at).and_then(|it| it.entry);
            return Some(
                Finding::of(Link { entry, ..state(at, kinds::POD_PULL_FAILED, text) })
                    .after(self.pull_error(at).or_else(template)),
            );
        } else if let Some(event) = self
            .event(kinds::POD_MOUNT_FAILED, (pod.created(), self.end), with_field("pod", &pod.key))
            .filter(|_| pod.left(time).is_none())
        {
            let cause = self
                .stuck_client("secrets", event.0.min(time))
                .or_else(|| self.control_plane_down((pod.created(), time)));
            let text = format!("new pods of {service} cannot mount their volumes");
            return Some(
                Finding::of(Link { text, at: pod.created(), ..self.link(event) })
                    .after(cause.or_else(template)),
            );
        } else if let Some(found) = self
            .pause(pod, (time - LAG / 3.0, time))
            .or_else(|| self.crash(pod, (time - LAG / 3.0, time)))
        {
            return Some(found);
        } else if !now.exit.is_empty() && !now.reason.is_empty() {
            return self.exit(pod, time);
        } else if !STARTING.contains(&&*now.reason) {
            let separator = if now.message.is_empty() { "" } else { ": " };
            let text = format!(
                "a container of {service} cannot start ({}{separator}{})",
                now.reason, now.message
            );
            let is_named = |it: &Write| {
                now.message
                    .contains(&format!("\"{}\"", it.key.rsplit('/').next().unwrap_or_default()))
            };
            let deletion = self.writers(|it| it.is_deletion && it.at <= time && is_named(it)).pop();
            return Some(
                Finding::state(since(&|it| it.reason == now.reason), "waiting", text)
                    .after(deletion.map(Finding::of).or_else(template))
                    .relieved_by(
                        self.writers(|it| !it.is_deletion && it.at > time && is_named(it)),
                    ),
            );
        }
        let profile = self.scenario.platform.profile(service);
        let failing = pod
            .left(time)
            .map(|it| it.at)
            .or(Some(pod.created() + profile.start_time.as_secs_f64() + START_MAX)
                .filter(|at| *at < time))?;
        // A container that has not started has no probe.
        if pod.left(time).is_none() && (now.ip.is_empty() || now.reason == "ContainerCreating") {
            let period = (pod.created(), time);
            let cause = self
                .cut_off((&now.node, "kubelet"), Programs::Kubelets, period)
                .or_else(|| self.control_plane_down(period))
                .or_else(|| self.stuck_client("secrets", time).map(Finding::inferred));
            let text = format!("a new pod of {service} does not start on {}", now.node);
            return Some(Finding::state(pod.created(), "not-started", text).after(cause));
        }
        let cause = self.failing_probe(pod, &profile.readiness_calls, failing);
        Some(
            Finding::state(
                failing,
                "not-ready",
                format!("pods of {service} fail their readiness probe"),
            )
            .after(cause),
        )
    }

    /// Returns why a probe of a pod fails that calls these services.
    fn failing_probe(self, pod: &Pod, calls: &[String], time: f64) -> Option<Finding> {
        let deeper = (self.depth < DEPTH_MAX).then_some(Tracer {
            depth: self.depth + 1,
            onset: self.onset.min(time),
            ..self
        })?;
        let (caller, period) = ((&*pod.service, &*pod.at(time)?.node), (time - 2.0, time));
        let callee = |service: &String| {
            deeper.call(Call { service, caller, target: None, period, reason: None })
        };
        let look_up = || {
            self.series_of(kinds::DNS_FAILED, caller.0, time)
                .filter(|_| !calls.is_empty())
                .and_then(|_| deeper.look_up(caller, period))
        };
        let probes = |spec: &Value| {
            let all = items(spec, "/template/spec/containers").iter();
            Vec::from_iter(all.flat_map(|it| {
                ["readinessProbe", "livenessProbe", "startupProbe", "ports"]
                    .map(|name| it[name].clone())
            }))
        };
        let changed = || {
            let differ = |old: &Value, new: &Value| probes(old) != probes(new);
            self.last_change(&pod.service, pod.created(), differ).map(Finding::of)
        };
        let busy = |service: &str| {
            deeper
                .within(service, FailureReason::TimedOut, period)
                .filter(|it| !it.links.is_empty())
        };
        // A program that does not serve yet has called nothing.
        let start_time = self.scenario.platform.profile(&pod.service).start_time.as_secs_f64();
        let start = self.entered(
            (caller.1, pod.name()),
            ComponentState::Running,
            (time - INSTANT, time - INSTANT),
        );
        if start.is_some_and(|it| time < it.at + start_time) {
            let template = || {
                self.template_change(&pod.service, pod.created())
                    .map(|it| Finding::of(it).inferred())
            };
            let text = format!("{} needs longer to start than its probe allows", pod.service);
            return Some(
                Finding::state(time, "slow-start", text).after(changed().or_else(template)),
            );
        }
        let found = self
            .pause(pod, (time - LAG, time))
            .or_else(|| calls.iter().find_map(callee))
            .or_else(look_up)
            .or_else(changed);
        let found =
            found.or_else(|| busy(&pod.service)).or_else(|| calls.iter().find_map(|it| busy(it)));
        found.or_else(|| {
            self.template_change(&pod.service, pod.created()).map(|it| Finding::of(it).inferred())
        })
    }

    /// Returns the fault that has failed a pull at a time.
    fn pull_error(self, time: f64) -> Option<Finding> {
        let is_pull = |it: &Action| matches!(it, Action::Fault(FaultAction::PullError(..)));
        let step = self.last_step(time, is_pull)?;
        let n = step.step?;
        let expiry = self.outcome.steps[n].ended.filter(|end| *end > step.at + INSTANT);
        let heal = self
            .later(step.at, |it| *it == Action::Fault(FaultAction::Heal))
            .first()
            .map(|it| it.at);
        let end = expiry.into_iter().chain(heal).min_by(f64::total_cmp);
        end.is_none_or(|end| end + 1.0 > time)
            .then(|| Finding::of(step).relieved_by(end.map(|end| self.ending(n, end))))
    }

    /// Returns why the pod that a journey has asked the API for is not ready.
    pub(super) fn new_pod(self, time: f64) -> Option<Finding> {
        let own = self.objects.pods.iter().filter(|pod| pod.service.starts_with("journey-"));
        own.filter(|pod| pod.at(time).is_some_and(|it| !it.is_deleted && !it.is_ready))
            .find_map(|pod| self.trouble(pod, time))
    }

    /// Returns the service of a failure if it has one pod, and more would have been spared.
    pub(super) fn single_pod(self, miss: &Miss, found: &Finding) -> Option<String> {
        let service = &miss.failure.service;
        let replicas = &self.workload(service).2.iter().rfind(|it| it.at <= miss.began)?.object["spec"]
            ["replicas"];
        let mut actions = found.links.iter().filter_map(|it| self.action(it.step?)).peekable();
        let spares_others = |action: &Action| match action {
            Action::Fault(FaultAction::PowerOff(on)) | Action::Change(ChangeAction::Drain(on)) => {
                !on.text().starts_with("all")
            }
            action => matches!(action, Action::Change(ChangeAction::UpgradeNodes(..))),
        };
        (*replicas == 1 && actions.peek().is_some() && actions.all(spares_others))
            .then(|| service.clone())
    }
}
