//! Selects the machines of a target.

use harness_scenario::commands::Commands;
use harness_scenario::lists::distinct;
use harness_scenario::{Action, FaultAction, ResolvedTarget, Target};

use super::FaultInjector;
use crate::base::topology::{API_BALANCER, EDGE_BALANCER, Host};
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
        fn names<'h>(hosts: impl IntoIterator<Item = &'h Host>) -> Vec<String> {
            hosts.into_iter().map(|host| host.name.clone()).collect()
        }
        let (members, leader) = (self.members(), self.leader());
        let others = self.others.iter().map(|other| &other.host);
        let all = members.iter().copied().chain(others.clone());
        let powered = members.iter().copied().filter(|host| self.world.has_power(&host.name));
        let of_kind =
            |kind| names(others.clone().filter(|host| host.name.split('-').next() == Some(kind)));
        let one = |kind: &str, n: u32| self.hosts().find(|host| host.name == format!("{kind}-{n}"));
        let members_of = |zone: &str| members.iter().filter(|host| host.zone == zone).count();
        let all_of = |zone: &str| names(all.clone().filter(|host| host.zone == zone));
        match target {
            ResolvedTarget::All => names(all),
            ResolvedTarget::AllMembers => names(members),
            ResolvedTarget::Named(role) if self.holders.contains_key(&role) => {
                self.holders[&role].clone()
            }
            ResolvedTarget::Named(word) => {
                let own = self.groups.iter().filter(|(name, group)| [name, group].contains(&&word));
                own.map(|(name, _)| name.clone()).collect()
            }
            ResolvedTarget::NodeOf(service) => names(self.busiest(&service, |host| &host.name)),
            ResolvedTarget::ZoneOf(service) => {
                let host = self.busiest(&service, |host| &host.zone);
                host.map_or_default(|host| all_of(&host.zone))
            }
            ResolvedTarget::Holder(lease) => self.select(self.holder(&lease)),
            ResolvedTarget::AllMasters => of_kind("master"),
            ResolvedTarget::AllNodes => of_kind("node"),
            ResolvedTarget::LoadBalancer => vec![API_BALANCER.to_owned()],
            ResolvedTarget::UsersLoadBalancer => vec![EDGE_BALANCER.to_owned()],
            ResolvedTarget::Programs(programs, on) => {
                let mut machines = self.select(*on);
                machines.retain(|name| name.starts_with(programs.machine_kind()));
                machines
            }
            ResolvedTarget::Several(targets) => {
                distinct(targets.into_iter().flat_map(|target| self.select(target)))
            }
            ResolvedTarget::Zone(zone) => all_of(&zone),
            ResolvedTarget::LargestZone => {
                let fullest = self.zones.iter().rev().max_by_key(|zone| members_of(zone));
                fullest.map_or_default(|zone| all_of(zone))
            }
            ResolvedTarget::Machine(kind, n) => names(one(kind, n)),
            ResolvedTarget::Machines(kind, first, last) => {
                names((first..=last).filter_map(|n| one(kind, n)))
            }
            ResolvedTarget::Member(n) => {
                names(self.etcd.as_ref().and_then(|etcd| etcd.hosts().get(n as usize - 1)))
            }
            ResolvedTarget::FirstRunning(count) => names(powered.take(count as usize)),
            ResolvedTarget::Leader => leader.into_iter().collect(),
            ResolvedTarget::Follower => {
                names(powered.filter(|host| Some(&host.name) != leader.as_ref()).take(1))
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
