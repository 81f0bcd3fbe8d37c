//! The record of everything that steps have injected or will inject. `heal` ends all of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_scenario::{Action, FaultAction, FaultDuration, ResolvedTarget, Target};
use harness_sim::{FaultId, Process};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

use super::FaultInjector;
use crate::base::wording::join_names;

/// Faults that begin and end together.
pub(super) enum Injection {
    /// Faults of links, disks or clocks.
    Faults(Vec<FaultId>),
    /// Paused processes.
    Pause(Vec<Process>),
    /// A fault of the registry.
    Pulls(u64),
    /// A command that has run on these machines.
    Command { machines: Vec<String>, undo: String },
}

/// What one activation of a rule has injected.
#[derive(Default)]
pub(super) struct Own {
    keys: Vec<u64>,
    without_power: Vec<String>,
    /// The first target of its fault, for a sentence.
    subject: String,
}

/// The faults that have not ended. The simulator itself knows the machines without power and the
/// dropped connections.
#[derive(Default)]
pub(super) struct Record {
    /// The step that waits for the end receives the gaps between acts. Dropping the sender wakes it.
    active: BTreeMap<u64, (Injection, mpsc::UnboundedSender<Duration>)>,
    next: u64,
    /// The machines without power, with the target that selected each.
    pub cut: Vec<(ResolvedTarget, String)>,
    /// How long each `power-off` has waited for its role, until its `power-on` asks.
    pub delays: Vec<(Target, oneshot::Receiver<Duration>)>,
    /// Each [`Plan`] has a receiver, and `heal` sends.
    plans: watch::Sender<()>,
}

/// The right to inject faults later. The next `heal` withdraws it.
#[derive(Clone)]
pub struct Plan(watch::Receiver<()>);

impl Plan {
    /// Waits until `at` and returns true, or returns false as soon as the plan is withdrawn.
    pub async fn holds_until(&self, at: Instant) -> bool {
        let mut heals = self.0.clone();
        // A time that has come must not wait for the next tick of the timers.
        if at > Instant::now() {
            let _ = timeout_at(at, heals.changed()).await;
        }
        self.0.has_changed().is_ok_and(|is_healed| !is_healed)
    }
}

impl FaultInjector {
    /// Registers that a step will inject faults later, until the plan is dropped.
    pub fn plan(&self) -> Plan {
        Plan(self.record.lock().plans.subscribe())
    }

    /// Returns a clone whose faults [`FaultInjector::end_own`] ends.
    pub(crate) fn with_own_record(&self) -> Self {
        FaultInjector { own: Some(Arc::default()), ..self.clone() }
    }

    /// Notes a fault that is about to begin.
    pub(super) fn note_own(&self, fault: &FaultAction) {
        let Some(own) = &self.own else { return };
        if let FaultAction::PowerOff(target) = fault {
            own.lock().without_power.extend(self.with_power(target));
        }
        if let Some(target) = Action::Fault(fault.clone()).targets_mut().first() {
            own.lock().subject = join_names(&self.labels(target));
        }
    }

    /// Ends the faults of this clone. Returns what they have affected, if any was active.
    pub(crate) fn end_own(&self) -> Option<String> {
        let Own { mut keys, mut without_power, subject } =
            std::mem::take(&mut *self.own.as_ref()?.lock());
        keys.retain(|key| self.record.lock().active.contains_key(key));
        without_power.retain(|machine| !self.world.has_power(machine));
        keys.iter().for_each(|key| self.end(*key));
        self.power_on(&without_power);
        (!keys.is_empty() || !without_power.is_empty()).then_some(subject)
    }

    /// Records faults that have begun. Returns when they have ended, or at once without a duration.
    pub(super) async fn hold(&self, injection: Injection, duration: FaultDuration) {
        if let Injection::Pause(paused) = &injection {
            for (name, pod) in &*self.pods.lock() {
                if paused.iter().any(|it| it.id == pod.process.id) {
                    let place = [pod.machine.clone(), name.clone()];
                    crate::record::telemetry::paused(&pod.process, place, pod.service.is_empty());
                }
            }
        }
        let (sender, mut gaps) = mpsc::unbounded_channel();
        let key = {
            let mut record = self.record.lock();
            record.next += 1;
            let key = record.next;
            record.active.insert(key, (injection, sender));
            key
        };
        self.own.iter().for_each(|own| own.lock().keys.push(key));
        let Some(duration) = duration else { return };
        let mut ends = Instant::now() + duration;
        while let Ok(gap) = timeout_at(ends, gaps.recv()).await {
            let Some(gap) = gap else { return };
            ends -= gap.min(ends.saturating_duration_since(Instant::now()));
        }
        self.end(key);
    }

    /// Counts the gap between two acts towards the durations of the active faults.
    pub fn skip(&self, gap: Duration) {
        for (_, step) in self.record.lock().active.values() {
            // Nothing waits for the end of a fault without a duration.
            let _ = step.send(gap);
        }
    }

    fn end(&self, key: u64) {
        let ended = self.record.lock().active.remove(&key);
        match ended {
            Some((Injection::Faults(ids), _)) => ids.into_iter().for_each(|id| self.world.end(id)),
            Some((Injection::Pause(processes), _)) => {
                let still_paused = self.paused();
                let is_free = |one: &&Process| still_paused.iter().all(|other| other.id != one.id);
                processes.iter().filter(is_free).for_each(|process| self.world.resume(process));
            }
            Some((Injection::Pulls(number), _)) => self.registry.end_fault(number),
            Some((Injection::Command { machines, undo }, _)) => self.undo(machines, &undo),
            None => {}
        }
    }

    fn paused(&self) -> Vec<Process> {
        let record = self.record.lock();
        let all = record.active.values().flat_map(|(injection, _)| match injection {
            Injection::Pause(processes) => &processes[..],
            _ => &[],
        });
        all.filter(|process| process.is_alive()).cloned().collect()
    }

    fn fault_ids(&self) -> Vec<FaultId> {
        let record = self.record.lock();
        let all = record.active.values().flat_map(|(injection, _)| match injection {
            Injection::Faults(ids) => &ids[..],
            _ => &[],
        });
        all.copied().collect()
    }

    fn without_power(&self) -> Vec<String> {
        let names = self.hosts().map(|host| host.name.clone());
        names.filter(|name| !self.world.has_power(name)).collect()
    }

    /// Whether a machine has no power, a program is paused, a connection is dropped, pulls fail or a command is not undone.
    fn is_anything_stopped(&self) -> bool {
        let is_command = |(it, _): &(Injection, _)| matches!(it, Injection::Command { .. });
        let has_commands = self.record.lock().active.values().any(is_command);
        has_commands
            || !self.without_power().is_empty()
            || !self.paused().is_empty()
            || self.world.has_dropped_connections()
            || self.registry.has_faults()
    }

    /// Whether a fault is active or a machine has no power.
    pub fn has_active_faults(&self) -> bool {
        !self.fault_ids().is_empty() || self.is_anything_stopped()
    }

    /// Whether a fault is planned, or one is active that has had an effect so far.
    pub(super) fn needs_healing(&self) -> bool {
        let ids = self.fault_ids();
        let is_planned = self.record.lock().plans.receiver_count() > 0;
        let mut harmful = self.world.faults().into_iter().filter(|fault| fault.effects > 0);
        is_planned || self.is_anything_stopped() || harmful.any(|fault| ids.contains(&fault.id))
    }

    /// Ends all faults, withdraws all plans and restores the power of all machines.
    pub fn heal(&self) {
        let keys: Vec<u64> = {
            let record = self.record.lock();
            record.plans.send_replace(());
            record.active.keys().copied().collect()
        };
        keys.into_iter().for_each(|key| self.end(key));
        self.world.restore_connections();
        self.power_on(&self.without_power());
    }
}
