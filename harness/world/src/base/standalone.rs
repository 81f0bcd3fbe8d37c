//! The machines of a system without Kubernetes.

use harness_sim::MachineSpec;

use super::topology::Host;
use harness_scenario::{Scenario, Settings, commands};

/// Machines for nine members and their replacements.
const MEMBERS_MAX: usize = 18;

/// The machines of a run.
#[derive(Clone, Debug)]
pub struct Machines {
    /// Machines for members, spread over the zones in turn.
    pub etcd: Vec<Host>,
    /// The machines of the scenario's `[[machine]]` tables.
    pub(crate) named: Vec<Host>,
    /// The machine of the clients.
    pub clients: Host,
    /// The machine of the staff.
    pub office: Host,
}

impl Machines {
    /// The machines of a scenario.
    pub fn of(scenario: &Scenario) -> Self {
        let zones = &scenario.cluster.zones;
        let host =
            |name: String, zone: &str, group, n: usize| Host::new(name, zone, [group, 0, n + 1]);
        let member = |n: usize| host(format!("etcd-{}", n + 1), &zones[n % zones.len()], 1, n);
        let named = scenario.commands.machines.iter().enumerate();
        Machines {
            etcd: (0..MEMBERS_MAX).filter(|_| scenario.has_etcd()).map(member).collect(),
            named: named.map(|(n, it)| host(it.name.clone(), &it.zone, 2, n)).collect(),
            clients: host(commands::CLIENTS.to_owned(), "outside", 9, 0),
            office: host("office".to_owned(), "outside", 9, 1),
        }
    }

    /// The machines as the simulator needs them.
    pub fn specs(&self) -> impl Iterator<Item = MachineSpec> {
        self.etcd.iter().chain([&self.clients, &self.office]).chain(&self.named).map(Host::spec)
    }
}

/// The number of members at the start of a run.
pub fn members(scenario: &Scenario, settings: &Settings, seed: u64) -> usize {
    if !scenario.has_etcd() || !scenario.factors.iter().any(|factor| factor.name == "members") {
        return scenario.cluster.etcd_members as usize;
    }
    match settings.level("members").parse() {
        Ok(members) => members,
        // The level `drawn`: cluster sizes that are common in production.
        Err(_) => {
            let mut rng = harness_env::Rng::from_key(harness_env::rng::derive(seed, "members"));
            *rng.pick(&[1, 3, 3, 5, 5, 9]).unwrap_or(&3)
        }
    }
}
