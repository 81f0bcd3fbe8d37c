//! The schedules with a single fault, which a search of real programs tries before any random one.
//!
//! Many bugs need one fault and a system that is otherwise healthy: a stale read needs a majority that keeps writing.
//! Each fault here is long enough for a failover, and ends at 60 % of the main act, which leaves time to recover.

use std::time::Duration;

use harness_env::Rng;
use harness_env::rng::derive;
use harness_scenario::lists::distinct;
use harness_scenario::{
    Action, FaultAction, LossRate, ResolvedTarget, Scenario, Settings, SystemKind, Target,
};

use super::generators::{SECONDS_MAX, Steps};
use super::schedule::{INJECTION_PART, Injection};
use super::{campaign, real_programs};

/// The part of the main act that a fault lasts.
const LENGTH_PART: f64 = 0.4;
const SECOND: Duration = Duration::from_secs(1);

/// One fault on one target.
#[derive(Clone, Debug)]
pub struct SimpleSchedule {
    pub(super) injection: Injection,
    /// `None` if the kind of fault chooses its own machines.
    pub(super) target: Option<String>,
    /// Whether it hits all machines of a cluster, so that an outage is expected.
    pub(super) is_total: bool,
}

/// Returns the simple schedules of a scenario, the most promising first. Without real programs there are none.
pub fn simple_schedules(scenario: &Scenario, settings: &Settings) -> Vec<SimpleSchedule> {
    if !scenario.has_real_programs(settings) {
        return Vec::new();
    }
    let act = scenario.main_act().lasts_at_most().as_secs_f64();
    let length = (act * LENGTH_PART).floor().clamp(1.0, SECONDS_MAX as f64);
    let schedule = |kind: &str, target: Option<&ResolvedTarget>, (lasts, steps): (f64, Steps)| {
        let at = (act * INJECTION_PART - lasts).floor().max(0.0);
        SimpleSchedule {
            injection: Injection { kind: kind.to_owned(), at, steps },
            target: target.map(ToString::to_string),
            is_total: matches!(target, Some(ResolvedTarget::All | ResolvedTarget::Several(_))),
        }
    };
    let (generators, targets) = (real_programs::kinds(scenario, settings), targets(scenario));
    let mut ranked = Vec::new();
    for target in &targets {
        for (rank, (kind, lasts, steps)) in faults(scenario, target, length).into_iter().enumerate()
        {
            if !steps.is_empty() && generators.iter().any(|it| it.name == kind) {
                // Unless it ends the programs, a fault on all machines mostly just suspends the system.
                let is_crash = |it: &(f64, FaultAction)| {
                    matches!(it.1, FaultAction::Kill(_) | FaultAction::PowerOff(_))
                };
                let is_dull = *target == ResolvedTarget::All && !steps.iter().any(is_crash);
                let steps = steps.into_iter().map(|(at, it)| (at, Action::Fault(it))).collect();
                ranked.push(((is_dull, rank), schedule(kind, Some(target), (lasts, steps))));
            }
        }
    }
    for fault in &scenario.commands.faults {
        for target in declared_targets(scenario, settings, &fault.action) {
            let steps = campaign::declared_steps(&fault.action, &target, || length as u64);
            ranked.push((
                (false, DECLARED_RANK),
                schedule(&fault.name, Some(&target), (length, steps)),
            ));
        }
    }
    for generator in generators {
        if ranked.iter().all(|(_, known)| known.injection.kind != generator.name) {
            let mut rng = Rng::from_key(derive(0, generator.name));
            // Some generators draw a target that does not suit them.
            if let Some(mut steps) = (0..8).find_map(|_| generator.draw(&mut rng, scenario)) {
                real_programs::fit_into_act(&mut steps, scenario);
                ranked.push(((false, usize::MAX), schedule(generator.name, None, (length, steps))));
            }
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, schedule)| schedule).collect()
}

/// The place of the scenario's own faults among [`faults`].
const DECLARED_RANK: usize = 6;

/// The name of a generator, the seconds that its fault lasts, and its steps.
type Fault = (&'static str, f64, Vec<(f64, FaultAction)>);

/// Returns the faults on a target, in order of promise. One that cannot affect the target has no steps.
fn faults(scenario: &Scenario, target: &ResolvedTarget, length: f64) -> Vec<Fault> {
    use FaultAction::*;
    let (on, all) = (|| Target::from(target.clone()), || Target::from(ResolvedTarget::All));
    let time = Duration::from_secs_f64(length);
    let rate = LossRate::of_percent(30.0).expect("a valid rate");
    let lasting = |name, fault| (name, length, vec![(0.0, fault)]);
    let only_if = |is_possible: bool, (name, lasts, steps): Fault| {
        (name, lasts, if is_possible { steps } else { Vec::new() })
    };
    // With Kubernetes, only etcd members have a disk.
    let has_disk = !matches!(target, ResolvedTarget::Machine(..));
    let disk = || match (scenario.world, target) {
        (SystemKind::Kubernetes, ResolvedTarget::All) => ResolvedTarget::AllMembers.into(),
        _ => on(),
    };
    // Peers notice a frozen machine only through their TCP timeouts, so a failover takes longer.
    let frozen = (length * 1.25).floor();
    let freeze = real_programs::freeze(on(), Duration::from_secs_f64(frozen), SECOND * 2);
    let during_sync = vec![
        (0.0, SlowDisk(disk(), SECOND / 2, Some(SECOND))),
        (1.0, PowerOff(disk())),
        (2.0, PowerOn(disk())),
    ];
    vec![
        lasting("pause", Pause(on(), time)),
        lasting("isolation", Partition(on(), all(), false, Some(time))),
        only_if(on() != all(), ("freeze", frozen, freeze.map(|it| (0.0, it)).into())),
        ("kill", 1.0, vec![(0.0, Kill(on()))]),
        ("power loss", length, vec![(0.0, PowerOff(on())), (length, PowerOn(on()))]),
        only_if(has_disk, ("power loss during a sync", 2.0, during_sync)),
        only_if(has_disk, lasting("stalled disk", SlowDisk(disk(), time, Some(SECOND * 2)))),
        // On all machines, this would be the isolation again.
        only_if(on() != all(), lasting("partition", Partition(all(), on(), true, Some(time)))),
        only_if(has_disk, lasting("disk error", DiskError(disk(), Some(time)))),
        only_if(has_disk, lasting("disk full", DiskFull(disk(), Some(time)))),
        lasting("clock skew", ClockSkew(on(), SECOND * 300, Some(time))),
        lasting("packet loss", PacketLoss(on(), all(), rate, Some(time))),
        lasting("slow link", SlowLink(on(), all(), SECOND / 4, Some(time))),
        only_if(has_disk, lasting("slow disk", SlowDisk(disk(), SECOND / 2, Some(time)))),
    ]
}

/// Returns the roles, one machine of each kind that they may not stand for, and all machines.
fn targets(scenario: &Scenario) -> Vec<ResolvedTarget> {
    let (tables, roles) = (campaign::tables(scenario), &scenario.commands.roles);
    let mut targets = Vec::from_iter(roles.iter().map(|it| ResolvedTarget::Named(it.name.clone())));
    for table in &tables {
        match &table[..] {
            [ResolvedTarget::Member(_), _, ..] => {
                targets.extend([ResolvedTarget::Leader, ResolvedTarget::Follower]);
            }
            [first, ..] if roles.is_empty() || tables.len() > 1 => targets.push(first.clone()),
            _ => {}
        }
    }
    let has_kubernetes = scenario.world == SystemKind::Kubernetes;
    if has_kubernetes {
        targets.splice(..0, ["node", "master"].map(|kind| ResolvedTarget::Machine(kind, 1)));
    }
    targets.extend((has_kubernetes || tables.concat().len() > 1).then_some(ResolvedTarget::All));
    targets
}

/// Returns the targets that the `on` of a `[[fault]]` allows.
fn declared_targets(
    scenario: &Scenario,
    settings: &Settings,
    fault: &FaultAction,
) -> Vec<ResolvedTarget> {
    let machines = |target: &Target| campaign::machines(scenario, settings, target);
    let mut action = Action::Fault(fault.clone());
    let allowed = action.targets_mut().pop().map_or_default(|on| machines(on));
    let is_allowed = |target: &ResolvedTarget| {
        let mut roles = scenario.commands.roles.iter();
        let candidates = match roles.find(|it| *target == ResolvedTarget::Named(it.name.clone())) {
            Some(role) => role.on.clone(),
            None if campaign::is_role(scenario, target) => ResolvedTarget::AllMembers.into(),
            None => target.clone().into(),
        };
        allowed.contains(target) || machines(&candidates).iter().all(|it| allowed.contains(it))
    };
    let (mut all, mut own): (Vec<_>, Vec<_>) =
        targets(scenario).into_iter().filter(is_allowed).partition(|it| *it == ResolvedTarget::All);
    if own.is_empty() {
        own.extend(allowed.first().cloned());
    }
    // No system survives damage to all copies.
    if allowed.len() > 1 && matches!(fault, FaultAction::Command(..)) {
        let has_only_servers = scenario.commands.machines.iter().all(|it| it.command.is_some());
        own.push(
            all.pop().filter(|_| has_only_servers).unwrap_or(ResolvedTarget::Several(allowed)),
        );
    }
    distinct(own)
}
