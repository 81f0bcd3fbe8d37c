//! Selects the machines of a target.

use harness_scenario::commands::Commands;
use harness_scenario::{Action, FaultAction, ResolvedTarget, Target};

use super::FaultInjector;
use crate::base::topology::{API_BALANCER, Host};
use crate::programs::Programs;

impl FaultInjector {
    /// Lets faults trap real programs, and select the machines with commands, which have to be among its others.
    pub(crate) fn with_programs(self, programs: Option<Programs>, commands: &Commands) -> Self {
        let groups = commands.machines.iter().map(|it| (it.name.clone(), it.group.clone()));
        let (named, roles) = (commands.names().into(), commands.roles.clone().into());
        FaultInjector { programs, groups: groups.collect(), named, roles, ..self }
    }

    fn members(&self) -> Vec<&Host> {
        self.etcd
            .iter()
            .flat_map(|etcd| etcd.members().into_iter().map(|n| &etcd.hosts()[n]))
            .collect()
    }

    /// All machines that a fault can target, including those without a member.
    pub(super) fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.etcd
            .iter()
            .flat_map(|etcd| etcd.hosts())
            .chain(self.others.iter().map(|other| &other.host))
    }

    /// The machines that a target selects at this moment; empty if there are none.
    pub fn machines(&self, target: &Target) -> Vec<String> {
        self.select(target.select_among(&self.settings, &self.zones, &self.named))
    }

    pub(super) fn select(&self, target: ResolvedTarget) -> Vec<String> {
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
            ResolvedTarget::Named(role) if self.holders.contains_key(&role) => {
                self.holders[&role].clone()
            }
            ResolvedTarget::Named(word) => {
                let own = self.groups.iter().filter(|(name, group)| [name, group].contains(&&word));
                own.map(|(name, _)| name.clone()).collect()
            }
            ResolvedTarget::Holder(lease) => self.select(self.holder(&lease)),
            ResolvedTarget::AllMasters => of_kind("master"),
            ResolvedTarget::AllNodes => of_kind("node"),
            ResolvedTarget::LoadBalancer => vec![API_BALANCER.to_owned()],
            ResolvedTarget::Programs(programs, on) => {
                let mut machines = self.select(*on);
                machines.retain(|name| name.starts_with(programs.machine_kind()));
                machines
            }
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
                let host = self.etcd.as_ref().and_then(|etcd| etcd.hosts().get(n as usize - 1));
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

    /// The parts of a target between its commas.
    pub(super) fn parts(&self, target: &Target) -> Vec<ResolvedTarget> {
        match target.select_among(&self.settings, &self.zones, &self.named) {
            ResolvedTarget::Several(parts) => parts,
            one => vec![one],
        }
    }

    /// The machines without power that a target selects now, or selected when it cut their power:
    /// "the leader" is another machine after its power loss.
    pub(super) fn to_power_on(&self, target: &Target) -> Vec<String> {
        let (parts, mut machines) = (self.parts(target), self.machines(target));
        for (part, machine) in &self.record.lock().cut {
            if parts.contains(part) && !machines.contains(machine) {
                machines.push(machine.clone());
            }
        }
        machines.retain(|machine| !self.world.has_power(machine));
        machines
    }

    /// Returns the machines that an action would affect now.
    pub fn affected(&self, action: &Action) -> Vec<String> {
        if let Action::Fault(FaultAction::PowerOn(target)) = action {
            return self.to_power_on(target);
        }
        let mut action = action.clone();
        action.targets_mut().into_iter().flat_map(|target| self.machines(target)).collect()
    }

    /// The machine of the current leader.
    pub fn leader(&self) -> Option<String> {
        self.leaders.leader()
    }

    /// The index in `Etcd::hosts` of a machine with a member.
    pub fn host_index(&self, machine: &str) -> Option<usize> {
        let etcd = self.etcd.as_ref()?;
        etcd.members().into_iter().find(|n| etcd.hosts()[*n].name == machine)
    }
}
