//! The machines that the steps of a file can name.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::file::File;
use crate::commands::Commands;
use crate::manifests::Manifests;
use crate::platform::Platform;
use crate::{ActionClass, ActionKind};
use crate::{Number, SystemKind, known_names, placeholder};

pub(super) const MEMBERS_MAX: u32 = 9;

/// The effect of an action on its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// It changes the machine or its disk.
    Machine,
    /// It changes its programs.
    Program,
    /// It changes only the network path to it.
    Path,
}

/// The system, zones and machines that steps can refer to.
pub(super) struct Inventory {
    pub system: SystemKind,
    pub zones: Vec<String>,
    /// The kinds of machines with their highest numbers, those of etcd first.
    pub machines: Vec<(&'static str, u32)>,
    /// Whether there are members, and the words that select machines with commands.
    pub has_etcd: bool,
    pub named: Vec<String>,
    /// The services of the file and of its steps.
    pub services: BTreeSet<String>,
    pub journeys: Vec<String>,
    pub manifests: Arc<Manifests>,
    /// The valid targets with a factor: the factor, the text, and what the action changes.
    pub checked: RefCell<BTreeSet<(String, String, Reach)>>,
}

impl Inventory {
    pub fn of(
        file: &File,
        system: SystemKind,
        numbers: &[Number],
        platform: &Platform,
        manifests: &Arc<Manifests>,
    ) -> Self {
        let cluster = &file.cluster;
        let zones = cluster.zones.get_ref().iter().map(|zone| zone.get_ref().clone()).collect();
        let workers = numbers.iter().find(|number| number.name == "workers");
        let workers = workers.map(|number| number.max);
        let workers = workers.or(known_names::number("workers")).unwrap_or_default() as u32;
        let workers = workers + platform.nodes.as_ref().map_or(0, |nodes| nodes.spare);
        let deployed = file.step.iter().filter_map(|step| step.service.as_ref());
        let services = file.service.iter().map(|service| &service.name).chain(deployed);
        let installed = manifests.workloads.iter();
        let installed = installed.flat_map(|it| [&it.service].into_iter().chain(&it.sidecars));
        let services = services.map(|name| name.get_ref()).chain(installed);
        let services = services.filter(|name| !placeholder::is_in(name)).cloned().collect();
        let journeys = file.workload.journey.iter().map(|it| it.name.get_ref().clone()).collect();
        let masters = cluster.apiservers.as_ref().map_or(0, |count| *count.get_ref());
        let machines = match system {
            SystemKind::Kubernetes => {
                vec![("etcd", MEMBERS_MAX), ("master", masters), ("node", workers)]
            }
            SystemKind::Standalone => vec![("etcd", 2 * MEMBERS_MAX)],
        };
        Inventory {
            system,
            zones,
            machines,
            has_etcd: true,
            named: Vec::new(),
            services,
            journeys,
            manifests: manifests.clone(),
            checked: RefCell::default(),
        }
    }

    /// Adds the machines with commands.
    pub fn with_machines(self, commands: &Commands, has_etcd: bool) -> Self {
        Inventory { has_etcd, named: commands.names(), ..self }
    }

    /// Whether steps can have an action.
    pub fn allows(&self, kind: ActionKind) -> bool {
        let is_of_machines = matches!(kind.class(), ActionClass::Fault | ActionClass::Repair);
        kind.is_in(self.system) && (self.has_etcd || is_of_machines && kind != ActionKind::Chaos)
    }

    /// Returns the number of machines for members. Without Kubernetes, each member has a spare one.
    pub fn member_machines(&self) -> u32 {
        self.machines[0].1
    }
}
