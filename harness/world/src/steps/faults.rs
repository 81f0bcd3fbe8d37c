//! Injects faults into the machines of a cluster and ends them.
//!
//! A fault can target the machines of etcd and, with Kubernetes, masters and workers. The other machines
//! represent services of other providers, which span zones. Of these, only the network path to the
//! load balancer of the apiservers can fail.
//!
//! A kill or a pause concerns the supervised programs of a machine: etcd, the three programs of a
//! master, or a kubelet. Pods run on without their kubelet. A power loss ends all processes.
//! A target can also name single programs, pods included.

mod commands;
mod leases;
mod obstacles;
mod placement;
mod programs;
mod record;
mod roles;
mod state;
mod targets;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_scenario::commands::Role;
use harness_scenario::{Action, FaultAction, FaultDuration, Settings, Target};
use harness_sim::{Fault, Link, Process, Side, World};

use crate::base::unit::{SupervisedMachine, Unit};
use crate::base::wording::log_no_effect;
use crate::cluster::etcd::Etcd;
use crate::cluster::leases::Leases;
use crate::programs::{Damage, Programs};
use crate::record::leaders::Leaders;
use crate::services::pods::StartedPods;
use crate::services::pods::registry::Registry;
use harness_scenario::lists::group_by;
use record::{Injection, Own, Record};
use text::{are, describe_partition, describe_sides, format_duration, have};

pub use crate::base::wording::join_names;
pub use record::Plan;

/// Injects faults. Clones share their state.
#[derive(Clone)]
pub struct FaultInjector {
    world: World,
    etcd: Option<Arc<Etcd>>,
    programs: Option<Programs>,
    leaders: Leaders,
    leases: Leases,
    others: Arc<[SupervisedMachine]>,
    pods: StartedPods,
    zones: Arc<[String]>,
    /// The machines with commands, each with the name of its table, and all these words.
    groups: Arc<[(String, String)]>,
    named: Arc<[String]>,
    roles: Arc<[Role]>,
    /// The machines of the roles that were asked for the step of this clone.
    holders: BTreeMap<String, Vec<String>>,
    settings: Settings,
    record: Arc<Lock<Record>>,
    registry: Registry,
    /// The faults that this clone has injected, if it can end them apart from the others.
    own: Option<Arc<Lock<Own>>>,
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
        FaultInjector {
            etcd: Some(etcd),
            leaders,
            ..FaultInjector::of_machines(world, others, zones, settings)
        }
    }

    /// Faults for machines, of which none is a member of etcd.
    pub(crate) fn of_machines(
        world: World,
        machines: Vec<SupervisedMachine>,
        zones: &[String],
        settings: &Settings,
    ) -> Self {
        FaultInjector {
            world,
            etcd: None,
            programs: None,
            leaders: Leaders::default(),
            leases: Leases::default(),
            others: machines.into(),
            zones: zones.into(),
            settings: settings.clone(),
            groups: Arc::default(),
            named: Arc::default(),
            roles: Arc::default(),
            holders: BTreeMap::new(),
            pods: Arc::default(),
            record: Arc::default(),
            registry: Registry::default(),
            own: None,
        }
    }

    /// Injects the fault of a step and logs it. Returns when the fault has ended, or at once if it
    /// has no duration.
    ///
    /// # Errors
    /// `fault` is `Chaos`, which only the simulation of etcd alone executes, or a command fails.
    pub async fn inject(&self, fault: &FaultAction, because: &str) -> Result<(), String> {
        match self.with_holders(&Action::Fault(fault.clone())).await {
            Some(injector) => injector.inject_now(fault, because).await,
            None => Ok(()),
        }
    }

    async fn inject_now(&self, fault: &FaultAction, because: &str) -> Result<(), String> {
        let fault = &self.with_lease_holders(fault);
        if let Err(why) = self.check(fault) {
            log_no_effect(Action::Fault(fault.clone()).keyword(), &why);
            return Ok(());
        }
        let names = |target| join_names(&self.machines(target));
        let each = |target, duration: &FaultDuration, fault: &(dyn Fn(String) -> Fault + Sync)| {
            self.inject_for(self.machines(target).into_iter().map(fault).collect(), *duration)
        };
        let sides = |from, to| describe_sides(&self.labels(from), &self.labels(to));
        let kind = format!("step.{}", fault.name());
        let log = |text: String| tracing::info!(kind, because, "{text}");
        self.note_own(fault);
        match fault {
            FaultAction::PowerOff(target) => {
                let machines = self.with_power(target);
                log(format!("{} without power", are(&machines)));
                for part in self.parts(target) {
                    let cut =
                        self.select(part.clone()).into_iter().filter(|m| machines.contains(m));
                    self.record.lock().cut.extend(cut.map(|machine| (part.clone(), machine)));
                }
                self.power_off(&machines);
            }
            FaultAction::PowerOn(target) => {
                let machines = self.to_power_on(target);
                log(format!("{} power again", have(&machines)));
                self.power_on(&machines);
            }
            FaultAction::Kill(target) => {
                log(format!("{} killed", self.programs_are(target)));
                self.note_disturbance(Duration::ZERO);
                self.victims(target).iter().for_each(|process| self.world.kill(process));
            }
            FaultAction::Trap(target, function, point) => {
                self.trap(target, (function, *point), because).await;
            }
            FaultAction::Pause(target, duration) => {
                log(format!(
                    "{} paused for {}",
                    self.programs_are(target),
                    format_duration(*duration)
                ));
                self.pause_processes(self.victims(target), *duration).await;
            }
            FaultAction::Partition(from, to, one_way, duration) => {
                log(describe_partition(&self.labels(from), &self.labels(to), *one_way));
                let cut = |from, to| Fault::Partition { from, to, both_ways: !one_way };
                self.inject_on(self.paths(from, to, false), cut, *duration).await;
            }
            FaultAction::SlowLink(from, to, by, duration) => {
                log(format!("{} more latency between {}", format_duration(*by), sides(from, to)));
                let slow = |from, to| Fault::Degrade { from, to, link: Link::with_latency(*by) };
                self.inject_on(self.paths(from, to, false), slow, *duration).await;
            }
            FaultAction::PacketLoss(from, to, rate, duration) => {
                log(format!("{rate} of the packets between {} are lost", sides(from, to)));
                let loss = |from, to| Fault::Loss { from, to, rate: rate.probability() };
                self.inject_on(self.paths(from, to, true), loss, *duration).await;
            }
            FaultAction::DropConnections(from, to) => {
                log(format!("the connections between {} lose all packets", sides(from, to)));
                for (a, b, scope) in self.paths(from, to, true) {
                    self.world.drop_connections_within(&a, &b, &scope);
                }
            }
            FaultAction::SlowDisk(target, by, duration) => {
                let longer = format_duration(*by);
                log(format!("each disk access of {} takes {longer} longer", names(target)));
                each(target, duration, &|machine| Fault::SlowDisk { machine, by: *by }).await;
            }
            FaultAction::DiskFull(target, duration) => {
                log(format!("the disk of {} is full", names(target)));
                each(target, duration, &|machine| Fault::FullDisk { machine }).await;
            }
            FaultAction::DiskError(target, duration) => {
                log(format!("the disk of {} fails", names(target)));
                each(target, duration, &|machine| Fault::FailingDisk { machine }).await;
            }
            FaultAction::ClockSkew(target, by, duration) => {
                log(format!("the clock of {} is {} ahead", names(target), format_duration(*by)));
                let nanos = by.as_nanos() as i64;
                each(target, duration, &|machine| Fault::Skew { machine, nanos }).await;
            }
            FaultAction::PullError(target, image, duration) => {
                let machines = self.machines(target);
                let images = if image == "*" { "any image" } else { image };
                let side = text::describe_machines(&machines);
                log(format!("{side} cannot pull {images}"));
                let number = self.registry.begin_fault(machines, image);
                self.hold(Injection::Pulls(number), *duration).await;
            }
            FaultAction::Command(target, command, undo, duration) => {
                self.run_command(target, (command, undo), *duration, log).await?;
            }
            FaultAction::FlipBit(target, files) => {
                self.damage(target, files, Damage::FlippedBit, fault.name(), log)?;
            }
            FaultAction::TruncateFile(target, files) => {
                self.damage(target, files, Damage::CutEnd, fault.name(), log)?;
            }
            FaultAction::Heal => {
                if self.needs_healing() {
                    log("all faults end, and all machines have power".to_owned());
                } else {
                    let text = "all faults end, before they have affected anything";
                    tracing::info!(kind, because, only_prevents = true, "{text}");
                }
                self.heal();
            }
            FaultAction::Chaos(_) => return Err(format!("{} is not a fault", fault.name())),
        }
        Ok(())
    }

    fn with_power(&self, target: &Target) -> Vec<String> {
        let machines = self.machines(target).into_iter();
        machines.filter(|machine| self.world.has_power(machine)).collect()
    }

    /// Cuts the power of machines.
    pub fn power_off(&self, machines: &[String]) {
        machines.iter().for_each(|machine| self.world.power_off(machine));
    }

    /// Restores the power of machines.
    pub fn power_on(&self, machines: &[String]) {
        self.record.lock().cut.retain(|(_, machine)| !machines.contains(machine));
        machines.first().inspect(|_| self.note_disturbance(Duration::ZERO));
        machines.iter().for_each(|machine| self.world.power_on(machine));
    }

    /// The supervised processes that are alive on a machine.
    fn processes(&self, machine: &str) -> Vec<Process> {
        let member = self.host_index(machine).and_then(|n| self.etcd.as_ref()?.process(n));
        let others = self.others.iter().filter(|other| other.host.name == machine);
        let units = others.flat_map(|other| &other.units);
        member
            .into_iter()
            .chain(units.filter_map(Unit::process))
            .filter(Process::is_alive)
            .collect()
    }

    /// Describes the programs of a target, with "is" or "are".
    fn programs_are(&self, target: &Target) -> String {
        if self.names_programs(target) {
            return format!("{} are", join_names(&self.labels(target)));
        }
        let programs_on = |machine: &String| -> Vec<String> {
            match self.others.iter().find(|other| other.host.name == *machine) {
                Some(other) => other.units.iter().map(|unit| unit.name().to_owned()).collect(),
                None => vec!["etcd".to_owned()],
            }
        };
        let running = self.machines(target).into_iter().filter(|it| !self.processes(it).is_empty());
        let groups = group_by(running, |one, other| programs_on(one) == programs_on(other));
        let describe = |on: &Vec<String>| {
            format!("{} on {}", join_names(&programs_on(&on[0])), join_names(on))
        };
        let text = Vec::from_iter(groups.iter().map(describe)).join("; ");
        let is_one = matches!(&groups[..], [on] if programs_on(&on[0]).len() == 1);
        format!("{text} {}", if is_one { "is" } else { "are" })
    }

    async fn trap(&self, target: &Target, place: (&Option<String>, u32), because: &str) {
        let Some(programs) = &self.programs else {
            return log_no_effect("trap", "the run has no real program");
        };
        let machines = self.machines(target);
        let traps = machines.iter().filter_map(|machine| {
            let victim = self.processes(machine).into_iter().next()?;
            Some(async move { programs.trap(machine, &victim, place, because).await })
        });
        futures_util::future::join_all(traps).await;
        self.note_disturbance(Duration::ZERO);
    }

    /// Lets real programs give up because of what happens now, as a leader does that has lost its lease.
    fn note_disturbance(&self, time: Duration) {
        self.programs.iter().for_each(|programs| programs.note_disturbance(time));
    }

    /// Kills the supervised processes of machines.
    pub fn kill(&self, machines: &[String]) {
        self.note_disturbance(Duration::ZERO);
        for process in machines.iter().flat_map(|machine| self.processes(machine)) {
            self.world.kill(&process);
        }
    }

    /// Pauses the supervised processes of machines.
    pub async fn pause(&self, machines: &[String], duration: Duration) {
        let paused: Vec<_> = machines.iter().flat_map(|machine| self.processes(machine)).collect();
        self.pause_processes(paused, duration).await;
    }

    async fn pause_processes(&self, paused: Vec<Process>, duration: Duration) {
        self.note_disturbance(duration);
        paused.iter().for_each(|process| self.world.pause(process));
        self.hold(Injection::Pause(paused), Some(duration)).await;
    }

    /// Starts faults, and ends them after `duration`.
    pub async fn inject_for(&self, faults: Vec<Fault>, duration: FaultDuration) {
        let ids = faults.into_iter().map(|fault| self.world.begin(fault)).collect();
        self.hold(Injection::Faults(ids), duration).await;
    }
}

/// A partition between two groups of machines.
pub fn partition(from: &[String], to: &[String], one_way: bool) -> Vec<Fault> {
    let cut = |(a, b)| Fault::Partition { from: side(a), to: side(b), both_ways: !one_way };
    pairs(from, to).map(cut).collect()
}

/// Additional latency between two groups of machines.
pub fn slow_link(from: &[String], to: &[String], by: Duration) -> Vec<Fault> {
    let link = Link::with_latency(by);
    pairs(from, to).map(|(a, b)| Fault::Degrade { from: side(a), to: side(b), link }).collect()
}

fn side(machine: &str) -> Side {
    Side::Machine(machine.to_owned())
}

/// Returns the pairs of different machines from two groups.
fn pairs<'m>(from: &'m [String], to: &'m [String]) -> impl Iterator<Item = (&'m str, &'m str)> {
    let all = from.iter().flat_map(move |a| to.iter().map(move |b| (a.as_str(), b.as_str())));
    all.filter(|(a, b)| a != b)
}

/// Returns each pair once, also if both machines are in both groups.
fn undirected_pairs<'m>(
    from: &'m [String],
    to: &'m [String],
) -> impl Iterator<Item = (&'m str, &'m str)> {
    let mut seen = BTreeSet::new();
    pairs(from, to).filter(move |(a, b)| seen.insert((*a.min(b), *a.max(b))))
}

#[cfg(test)]
mod tests;
