//! Machines without power, processes that do not run, and the control plane's downtimes.

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{
    ComponentState, DowntimeReason, FailureReason, StateChange, StateKind, meta,
};
use harness_scenario::{Action, ChangeAction, FaultAction, Programs};

use super::facts::{Fact, Id, OPEN, Otherwise, Period, sole};
use super::objects::MESH;
use super::{Run, field};
use crate::base::topology::API_BALANCER;
use crate::record::telemetry::{Connection, Fate, Miss};
use StateKind::{
    ApiUnreachable, Crashing, InForce, Killed, NoApiserver, NoQuorum, NoWrites, OutOfMemory,
    Paused, PoweredOff, ProbeKills, Stopped,
};

/// The kinds of a process that has ended.
pub const EXITS: [StateKind; 5] = [Killed, Stopped, Crashing, OutOfMemory, ProbeKills];
/// The kinds of a control plane that is down.
pub const DOWNTIMES: [StateKind; 4] = [NoQuorum, NoApiserver, ApiUnreachable, NoWrites];
pub const APISERVER: &str = "kube-apiserver";
const ETCD: &str = "etcd";

impl<'r> Run<'r> {
    pub(super) fn add_processes(&mut self) {
        let mut lives: BTreeMap<_, Vec<&StateChange>> = BTreeMap::new();
        for change in &self.records.outcome.state_changes {
            lives.entry((&change.machine, &change.process)).or_default().push(change);
        }
        for changes in lives.values() {
            let mut since = f64::MIN;
            for (n, change) in changes.iter().enumerate() {
                let end = changes.get(n + 1).map_or(OPEN, |it| it.at);
                if change.state != ComponentState::Running {
                    self.add_interruption(change, since, end);
                }
                if !matches!(change.state, ComponentState::Running | ComponentState::Paused) {
                    since = end;
                }
            }
        }
        // A power-off is in force until its last machine is back.
        let mut ends = BTreeMap::new();
        for fact in self.facts.all.iter().filter(|it| it.kind == PoweredOff) {
            for id in &fact.causes {
                let end = ends.entry(*id).or_insert(fact.end);
                *end = fact.end.max(*end);
            }
        }
        for (id, end) in ends {
            if let Some(Action::Fault(FaultAction::PowerOff(_))) = self.action(&self.facts[id]) {
                (self.facts.all[id].ended_by, self.facts.all[id].end) = (self.repair_at(end), end);
            }
        }
    }

    /// Adds the fact that a process, which has run from `since`, does not run until `end`.
    fn add_interruption(&mut self, change: &StateChange, since: f64, mut end: f64) {
        let (records, StateChange { at, machine, process, state }) = (self.records, change);
        let pod = records.objects.pod_of_process(process, *at);
        let own = pod.map(|n| &records.objects.pods[n]);
        if let Some((n, own)) = pod.zip(own).filter(|_| *state != ComponentState::Paused) {
            if own.deleted() <= end {
                self.stopped.insert(n, at.max(own.deleted()));
            }
            end = end.min(own.deleted());
        }
        let kinds = self.kinds_of(process, pod);
        let author = self.author(change, &kinds);
        let [memory, start] = [OutOfMemory, Crashing].map(|kind| {
            records.notes.iter().find(|it| {
                (it.kind, &it.machine, &it.process) == (kind, machine, process)
                    && (since..=*at).contains(&it.start)
            })
        });
        let report = |kind| records.events(kind).filter(|it| (since..=*at).contains(&it.0));
        let probe = report(kinds::POD_UNHEALTHY).find(|(_, it)| {
            own.is_some_and(|pod| pod.key == field(it, "pod")) && field(it, "probe") != "readiness"
        });
        let error = report(kinds::APISERVER_FAILED)
            .find(|(_, it)| (&it.machine, &it.process) == (machine, process));
        let (kind, detail) = match (state, memory, probe) {
            _ if end < *at => return,
            (ComponentState::PoweredOff, ..) if process.is_empty() => (PoweredOff, ""),
            (ComponentState::PoweredOff, ..) => return,
            (ComponentState::Paused, ..) => (Paused, ""),
            (ComponentState::Failed, ..) if author.is_some() => (Killed, ""),
            _ if author.is_some() => (Stopped, ""),
            (_, Some(note), _) => (OutOfMemory, &*note.detail),
            (.., Some((_, event))) => (ProbeKills, field(event, meta::DETAIL)),
            // Init containers, steps and clients end for good, and that is no failure.
            (ComponentState::Failed, ..) if end < own.map_or(OPEN, |it| it.deleted()) => (
                Crashing,
                error.map_or(start.map_or("", |it| &it.detail), |it| field(it.1, meta::DETAIL)),
            ),
            _ => return,
        };
        let subject = match own {
            Some(pod) => pod.service.clone(),
            None if process.is_empty() => machine.clone(),
            None => format!("{process} on {machine}"),
        };
        let fact = Fact::new(kind, &subject, (*at, end)).on(machine).detail(detail).after(author);
        let mut fact = Fact { pod, process: process.clone(), ..fact };
        // A process stays paused until the last of several overlapping pauses ends.
        while let (Paused, Some(over)) = (kind, fact.causes.first().map(|id| self.facts[*id].end)) {
            let mut others = self.facts.find(&[InForce], (over.next_up(), over), |it| {
                matches!(self.action(it), Some(Action::Fault(FaultAction::Pause(on, _)))
                    if self.selects(on, &kinds) && self.acts_on(it, machine))
            });
            let Some(next) = others.pop().filter(|_| over < end) else { break };
            self.facts.add(Fact { end: over, ..fact.clone() });
            (fact.start, fact.causes) = (over, vec![next]);
        }
        self.facts.add(fact);
    }

    /// Returns the step that has stopped a process or a machine.
    fn author(&self, change: &StateChange, kinds: &[Programs]) -> Option<Id> {
        use ComponentState as State;
        let acting = |can_cause: &dyn Fn(&Fact, &Action) -> bool| {
            self.facts.find(&[InForce], (change.at, change.at), |fact| {
                self.action(fact).is_some_and(|action| can_cause(fact, action))
            })
        };
        let step = |fact: &Fact| fact.step.map(|n| &self.records.outcome.steps[n]);
        // A fault is injected synchronously with its announcement.
        let fault = |fact: &Fact, action: &Action| match (action, change.state) {
            (Action::Fault(FaultAction::PowerOff(on)), State::PoweredOff)
            | (Action::Fault(FaultAction::Pause(on, _)), State::Paused)
            | (Action::Fault(FaultAction::Kill(on) | FaultAction::Trap(on, ..)), State::Failed) => {
                fact.start == change.at
                    && self.acts_on(fact, &change.machine)
                    && (change.process.is_empty() || self.selects(on, kinds))
            }
            (Action::Fault(FaultAction::Chaos(_)), _) => {
                self.records.events("chaos").any(|it| it.0 == change.at)
            }
            _ => false,
        };
        // A supervised program stops cleanly only when a running step tells it to.
        let maintenance = |fact: &Fact, action: &Action| {
            let stops = |name: &str| change.state == State::Stopped && change.process == name;
            let is_own = match action {
                Action::EtcdUpgrade { .. } | Action::EtcdRollingRestart => stops(ETCD),
                Action::RestartApiservers
                | Action::Change(ChangeAction::ConfigureControlPlane(_)) => stops(APISERVER),
                Action::Change(ChangeAction::UpgradeMasters(..)) => {
                    [APISERVER, "kube-scheduler", "kube-controller-manager"].into_iter().any(stops)
                }
                Action::Change(ChangeAction::UpgradeNodes(..)) => {
                    let node = self.records.objects.at("nodes", &change.machine, change.at);
                    change.process.is_empty()
                        && node.is_some_and(|it| it.object["spec"]["unschedulable"] == true)
                }
                _ => false,
            };
            is_own && step(fact).is_some_and(|it| it.ended.is_none_or(|end| end >= change.at))
        };
        let all = acting(&fault).otherwise(|| acting(&maintenance));
        sole(all.iter().map(|id| self.facts[*id].step))?;
        all.last().copied()
    }

    /// Returns the kinds of program by which a fault can select a process.
    pub(super) fn kinds_of(&self, process: &str, pod: Option<usize>) -> Vec<Programs> {
        let Some(pod) = pod.map(|n| &self.records.objects.pods[n]) else {
            return match process {
                APISERVER => vec![Programs::Apiservers],
                "kube-controller-manager" => vec![Programs::ControllerManagers],
                "kube-scheduler" => vec![Programs::Schedulers],
                "kubelet" => vec![Programs::Kubelets],
                "kube-proxy" => vec![Programs::Proxies],
                _ => Vec::new(),
            };
        };
        let container = process.rsplit_once('/').map(|it| it.1.to_owned());
        let services = container.into_iter().chain([pod.service.clone()]).map(Programs::Service);
        let proxy = (pod.service == MESH).then_some(Programs::Proxies);
        services
            .chain(proxy)
            .chain([Programs::Pods, Programs::Pod(pod.name().to_owned())])
            .collect()
    }

    /// Returns why the wanted process on a machine does not run within a period.
    pub(super) fn down(
        &self,
        machine: &str,
        period: Period,
        is_wanted: impl Fn(&Fact) -> bool,
    ) -> Vec<Id> {
        let own = |kinds: &[StateKind]| {
            self.facts.find(kinds, period, |it| it.machine == machine && is_wanted(it))
        };
        let off = self.facts.of(&[PoweredOff], machine, period);
        off.otherwise(|| own(&[Paused])).otherwise(|| own(&EXITS))
    }

    /// Links a journey's failed command to its servers, if every one that its machine dialled was down.
    pub(super) fn link_commands(&mut self) {
        let records = self.records;
        let all = &records.real.connections;
        for (n, miss) in records.misses.iter().enumerate() {
            if records.scenario.commands.journeys.contains_key(&*miss.journey) {
                // A request's times have less precision than a connection's.
                let [first, end] = [miss.began - 1e-6, miss.ended + 1e-6]
                    .map(|at| all.partition_point(|it| it.at < at));
                let own = (first..end).filter(|it| all[*it].machine == miss.machine);
                let causes = if_all(own.map(|it| self.server_down(miss, &all[it], &all[..it])));
                self.facts.all[self.facts.requests[n]].causes.extend(causes);
            }
        }
    }

    /// Returns why the server behind a connection did not respond.
    fn server_down(&self, miss: &Miss, attempt: &Connection, earlier: &[Connection]) -> Vec<Id> {
        let server = &attempt.callee;
        if attempt.fate == Fate::Sent {
            let has_waited = miss.failure.reason == FailureReason::TimedOut;
            return self
                .down(server, (attempt.at, miss.ended), |it| has_waited == (it.kind == Paused));
        }
        // A restarted server can take long to listen again, so look at the time when its port closed.
        let mut closed = attempt.at;
        for other in earlier.iter().rev().filter(|it| it.callee == *server) {
            if other.fate == Fate::Sent {
                return self.down(server, (other.at, closed), |it| it.kind != Paused);
            }
            closed = other.at;
        }
        Vec::new()
    }

    /// Returns the machines that have run a program by some time.
    pub(super) fn hosts(&self, program: &str, time: f64) -> BTreeSet<&'r str> {
        let changes = self.records.outcome.state_changes.iter();
        changes.filter(|it| it.process == program && it.at <= time).map(|it| &*it.machine).collect()
    }

    /// Returns why no instance of a program runs at a time; nothing if one does.
    pub(super) fn all_down(&self, program: &str, at: f64) -> Vec<Id> {
        let hosts = self.hosts(program, at).into_iter();
        if_all(hosts.map(|host| self.down(host, (at, at), |it| it.process == program)))
    }

    /// Adds the downtimes, split at each change of a process or a path.
    pub(super) fn add_downtimes(&mut self) {
        let outcome = self.records.outcome;
        for (down, class) in outcome.classified_downtimes() {
            let (kind, subject) = match class.reason {
                DowntimeReason::NoQuorum => (NoQuorum, ETCD),
                DowntimeReason::NoApiserver => (NoApiserver, "apiserver"),
                DowntimeReason::ApiserversUnreachable => (ApiUnreachable, "apiserver"),
                DowntimeReason::NoWrites | DowntimeReason::Unknown => (NoWrites, "apiserver"),
            };
            let (start, end) = (down.start, down.end.unwrap_or(OPEN));
            let faults = outcome.faults.iter().flat_map(|it| [it.start, it.end.unwrap_or(OPEN)]);
            let times = faults.chain(outcome.state_changes.iter().map(|it| it.at));
            let mut times = Vec::from_iter(times.filter(|at| (start..end).contains(at)));
            times.extend([start, end]);
            times.sort_by(f64::total_cmp);
            times.dedup();
            let mut last: Option<Id> = None;
            for pair in times.windows(2) {
                let causes =
                    self.downtime_causes(kind, pair[0].next_up()).otherwise(|| match kind {
                        NoQuorum | NoWrites => self.slow_etcd((pair[0], pair[1])),
                        _ => Vec::new(),
                    });
                // A further fault adds nothing while the earlier ones suffice.
                let continues = |id: &Id| {
                    let known = &self.facts[*id].causes;
                    known.is_empty() == causes.is_empty()
                        && known.iter().all(|it| causes.contains(it))
                };
                if let Some(id) = last.filter(continues) {
                    self.facts.all[id].end = pair[1];
                } else {
                    let fact = Fact::new(kind, subject, (pair[0], pair[1])).after(causes);
                    last = Some(self.facts.add(fact));
                }
            }
        }
    }

    /// Returns the stops and partitions that hold at a time, if they suffice for a downtime.
    fn downtime_causes(&self, kind: StateKind, at: f64) -> Vec<Id> {
        let down =
            |host: &str, program: &str| self.down(host, (at, at), |it| it.process == program);
        let cut = |from: &str, to: &str| {
            self.path((from, &[Programs::Apiservers]), (to, &[]), (at, at), OPEN)
        };
        let members = self.hosts(ETCD, at);
        let unreachable = |from: &str| {
            Vec::from_iter(members.iter().map(|to| down(to, ETCD).otherwise(|| cut(from, to))))
        };
        if kind == NoQuorum {
            return if_all(members.iter().map(|member| {
                down(member, ETCD).otherwise(|| {
                    let peers = unreachable(member);
                    let reached = peers.iter().filter(|it| it.is_empty()).count();
                    if 2 * reached > members.len() { Vec::new() } else { peers.concat() }
                })
            }));
        }
        if_all(self.hosts(APISERVER, at).into_iter().map(|master| {
            down(master, APISERVER).otherwise(|| match kind {
                ApiUnreachable => cut(master, API_BALANCER),
                NoWrites => if_all(unreachable(master)),
                _ => Vec::new(),
            })
        }))
    }
}

/// Returns the causes of all items, or nothing if one of them has none.
pub fn if_all(causes: impl IntoIterator<Item = Vec<Id>>) -> Vec<Id> {
    let all: Option<Vec<_>> = causes.into_iter().map(|it| (!it.is_empty()).then_some(it)).collect();
    all.unwrap_or_default().concat()
}
