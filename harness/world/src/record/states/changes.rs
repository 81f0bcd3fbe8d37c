//! The steps, faults and events behind a change of state.

use harness_scenario::internal::FaultEffect;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{ComponentState, FaultRecord, Link, StateChange, StepOutcome};
use harness_scenario::{Action, FaultAction, Programs, ResolvedTarget, Target};
use harness_sim::Event;

use super::{Finding, Tracer, state};
use crate::base::topology::API_BALANCER;

/// The seconds by which the records of one instant can differ.
pub(super) const INSTANT: f64 = 0.005;
/// The seconds in which the programs of a machine start when it has power again.
const BOOT_TIME: f64 = 2.0;
/// The seconds without an event that end a series of them. A program reports most failures once a minute.
const SERIES_PAUSE: f64 = 130.0;
/// The seconds for which a connection can lag after a fault: TCP retransmits with a back-off.
pub(super) const LAG: f64 = 30.0;

/// The share of the time of a request below which a delay does not explain its failure.
const DELAY_SHARE_MIN: f64 = 0.01;
/// The number of times that a connection and a request cross a path.
pub(super) const CROSSINGS: f64 = 4.0;
/// The seconds until TCP first retransmits a packet.
const RETRANSMISSION_TIME: f64 = 0.2;
/// A generous estimate of the number of packets that one request sends over a path.
const PACKETS_MAX: f64 = 50.0;

/// One end of a path.
#[derive(Clone, Copy)]
pub(super) struct Party<'p> {
    pub machine: &'p str,
    /// The kinds of programs that it is; none for the machine's own traffic.
    pub programs: &'p [Programs],
}

/// Returns the test for the events that have a value in a field.
pub(super) fn with_field(name: &str, value: &str) -> impl Fn(&Event) -> bool + Copy {
    move |event| event.fields.get(name).is_some_and(|it| it == value)
}

impl<'r> Tracer<'r> {
    pub(super) fn action(self, n: usize) -> Option<&'r Action> {
        self.outcome.steps[n].action_in(self.scenario)
    }

    /// Returns the action of the step that has injected a fault.
    pub(super) fn action_of(self, fault: &FaultRecord) -> Option<&'r Action> {
        self.action(fault.step_index?)
    }

    /// Returns the seconds by which a fault delays a packet or disk access; infinite if it does more than that.
    pub(super) fn delay(self, fault: &FaultRecord) -> f64 {
        match self.action_of(fault).and_then(Action::fault_effect) {
            Some(FaultEffect::Delay(by)) => by.as_secs_f64(),
            Some(FaultEffect::Loss(rate)) => {
                // Take the longest series of losses that is frequent enough to explain the failures. A request meets
                // it once, but meets a latency at each crossing.
                let losses = (self.failed_share / PACKETS_MAX).log(rate.probability()).floor();
                RETRANSMISSION_TIME * (losses.exp2() - 1.0) / CROSSINGS
            }
            _ => f64::INFINITY,
        }
    }

    /// Returns the shortest time in seconds after which a request fails.
    pub(super) fn time_limit(self) -> f64 {
        let workload = &self.scenario.workload;
        let limits = workload.journeys.iter().filter_map(|it| it.latency);
        limits.fold(workload.patience, Ord::min).as_secs_f64()
    }

    /// Returns the faults that are active within a period, and large enough to fail a request.
    pub(super) fn faults(self, (from, to): (f64, f64)) -> impl Iterator<Item = &'r FaultRecord> {
        let least = self.time_limit() * DELAY_SHARE_MIN;
        let all = self.outcome.faults.iter();
        let harmful = all.filter(move |it| {
            it.effects > 0 && self.delay(it) >= least && self.has_part(&it.targets)
        });
        harmful.filter(move |it| it.start <= to && it.end.is_none_or(|end| end >= from))
    }

    /// Returns whether a change of these machines can reach a request.
    pub(super) fn has_part(self, machines: &[String]) -> bool {
        self.tied
            .is_none_or(|all| machines.is_empty() || machines.iter().any(|it| all.contains(it)))
    }

    /// Returns the steps that ran, with their actions.
    pub(super) fn steps(
        self,
    ) -> impl DoubleEndedIterator<Item = (usize, &'r StepOutcome, &'r Action)> {
        let all = self.outcome.steps.iter().enumerate().filter(move |(_, it)| {
            it.taken && it.result.may_matter() && self.has_part(&it.machines)
        });
        all.filter_map(move |(n, step)| Some((n, step, self.action(n)?)))
    }

    /// Returns the last action of the step `n` up to a time.
    pub(super) fn step(self, n: usize, time: f64) -> Option<Link> {
        let mut entries = self.outcome.timeline.iter().enumerate();
        let (entry, own) = entries.rfind(|(_, it)| {
            it.step == Some(n)
                && it.at <= time + INSTANT
                && it.kind.strip_prefix("step.") == Some(&self.outcome.steps[n].action)
        })?;
        Some(Link {
            at: own.at,
            kind: own.kind.clone(),
            text: String::new(),
            entry: Some(entry),
            step: Some(n),
        })
    }

    /// Returns the steps with some actions after a time.
    pub(super) fn later(self, time: f64, is_wanted: impl Fn(&Action) -> bool) -> Vec<Link> {
        let all = self.steps().filter(|(.., action)| is_wanted(action));
        all.filter_map(|(n, ..)| self.step(n, self.end + LAG)).filter(|it| it.at > time).collect()
    }

    /// Returns the last step with some action before a time.
    pub(super) fn last_step(self, time: f64, is_wanted: impl Fn(&Action) -> bool) -> Option<Link> {
        let all = self.steps().filter(|(.., action)| is_wanted(action));
        all.filter_map(|(n, ..)| self.step(n, time))
            .max_by(|one, other| one.at.total_cmp(&other.at))
    }

    /// Returns the last step with some action that runs at a time, or did `lag` seconds before, with its end.
    pub(super) fn running(
        self,
        time: f64,
        lag: f64,
        is_wanted: impl Fn(&Action) -> bool,
    ) -> Option<Finding> {
        let runs = |step: &StepOutcome| {
            step.decided_at() <= time && step.ended.is_none_or(|end| end + lag >= time)
        };
        let (n, step, _) =
            self.steps().rfind(|(_, step, action)| runs(step) && is_wanted(action))?;
        Some(
            Finding::of(self.step(n, time)?).relieved_by(step.ended.map(|end| self.ending(n, end))),
        )
    }

    /// Returns what ends a fault or an action of the step `n` at a time: a repair, a rule, or its duration.
    pub(super) fn ending(self, n: usize, at: f64) -> Link {
        let repairs = |it: &Action| it.fault_effect() == Some(FaultEffect::Repair);
        let is_off = matches!(self.action(n), Some(Action::Fault(FaultAction::PowerOff(_))));
        let lag = if is_off { BOOT_TIME } else { INSTANT };
        let repair = self.last_step(at, repairs).filter(|it| at - it.at < lag);
        let rule = || {
            self.event(kinds::RULE_ENDED, (at - INSTANT, at + INSTANT), |_| true)
                .map(|it| self.link(it))
        };
        repair.or_else(rule).unwrap_or_else(|| {
            let text = match self.outcome.steps[n].keyword() {
                "disk-full" => "the disk has room again".to_owned(),
                fault => format!("the {} is over", fault.replace('-', " ")),
            };
            Link { step: Some(n), ..state(at, "over", text) }
        })
    }

    /// Returns the step that has injected a fault, with the end of the fault.
    pub(super) fn fault(self, fault: &FaultRecord) -> Option<Finding> {
        let n = fault.step_index?;
        let end =
            fault.end.filter(|end| *end > fault.start + INSTANT).map(|end| self.ending(n, end));
        Some(Finding::of(self.step(n, fault.start)?).relieved_by(end))
    }

    /// Returns the step that has changed the state of a process or a machine, with the end of that state.
    pub(super) fn author(self, change: &StateChange) -> Option<Finding> {
        let is_hit = |n: &usize| self.outcome.steps[*n].machines.contains(&change.machine);
        let faults = self.outcome.faults.iter().filter(|it| (it.start - change.at).abs() < INSTANT);
        let is_fault = |it: &Action| matches!(it, Action::Fault(_));
        let announced =
            || self.last_step(change.at, is_fault).filter(|it| change.at - it.at < INSTANT)?.step;
        let n = faults.filter_map(|it| it.step_index).chain(announced()).find(is_hit)?;
        let mut later = self.outcome.state_changes.iter().filter(|it| it.at > change.at);
        let next =
            later.find(|it| (&it.machine, &it.process) == (&change.machine, &change.process));
        let end =
            next.filter(|_| change.state != ComponentState::Failed).map(|it| self.ending(n, it.at));
        Some(Finding::of(self.step(n, change.at)?).relieved_by(end))
    }

    /// Returns the change that has put a process, or with an empty name a machine, into a state within a period.
    pub(super) fn entered(
        self,
        (machine, process): (&str, &str),
        wanted: ComponentState,
        (from, to): (f64, f64),
    ) -> Option<&'r StateChange> {
        // The process of a real container is `NAMESPACE/POD/CONTAINER`.
        let is_own = |name: &str| {
            let of_pod = name.split_once('/').and_then(|it| it.1.split_once('/'));
            name == process
                || of_pod.is_some_and(|(pod, rest)| pod == process && !rest.contains(' '))
        };
        let own = self
            .outcome
            .state_changes
            .iter()
            .rev()
            .filter(|it| it.at <= to && it.machine == machine && is_own(&it.process));
        for change in own {
            if change.state == wanted {
                return Some(change);
            } else if change.at <= from {
                break;
            }
        }
        None
    }

    /// Returns the worst fault of the path between two parties within a period.
    pub(super) fn path_fault(
        self,
        one: Party,
        other: Party,
        period: (f64, f64),
    ) -> Option<Finding> {
        let lies_between = |fault: &&FaultRecord| {
            let Some(mut action) = self.action_of(fault).cloned() else {
                return false;
            };
            let targets = action.targets_mut();
            let ([a, b], [sources, destinations]) = (&fault.targets[..], &targets[..]) else {
                return false;
            };
            let fits = |x: Party, y: Party| {
                (x.machine == a && y.machine == b || x.machine == b && y.machine == a)
                    && self.covers(sources, x)
                    && self.covers(destinations, y)
            };
            fits(one, other) || fits(other, one)
        };
        let (slow, others): (Vec<_>, Vec<_>) =
            self.faults(period).filter(lies_between).partition(|it| {
                matches!(self.action_of(it), Some(Action::Fault(FaultAction::SlowLink(..))))
            });
        // A later latency replaces an earlier one.
        let worst = self.worst(others.into_iter().chain(slow.last().copied()));
        self.fault(worst.filter(|it| self.delay(it) >= self.least_delay)?)
    }

    /// Returns the last of the faults with the longest delay.
    pub(super) fn worst(
        self,
        faults: impl IntoIterator<Item = &'r FaultRecord>,
    ) -> Option<&'r FaultRecord> {
        faults.into_iter().max_by(|one, other| self.delay(one).total_cmp(&self.delay(other)))
    }

    /// Returns why a program of a machine does not reach the API within a period: it is paused, or its path fails.
    pub(super) fn cut_off(
        self,
        place: (&str, &str),
        kind: Programs,
        period: (f64, f64),
    ) -> Option<Finding> {
        let own = Party { machine: place.0, programs: &[kind] };
        let api = Party { machine: API_BALANCER, programs: &[] };
        let paused = self.entered(place, ComponentState::Paused, period);
        paused.and_then(|it| self.author(it)).or_else(|| self.path_fault(own, api, period))
    }

    /// Whether a target selects a party, if it selects its machine.
    fn covers(self, target: &Target, party: Party) -> bool {
        fn selects(target: &ResolvedTarget, party: Party) -> bool {
            match target {
                ResolvedTarget::Programs(Programs::Pod(_), _) => {
                    party.programs.contains(&Programs::Pods)
                }
                ResolvedTarget::Programs(programs, _) => party.programs.contains(programs),
                ResolvedTarget::Several(all) => all.iter().any(|it| selects(it, party)),
                _ => true,
            }
        }
        // The target of a rule is known only by the machines of its fault.
        target.text().contains("$(")
            || selects(&target.select(&self.outcome.settings, &self.scenario.cluster.zones), party)
    }

    pub(super) fn time_of(self, event: &Event) -> f64 {
        self.scenario.calendar.offset_of(harness_env::WallTime(event.wall))
    }

    /// Returns the events of a kind.
    pub(super) fn all(self, kind: &str) -> &'r [(f64, &'r Event)] {
        self.events.get(kind).map_or(&[], Vec::as_slice)
    }

    /// Returns the last wanted event of a kind within a period.
    pub(super) fn event(
        self,
        kind: &str,
        (from, to): (f64, f64),
        is_wanted: impl Fn(&Event) -> bool,
    ) -> Option<(f64, &'r Event)> {
        self.all(kind)
            .iter()
            .copied()
            .rfind(|(at, event)| (from..=to).contains(at) && is_wanted(event))
    }

    /// Returns the first event of a series that is going on at a time.
    pub(super) fn series(
        self,
        kind: &str,
        time: f64,
        is_wanted: impl Fn(&Event) -> bool,
    ) -> Option<Link> {
        let mut first = self.event(kind, (time - SERIES_PAUSE / 2.0, time + 1.0), &is_wanted)?;
        while let Some(earlier) =
            self.event(kind, (first.0 - SERIES_PAUSE, first.0 - INSTANT), &is_wanted)
        {
            first = earlier;
        }
        Some(self.link(first))
    }

    /// As [`Tracer::series`], for the events about a service or its pods.
    pub(super) fn series_of(self, kind: &str, service: &str, time: f64) -> Option<Link> {
        self.series(kind, time, |event| self.is_about(event, service))
    }

    pub(super) fn is_about(self, event: &Event, service: &str) -> bool {
        let named = event.fields.get("service").and_then(|it| it.rsplit('/').next());
        let of_pod = || {
            self.objects
                .pods
                .iter()
                .find(|pod| Some(&pod.key) == event.fields.get("pod"))
                .map(|pod| &*pod.service)
        };
        named.or_else(of_pod) == Some(service)
    }

    /// Returns an event as a link. The timeline may have only the first event of its series.
    pub(super) fn link(self, (at, event): (f64, &Event)) -> Link {
        let owner = |pod: Option<&String>| {
            pod.map(|pod| pod.rsplit_once('-').map_or(&**pod, |it| it.0).to_owned())
        };
        let entry = self.outcome.timeline.iter().rposition(|it| {
            it.kind == event.kind
                && it.at <= at
                && ["service", "node", "client", "write"]
                    .iter()
                    .all(|name| it.fields.get(*name) == event.fields.get(*name))
                && owner(it.fields.get("pod")) == owner(event.fields.get("pod"))
        });
        let text = if entry.is_some() { String::new() } else { event.message.clone() };
        Link { entry, ..state(at, &event.kind, text) }
    }

    /// Returns the step, the autoscaler or the real program that has written an object within a period.
    pub(super) fn writer(self, resource: &str, key: &str, (from, at): (f64, f64)) -> Option<Link> {
        let (namespace, name) = key.split_once('/').unwrap_or(("", key));
        let is_scaled = |it: &Event| {
            resource != "pods"
                && resource != "services"
                && it.fields.get("service").is_some_and(|it| it == name)
        };
        let is_written = |it: &Event| {
            let object = it.fields.get("object").and_then(|it| it.split_once('/'));
            object.is_some_and(|(kind, own)| {
                own == name && resource.starts_with(kind.trim_end_matches('y'))
            })
        };
        let near = (at - 1.0, at + 1.0);
        let event = self.event(kinds::POD_AUTOSCALED, near, is_scaled).or(self.event(
            kinds::PROGRAM_WROTE,
            near,
            is_written,
        ));
        let write = self.writes.iter().rfind(|it| {
            (from..=at).contains(&it.at)
                && ((it.resource == resource && it.key == key)
                    || (it.is_deletion && it.resource == "namespaces" && it.key == namespace))
        });
        match (event, write) {
            (Some(event), _) if write.is_none_or(|it| at - it.at > 1.0) => Some(self.link(event)),
            (_, write) => {
                let write = write?;
                let has_number = |step: &StepOutcome| {
                    step.planned_in(self.scenario).is_some_and(|it| it.number == write.step)
                };
                let n = self
                    .outcome
                    .steps
                    .iter()
                    .rposition(|it| it.decided_at() <= write.at + INSTANT && has_number(it))?;
                self.step(n, write.at)
            }
        }
    }
}
