//! Injects faults into the machines of a cluster and ends them.
//!
//! A fault can target the machines of etcd and, at the bank, masters and workers. The other machines
//! represent services of other providers, which span zones. Of these, only the network path to the
//! load balancer of the apiservers can fail.
//!
//! A kill or a pause concerns the supervised programs of a machine: etcd, the three programs of a
//! master, or a kubelet. Pods run on without their kubelet. A power loss ends all processes.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use harness_env::Lock;
use harness_sim::{Fault, FaultId, Link, Process, Side, World};
use tokio::time::sleep;

use super::etcd::Etcd;
use super::leaders::Leaders;
use super::topology::{API_BALANCER, Host};
use super::unit::{SupervisedMachine, Unit};
use harness_scenario::{
    Action, FaultAction, FaultDuration, ResolvedTarget, Settings, Target, describe_duration,
};

/// Injects faults. Clones share their state.
#[derive(Clone)]
pub struct FaultInjector {
    world: World,
    etcd: Arc<Etcd>,
    leaders: Leaders,
    others: Arc<[SupervisedMachine]>,
    zones: Arc<[String]>,
    settings: Settings,
    active: Arc<Lock<Vec<FaultId>>>,
}

impl FaultInjector {
    /// Faults for the members of `etcd` and for the `others`.
    pub fn new(
        world: World,
        etcd: Arc<Etcd>,
        leaders: Leaders,
        others: Vec<SupervisedMachine>,
        zones: &[String],
        settings: &Settings,
    ) -> Self {
        let (others, zones, settings) = (others.into(), zones.into(), settings.clone());
        FaultInjector { world, etcd, leaders, others, zones, settings, active: Arc::default() }
    }

    fn members(&self) -> Vec<&Host> {
        self.etcd.members().into_iter().map(|n| &self.etcd.hosts()[n]).collect()
    }

    /// All machines that a fault can target, including those without a member.
    fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.etcd.hosts().iter().chain(self.others.iter().map(|other| &other.host))
    }

    /// The machines that a target selects at this moment; empty if there are none.
    pub fn machines(&self, target: &Target) -> Vec<String> {
        self.select(target.select(&self.settings, &self.zones))
    }

    fn select(&self, target: ResolvedTarget) -> Vec<String> {
        let members = self.members();
        let powered = |host: &&&Host| self.world.has_power(&host.name);
        let of_kind = |kind: &str| {
            let others = self.others.iter().map(|other| other.host.name.clone());
            let is_of_kind = |name: &String| name.split('-').next() == Some(kind);
            others.filter(is_of_kind).collect::<Vec<_>>()
        };
        let one = |kind: &str, n: u32| {
            let name = format!("{kind}-{n}");
            let exists = self.hosts().any(|host| host.name == name);
            exists.then_some(name)
        };
        let members_of = |zone: &str| members.iter().filter(|host| host.zone == zone).count();
        let all_of = |zone: &str| {
            let others = self.others.iter().map(|other| &other.host);
            let all = members.iter().copied().chain(others);
            let in_zone = all.filter(|host| host.zone == zone);
            in_zone.map(|host| host.name.clone()).collect::<Vec<_>>()
        };
        let leader = self.leader();
        match target {
            ResolvedTarget::All => {
                let others = self.others.iter().map(|other| &other.host);
                members.into_iter().chain(others).map(|host| host.name.clone()).collect()
            }
            ResolvedTarget::AllMembers => members.iter().map(|host| host.name.clone()).collect(),
            ResolvedTarget::AllMasters => of_kind("master"),
            ResolvedTarget::AllNodes => of_kind("node"),
            ResolvedTarget::LoadBalancer => vec![API_BALANCER.to_owned()],
            ResolvedTarget::Several(targets) => {
                let mut all: Vec<String> = Vec::new();
                for name in targets.into_iter().flat_map(|target| self.select(target)) {
                    if !all.contains(&name) {
                        all.push(name);
                    }
                }
                all
            }
            ResolvedTarget::Zone(zone) => all_of(&zone),
            ResolvedTarget::LargestZone => {
                let fullest = self.zones.iter().rev().max_by_key(|zone| members_of(zone));
                fullest.map(|zone| all_of(zone)).unwrap_or_default()
            }
            ResolvedTarget::Machine(kind, n) => one(kind, n).into_iter().collect(),
            ResolvedTarget::Machines(kind, first, last) => {
                (first..=last).filter_map(|n| one(kind, n)).collect()
            }
            ResolvedTarget::Member(n) => {
                let host = self.etcd.hosts().get(n as usize - 1);
                host.map(|host| host.name.clone()).into_iter().collect()
            }
            ResolvedTarget::FirstRunning(count) => {
                let rest = members.iter().filter(powered).take(count as usize);
                rest.map(|host| host.name.clone()).collect()
            }
            ResolvedTarget::Leader => leader.into_iter().collect(),
            ResolvedTarget::Follower => {
                let mut others = members.iter().filter(powered);
                let other = others.find(|host| Some(&host.name) != leader.as_ref());
                other.map(|host| host.name.clone()).into_iter().collect()
            }
        }
    }

    /// Returns the machines that an action would affect now.
    pub fn affected(&self, action: &Action) -> Vec<String> {
        let mut action = action.clone();
        action.targets_mut().into_iter().flat_map(|target| self.machines(target)).collect()
    }

    /// The machine of the current leader.
    pub fn leader(&self) -> Option<String> {
        self.leaders.leader()
    }

    /// The index in [`Etcd::hosts`] of a machine with a member.
    pub fn host_index(&self, machine: &str) -> Option<usize> {
        self.etcd.members().into_iter().find(|n| self.etcd.hosts()[*n].name == machine)
    }

    /// Injects the fault of a step and logs it. Returns when the fault has ended, or at once if it
    /// has no duration.
    ///
    /// # Errors
    /// `fault` is `Chaos`, which only the simulation of etcd alone executes.
    pub async fn inject(&self, fault: &FaultAction, because: &str) -> Result<(), String> {
        let on = |target: &Target| self.machines(target);
        let kind = format!("step.{}", fault.name());
        let log = |text: String| tracing::info!(kind, because, "{text}");
        match fault {
            FaultAction::PowerOff(target) => {
                let machines = on(target);
                log(format!("{} without power", are(&machines)));
                self.power_off(&machines);
            }
            FaultAction::PowerOn(target) => {
                let machines = on(target);
                let is_off = |machine: &&String| !self.world.has_power(machine);
                let off: Vec<String> = machines.iter().filter(is_off).cloned().collect();
                log(match off.is_empty() {
                    true => format!("{} power already", have(&machines)),
                    false => format!("{} power again", have(&off)),
                });
                self.power_on(&off);
            }
            FaultAction::Kill(target) => {
                let machines = on(target);
                let (programs, is_one) = self.programs(&machines);
                log(format!("{programs} {} killed", if is_one { "is" } else { "are" }));
                self.kill(&machines);
            }
            FaultAction::Pause(target, duration) => {
                let machines = on(target);
                let (programs, is_one) = self.programs(&machines);
                let are = if is_one { "is" } else { "are" };
                log(format!("{programs} {are} paused for {}", format_duration(*duration)));
                self.pause(&machines, *duration).await;
            }
            FaultAction::Partition(from, to, one_way, duration) => {
                let (from, to) = (on(from), on(to));
                let (one, other) = (describe_side(&from), describe_side(&to));
                log(match one_way {
                    true => format!("a partition drops packets from {one} to {other}"),
                    false => format!("a partition separates {one} and {other}"),
                });
                self.inject_for(partition(&from, &to, *one_way), *duration).await;
            }
            FaultAction::SlowLink(from, to, by, duration) => {
                let (from, to) = (on(from), on(to));
                let (one, other) = (describe_side(&from), describe_side(&to));
                log(format!("{} more latency between {one} and {other}", format_duration(*by)));
                self.inject_for(slow_link(&from, &to, *by), *duration).await;
            }
            FaultAction::PacketLoss(from, to, rate, duration) => {
                let (from, to) = (on(from), on(to));
                let (one, other) = (describe_side(&from), describe_side(&to));
                log(format!("{rate} of the packets between {one} and {other} are lost"));
                let rate = rate.probability();
                let loss = |(from, to)| Fault::Loss { from, to, rate };
                let pairs = undirected_pairs(&from, &to).map(|(a, b)| (side(a), side(b)));
                self.inject_for(pairs.map(loss).collect(), *duration).await;
            }
            FaultAction::DropConnections(from, to) => {
                let (from, to) = (on(from), on(to));
                let (one, other) = (describe_side(&from), describe_side(&to));
                log(format!("the connections between {one} and {other} lose all packets"));
                for (a, b) in undirected_pairs(&from, &to) {
                    self.world.drop_connections(a, b);
                }
            }
            FaultAction::SlowDisk(target, by, duration) => {
                let machines = on(target);
                let (names, longer) = (join_names(&machines), format_duration(*by));
                log(format!("each disk access of {names} takes {longer} longer"));
                let slow = |machine: String| Fault::SlowDisk { machine, by: *by };
                self.inject_for(machines.into_iter().map(slow).collect(), *duration).await;
            }
            FaultAction::DiskFull(target, duration) => {
                let machines = on(target);
                log(format!("the disk of {} is full", join_names(&machines)));
                let full = |machine| Fault::FullDisk { machine };
                self.inject_for(machines.into_iter().map(full).collect(), *duration).await;
            }
            FaultAction::DiskError(target, duration) => {
                let machines = on(target);
                log(format!("the disk of {} fails", join_names(&machines)));
                let failing = |machine| Fault::FailingDisk { machine };
                self.inject_for(machines.into_iter().map(failing).collect(), *duration).await;
            }
            FaultAction::ClockSkew(target, by, duration) => {
                let machines = on(target);
                let (names, ahead) = (join_names(&machines), format_duration(*by));
                log(format!("the clock of {names} is {ahead} ahead"));
                let nanos = by.as_nanos() as i64;
                let skew = |machine| Fault::Skew { machine, nanos };
                self.inject_for(machines.into_iter().map(skew).collect(), *duration).await;
            }
            FaultAction::Heal => {
                log("all faults end, and all machines have power".to_owned());
                self.heal();
            }
            FaultAction::Chaos(_) => return Err(format!("{} is not a fault", fault.name())),
        }
        Ok(())
    }

    /// Cuts the power of machines.
    pub fn power_off(&self, machines: &[String]) {
        machines.iter().for_each(|machine| self.world.power_off(machine));
    }

    /// Restores the power of machines.
    pub fn power_on(&self, machines: &[String]) {
        machines.iter().for_each(|machine| self.world.power_on(machine));
    }

    /// The supervised processes of a machine.
    fn processes(&self, machine: &str) -> Vec<Process> {
        let member = self.host_index(machine).and_then(|n| self.etcd.process(n));
        let others = self.others.iter().filter(|other| other.host.name == machine);
        let units = others.flat_map(|other| &other.units);
        member.into_iter().chain(units.filter_map(Unit::process)).collect()
    }

    /// Describes the programs on machines; the second value says whether it is a single program.
    fn programs(&self, machines: &[String]) -> (String, bool) {
        let mut groups: Vec<(Vec<String>, Vec<String>)> = Vec::new();
        for machine in machines {
            let other = self.others.iter().find(|other| other.host.name == *machine);
            let programs: Vec<String> = match other {
                Some(other) => other.units.iter().map(|unit| unit.name().to_owned()).collect(),
                None => vec!["etcd".to_owned()],
            };
            match groups.iter_mut().find(|(known, _)| *known == programs) {
                Some((_, on)) => on.push(machine.clone()),
                None => groups.push((programs, vec![machine.clone()])),
            }
        }
        let text = groups
            .iter()
            .map(|(programs, on)| format!("{} on {}", join_names(programs), join_names(on)));
        let text = text.collect::<Vec<_>>().join("; ");
        match &groups[..] {
            [] if self.others.is_empty() => ("etcd on no machine".to_owned(), true),
            [] => ("no program".to_owned(), true),
            [(programs, _)] => (text, programs.len() == 1),
            _ => (text, false),
        }
    }

    /// Kills the supervised processes of machines.
    pub fn kill(&self, machines: &[String]) {
        for process in machines.iter().flat_map(|machine| self.processes(machine)) {
            self.world.kill(&process);
        }
    }

    /// Pauses the supervised processes of machines.
    pub async fn pause(&self, machines: &[String], duration: Duration) {
        let paused: Vec<_> = machines.iter().flat_map(|machine| self.processes(machine)).collect();
        paused.iter().for_each(|process| self.world.pause(process));
        sleep(duration).await;
        paused.iter().for_each(|process| self.world.resume(process));
    }

    /// Starts faults, and ends them after `duration`.
    pub async fn inject_for(&self, faults: Vec<Fault>, duration: FaultDuration) {
        let ids: Vec<FaultId> = faults.into_iter().map(|fault| self.world.begin(fault)).collect();
        self.active().extend(&ids);
        if let Some(duration) = duration {
            sleep(duration).await;
            ids.iter().for_each(|id| self.world.end(*id));
            self.active().retain(|id| !ids.contains(id));
        }
    }

    fn active(&self) -> MutexGuard<'_, Vec<FaultId>> {
        self.active.lock()
    }

    /// Whether a fault is active or a machine has no power.
    pub fn has_active_faults(&self) -> bool {
        let mut hosts = self.hosts();
        !self.active().is_empty() || hosts.any(|host| !self.world.has_power(&host.name))
    }

    /// Ends all faults and restores the power of all machines.
    pub fn heal(&self) {
        let active = std::mem::take(&mut *self.active());
        active.into_iter().for_each(|id| self.world.end(id));
        self.hosts().for_each(|host| self.world.power_on(&host.name));
    }
}

/// A partition between two groups of machines.
pub fn partition(from: &[String], to: &[String], one_way: bool) -> Vec<Fault> {
    pairs(from, to).map(|(from, to)| Fault::Partition { from, to, both_ways: !one_way }).collect()
}

/// Additional latency between two groups of machines.
pub fn slow_link(from: &[String], to: &[String], by: Duration) -> Vec<Fault> {
    let link = Link::with_latency(by);
    pairs(from, to).map(|(from, to)| Fault::Degrade { from, to, link }).collect()
}

/// Formats a duration: `500 ms`, `1.5 s`, and from two minutes on `17 min`.
fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        0 => format!("{} ms", duration.as_millis()),
        1..120 => format!("{} s", duration.as_millis() as f64 / 1e3),
        _ => describe_duration(duration.as_secs_f64()),
    }
}

fn side(machine: &str) -> Side {
    Side::Machine(machine.to_owned())
}

fn pairs(from: &[String], to: &[String]) -> impl Iterator<Item = (Side, Side)> {
    from.iter().flat_map(move |a| {
        let others = to.iter().filter(move |b| *b != a);
        others.map(move |b| (side(a), side(b)))
    })
}

/// Returns each pair once, also if both machines are in both groups.
fn undirected_pairs<'m>(
    from: &'m [String],
    to: &'m [String],
) -> impl Iterator<Item = (&'m str, &'m str)> {
    let mut seen = BTreeSet::new();
    let all = from.iter().flat_map(move |a| to.iter().map(move |b| (a.as_str(), b.as_str())));
    all.filter(move |(a, b)| a != b && seen.insert((*a.min(b), *a.max(b))))
}

/// Joins names with commas and "and".
pub fn join_names(machines: &[String]) -> String {
    match machines {
        [] => "no machine".to_owned(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

/// Describes the machines on one side of a path. Three or more with consecutive numbers are a range.
fn describe_side(machines: &[String]) -> String {
    let mut ranges: Vec<Vec<&str>> = Vec::new();
    let number = |name: &str| -> Option<(String, u32)> {
        let (kind, number) = name.rsplit_once('-')?;
        Some((kind.to_owned(), number.parse().ok()?))
    };
    for machine in machines {
        let is_next = |range: &&mut Vec<&str>| {
            let last = range.last().and_then(|last| number(last));
            last.is_some_and(|(kind, last)| number(machine) == Some((kind, last + 1)))
        };
        match ranges.last_mut().filter(is_next) {
            Some(range) => range.push(machine),
            None => ranges.push(vec![machine]),
        }
    }
    let describe = |range: Vec<&str>| match &range[..] {
        [API_BALANCER] => vec!["the load balancer".to_owned()],
        [first, _, .., last] => vec![format!("{first} to {last}")],
        few => few.iter().map(|name| (*name).to_owned()).collect(),
    };
    match ranges.into_iter().flat_map(describe).collect::<Vec<_>>() {
        // "and" stands between the two sides.
        parts if parts.len() > 1 => format!("({})", parts.join(", ")),
        parts => join_names(&parts),
    }
}

fn are(machines: &[String]) -> String {
    format!("{} {}", join_names(machines), if machines.len() == 1 { "is" } else { "are" })
}

fn have(machines: &[String]) -> String {
    format!("{} {}", join_names(machines), if machines.len() == 1 { "has" } else { "have" })
}

#[cfg(test)]
mod tests;
