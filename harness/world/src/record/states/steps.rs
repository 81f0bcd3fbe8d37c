//! When each step was in force, which objects it wrote, and which network paths it broke.

use std::collections::BTreeMap;

use harness_scenario::outcome::FaultRecord;
use harness_scenario::outcome::StateKind::{Autoscaled, InForce, RuleTriggered};
use harness_scenario::outcome::event_kind::RULE_ENDED;
use harness_scenario::{
    Action, ChangeAction, FaultAction, FaultEffect, Outcome, Programs, ResolvedTarget, StepTrigger,
    SystemKind, Target,
};
use mini_apiserver::rest_client::accessors::split;
use serde_json::Value;

use super::Run;
use super::facts::{Fact, Id, OPEN, Otherwise, Period, sole};
use crate::record::telemetry::Write;

/// A handshake and a request cross their path this many times.
const CROSSINGS: f64 = 4.0;

/// One end of a path: a machine, and the kinds of program that the process on it belongs to.
pub type Party<'p> = (&'p str, &'p [Programs]);
/// The faults that affected packets, by the machines at both ends.
pub type Paths<'r> = BTreeMap<&'r str, BTreeMap<&'r str, Vec<&'r FaultRecord>>>;

pub fn paths(outcome: &Outcome) -> Paths<'_> {
    let mut paths = Paths::new();
    for fault in outcome.faults.iter().filter(|it| it.effects > 0) {
        if let [from, to] = &fault.targets[..] {
            paths.entry(from).or_default().entry(to).or_default().push(fault);
        }
    }
    paths
}

impl<'r> Run<'r> {
    /// Adds a fact for each time that a step acted, and for the trigger of a rule.
    pub(super) fn add_steps(&mut self) {
        let records = self.records;
        for (n, step) in records.outcome.steps.iter().enumerate() {
            let Some(planned) =
                step.planned_in(records.scenario).filter(|_| step.result.may_matter())
            else {
                continue;
            };
            let own = |kind: &str| {
                records.events(kind).filter(|it| it.1.process_id == step.process_id).map(|it| it.0)
            };
            for at in own(&format!("step.{}", step.action)) {
                let lifted = own(RULE_ENDED).find(|end| *end > at);
                let trigger = planned.rule.as_ref().filter(|it| it.when != "true").map(|rule| {
                    let period = (at - rule.delay.as_secs_f64(), lifted.unwrap_or(at));
                    Fact::new(RuleTriggered, &step.actor, period).detail(&rule.describe())
                });
                let is_forced = planned.trigger(&records.outcome.settings) == StepTrigger::Always;
                let trigger = trigger.filter(|_| !is_forced).map(|it| self.facts.add(it));
                let end = self.end_of(n, &planned.action, at, lifted);
                let fact = Fact::new(InForce, step.keyword(), (at, end)).after(trigger);
                self.facts.add(Fact { step: Some(n), ..fact });
            }
        }
        for id in 0..self.facts.all.len() {
            let (fact, end) = (&self.facts[id], self.facts[id].end);
            let expiry = match self.action(fact) {
                Some(Action::Fault(fault)) => fault.lasts().map_or(OPEN, |it| it.as_secs_f64()),
                _ => 0.0,
            };
            if end < fact.start + expiry {
                self.facts.all[id].ended_by = self.repair_at(end);
            }
        }
    }

    /// Returns when the action that step `n` took at `at` stopped being in force.
    fn end_of(&self, n: usize, action: &Action, at: f64, lifted: Option<f64>) -> f64 {
        let outcome = self.records.outcome;
        let fault = match action {
            Action::Fault(FaultAction::Chaos(_)) | Action::Change(ChangeAction::Surge { .. }) => {
                return outcome.steps[n].ended.unwrap_or(OPEN);
            }
            Action::Fault(FaultAction::Command(_, _, None, _)) => return OPEN,
            Action::Fault(fault) if fault.effect() == FaultEffect::Repair => return at,
            Action::Fault(fault) if fault.effect() != FaultEffect::Damage => fault,
            _ => return OPEN,
        };
        let own = outcome.faults.iter().filter(|it| it.step_index == Some(n) && it.start == at);
        let ends = own.filter(|it| !it.targets.is_empty()).map(|it| it.end.unwrap_or(OPEN));
        ends.filter(|end| *end > at).reduce(f64::max).unwrap_or_else(|| {
            let heal = self.records.events("step.heal").map(|it| it.0).find(|it| *it > at);
            let expiry = fault.lasts().map(|it| at + it.as_secs_f64());
            [heal, expiry, lifted].into_iter().flatten().fold(OPEN, f64::min)
        })
    }

    pub(super) fn action(&self, fact: &Fact) -> Option<&'r Action> {
        self.records.outcome.steps[fact.step?].action_in(self.records.scenario)
    }

    pub(super) fn acts_on(&self, step: &Fact, machine: &str) -> bool {
        step.step
            .is_some_and(|n| self.records.outcome.steps[n].machines.iter().any(|it| it == machine))
    }

    /// Returns the repair that ran at this very instant. A repair ends its faults synchronously.
    pub(super) fn repair_at(&self, at: f64) -> Option<Id> {
        sole(self.facts.find(&[InForce], (at, at), |it| {
            self.action(it).and_then(Action::fault_effect) == Some(FaultEffect::Repair)
        }))
    }

    /// Returns the latest action of step `n` up to a time.
    fn step_at(&self, n: usize, time: f64) -> Option<Id> {
        let own = |until| self.facts.find(&[InForce], (f64::MIN, until), |it| it.step == Some(n));
        // Some steps announce what they have written afterwards.
        own(time).pop().or_else(|| own(OPEN).first().copied())
    }

    /// Returns the steps that sent the wanted writes, in order.
    pub(super) fn writers(&self, is_wanted: impl Fn(&Write) -> bool) -> Vec<Id> {
        let records = self.records;
        let step = |write: &Write| {
            let n = records.outcome.steps.iter().position(|step| {
                step.planned_in(records.scenario).is_some_and(|it| it.number == write.step)
            })?;
            self.step_at(n, write.at)
        };
        records.writes.iter().filter(|it| is_wanted(it)).filter_map(step).collect()
    }

    /// Returns who committed the version of an object at `at`, which replaced that of `before`.
    pub(super) fn writer(&self, resource: &str, key: &str, (before, at): Period) -> Option<Id> {
        let namespace = split(key).0;
        let mut steps = self.writers(|it| {
            (before..=at).contains(&it.at)
                && (it.resource == resource && it.key == key)
                && (resource != "pods" || it.is_deletion)
        });
        // A step that had its response earlier wrote something else.
        steps.retain(|id| {
            let ended = self.facts[*id].step.and_then(|n| self.records.outcome.steps[n].ended);
            ended.is_none_or(|end| end >= at)
        });
        let programs = || {
            let requests = self.records.real.writes.iter().zip(&self.facts.program_writes);
            let own = requests.filter(|(it, _)| {
                (it.in_flight.0..=it.in_flight.1).contains(&at)
                    && (it.resource == resource && it.key == key)
            });
            let object = format!("{resource}/{key}");
            let scaled = self.facts.find(&[Autoscaled], (at, at), |it| it.process == object);
            scaled.otherwise(|| own.map(|it| *it.1).collect())
        };
        let all = steps.otherwise(programs).otherwise(|| {
            self.writers(|it| {
                (before..=at).contains(&it.at)
                    && it.is_deletion
                    && (it.resource == "namespaces" && it.key == namespace)
            })
        });
        sole(all.iter().map(|id| (self.facts[*id].step, &self.facts[*id].subject)))?;
        all.last().copied()
    }

    /// Returns who made the last change of an object within a period that `matters`.
    pub(super) fn last_writer(
        &self,
        (resource, key): (&'static str, &str),
        (from, to): Period,
        matters: impl Fn(&Value, &Value) -> bool,
    ) -> Option<Id> {
        let versions = self.records.objects.history(resource, key);
        let before = |n: usize| n.checked_sub(1).map(|n| &versions[n]);
        let n = (0..versions.len()).rfind(|n| {
            let old = before(*n).map_or(&Value::Null, |it| &it.object["spec"]);
            (from..=to).contains(&versions[*n].at) && matters(old, &versions[*n].object["spec"])
        })?;
        self.writer(resource, key, (before(n).map_or(f64::MIN, |it| it.at), versions[n].at))
    }

    /// Returns the steps that block a path within a period, or delay a request by `waited` seconds.
    pub(super) fn path(&self, one: Party, other: Party, period: Period, waited: f64) -> Vec<Id> {
        let mut found = Vec::new();
        for (from, to) in [(one, other), (other, one)] {
            let faults = self.paths.get(from.0).and_then(|it| it.get(to.0)).into_iter().flatten();
            let active =
                faults.filter(|it| it.start <= period.1 && it.end.is_none_or(|at| at > period.0));
            found.extend(active.filter_map(|fault| {
                let id = self.step_at(fault.step_index?, fault.start)?;
                let mut action = self.action(&self.facts[id])?.clone();
                let is_enough = match action.fault_effect()? {
                    FaultEffect::Delay(by) => by.as_secs_f64() * CROSSINGS >= waited,
                    FaultEffect::Loss(rate) => rate.probability() >= 1.0,
                    _ => fault.blocks_packets(),
                };
                let is_between = match &action.targets_mut()[..] {
                    [a, b] => self.selects(a, from.1) && self.selects(b, to.1),
                    _ => true,
                };
                (is_enough && is_between).then_some(id)
            }));
        }
        found
    }

    /// Returns whether a target selects a process of these kinds, given that it selects the machine.
    pub(super) fn selects(&self, target: &Target, kinds: &[Programs]) -> bool {
        fn selects(target: &ResolvedTarget, kinds: &[Programs]) -> bool {
            match target {
                ResolvedTarget::Programs(programs, _) => kinds.contains(programs),
                ResolvedTarget::Several(all) => all.iter().any(|it| selects(it, kinds)),
                _ => true,
            }
        }
        let (scenario, text) = (self.records.scenario, target.text());
        if text.contains("$(") {
            // Only the literal part of a rule's target is known after the run.
            let service = text.strip_prefix("service ").and_then(|it| it.split(' ').next());
            let service = service.filter(|it| !it.contains("$("));
            return service.is_none_or(|it| kinds.contains(&Programs::Service(it.to_owned())));
        }
        scenario.world != SystemKind::Kubernetes
            || selects(
                &target.select(&self.records.outcome.settings, &scenario.cluster.zones),
                kinds,
            )
    }
}
