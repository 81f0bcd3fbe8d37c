//! Repairs a random schedule for real programs, so that it has no fault that cannot have an effect.
//!
//! The schedule alone shows when a machine is down and when an election is likely. A fault on a role that is probably
//! vacant moves to a running machine, and a fault on machines that are down is dropped.

use harness_env::Rng;
use harness_scenario::{Action, FaultAction, ResolvedTarget, Scenario, Settings, Target};

use super::campaign::{is_role, machines, tables};
use super::schedule::{Injection, Schedule};

/// The seconds until a program runs again after a kill, or after its machine has power again.
const RESTART: f64 = 1.0;
/// The seconds that a cluster is assumed to need for a failover.
const FAILOVER: f64 = 4.0;

/// A period in which an injection takes machines out of the cluster.
struct Absence {
    machines: Vec<ResolvedTarget>,
    from: f64,
    until: f64,
    state: State,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum State {
    /// The program runs, but may be cut off or failing.
    Impaired,
    /// It waits for a sync.
    Stalled,
    Paused,
    Down,
}

pub(super) fn repair(
    schedule: Schedule,
    (scenario, settings): (&Scenario, &Settings),
    rng: &mut Rng,
) -> Schedule {
    let mut cluster = Cluster { scenario, settings, absences: Vec::new() };
    let injections = schedule.injections.into_iter().filter_map(|it| cluster.admit(it, rng));
    Schedule { injections: injections.collect() }
}

struct Cluster<'a> {
    scenario: &'a Scenario,
    settings: &'a Settings,
    absences: Vec<Absence>,
}

impl Cluster<'_> {
    fn machines(&self, target: &Target) -> Vec<ResolvedTarget> {
        machines(self.scenario, self.settings, target)
    }

    fn admit(&mut self, mut injection: Injection, rng: &mut Rng) -> Option<Injection> {
        let at = injection.at;
        let Some((_, first @ Action::Fault(_))) = injection.steps.first_mut() else {
            return Some(injection);
        };
        let mut targets = self.machines(first.targets_mut().first()?);
        let is_declared = self.scenario.commands.faults.iter().any(|it| it.name == injection.kind);
        if targets.iter().any(|it| is_role(self.scenario, it)) && self.is_electing(at) {
            let mut running = tables(self.scenario).concat();
            running.retain(|it| !self.is_in(State::Paused, it, at, at));
            // A declared fault is allowed only on its own target.
            targets = vec![rng.pick(&running).filter(|_| !is_declared)?.clone()];
            for (_, action) in &mut injection.steps {
                **action.targets_mut().first_mut()? = targets[0].clone().into();
            }
        }
        let end = at + injection.steps.last()?.0;
        let mut absences = Vec::new();
        for (delay, action) in &mut injection.steps {
            let Action::Fault(fault) = action else { continue };
            if let FaultAction::Partition(_, to, ..) = fault {
                self.separate(&targets, to, rng)?;
            }
            let from = at + *delay;
            let until = from + fault.lasts().unwrap_or_default().as_secs_f64();
            let all_are =
                |state, until| targets.iter().all(|it| self.is_in(state, it, from, until));
            use FaultAction::*;
            let (is_futile, absence) = match fault {
                Kill(_) | Trap(..) => {
                    (all_are(State::Down, from), Some((State::Down, from + RESTART)))
                }
                PowerOff(_) => (all_are(State::Down, from), Some((State::Down, end + RESTART))),
                Pause(..) => (all_are(State::Paused, from), Some((State::Paused, until))),
                Command(..) => {
                    (all_are(State::Down, from), Some((State::Impaired, until + RESTART)))
                }
                // The first sync outlasts the fault.
                SlowDisk(_, by, Some(time)) if *by > *time => (
                    all_are(State::Stalled, until),
                    Some((State::Stalled, from + by.as_secs_f64())),
                ),
                SlowDisk(..) | DiskFull(..) | DiskError(..) => {
                    // A power loss that follows has an effect anyway.
                    (end == at && all_are(State::Stalled, until), Some((State::Impaired, until)))
                }
                Partition(..) | PacketLoss(..) | SlowLink(..) => {
                    (all_are(State::Down, until), Some((State::Impaired, until)))
                }
                ClockSkew(..) => (all_are(State::Paused, until), None),
                PowerOn(_) | Heal | Chaos(_) | DropConnections(..) | PullError(..)
                | FlipBit(..) | TruncateFile(..) => (false, None),
            };
            if is_futile {
                return None;
            }
            let machines = targets.clone();
            absences.extend(absence.map(|(state, until)| Absence { machines, from, until, state }));
        }
        self.absences.extend(absences);
        Some(injection)
    }

    /// Makes sure that the other side of a partition has a different machine.
    fn separate(&self, from: &[ResolvedTarget], to: &mut Target, rng: &mut Rng) -> Option<()> {
        let side = self.machines(to);
        let ([one], [other]) = (from, &side[..]) else { return Some(()) };
        let mut others = tables(self.scenario).concat();
        others.retain(|it| it != other);
        if one == other {
            *to = rng.pick(&others)?.clone().into();
        } else if is_role(self.scenario, one) {
            *to = ResolvedTarget::Several(vec![other.clone(), rng.pick(&others)?.clone()]).into();
        }
        Some(())
    }

    /// Returns whether a machine can be at least in this state for a whole period. A role can be any machine.
    fn is_in(&self, state: State, machine: &ResolvedTarget, from: f64, until: f64) -> bool {
        let is_same = |it: &ResolvedTarget| it == machine || is_role(self.scenario, it);
        let covers = |it: &&Absence| it.state >= state && it.from <= from && until <= it.until;
        !is_role(self.scenario, machine)
            && self.absences.iter().filter(covers).any(|it| it.machines.iter().any(is_same))
    }

    /// Returns whether a failover has just begun, or several machines were recently absent.
    fn is_electing(&self, at: f64) -> bool {
        let mut recent = self.absences.iter().filter(|it| at < it.until + FAILOVER);
        recent.clone().map(|it| it.machines.len()).sum::<usize>() > 1
            || recent.any(|it| at < it.from + FAILOVER)
    }
}
