//! The machines that the steps of a file can name.

use super::file::File;
use super::{SystemKind, known_names};

pub(super) const MEMBERS_MAX: u32 = 9;

/// The system, zones and machines that steps can refer to.
pub(super) struct Inventory {
    pub system: SystemKind,
    pub zones: Vec<String>,
    /// The kinds of machines with their highest numbers; empty without a bank, where every machine
    /// belongs to a member.
    pub machines: Vec<(&'static str, u32)>,
}

impl Inventory {
    pub fn of(file: &File, system: SystemKind) -> Self {
        let cluster = &file.cluster;
        let zones = cluster.zones.get_ref().iter().map(|zone| zone.get_ref().clone()).collect();
        let workers = file.number.iter().find(|number| number.name.get_ref() == "workers");
        let workers = workers.map(|number| *number.max.get_ref());
        let workers = workers.or(known_names::number("workers")).unwrap_or_default() as u32;
        let masters = cluster.apiservers.as_ref().map_or(0, |count| *count.get_ref());
        let machines = match system {
            SystemKind::Bank => vec![("etcd", MEMBERS_MAX), ("master", masters), ("node", workers)],
            SystemKind::Etcd => Vec::new(),
        };
        Inventory { system, zones, machines }
    }
}
