//! Tells whether faults have failed calls on a host's disk.

use std::collections::BTreeMap;
use std::time::Duration;

use harness_sim::{Fault, FaultId, FaultReport};

use crate::state::world;

/// How long after the end of a fault its errors still explain an exit. It allows for retries, a clean-up and a pause.
const AFTERMATH: Duration = Duration::from_secs(60);

pub(crate) struct DiskErrors {
    host: String,
    /// The calls that each fault had failed before.
    earlier: BTreeMap<FaultId, u64>,
}

impl DiskErrors {
    pub fn from_now(host: &str) -> Self {
        let earlier = faults_of(host).map(|fault| (fault.id, fault.effects)).collect();
        DiskErrors { host: host.to_owned(), earlier }
    }

    pub fn are_recent(&self) -> bool {
        faults_of(&self.host).any(|fault| {
            fault.effects > self.earlier.get(&fault.id).copied().unwrap_or(0)
                && fault.until.is_none_or(|end| world().now() <= end + AFTERMATH)
        })
    }
}

/// Returns whether a host's disk is full or failing.
pub(super) fn is_broken(host: &str) -> bool {
    faults_of(host).any(|fault| fault.until.is_none())
}

fn faults_of(host: &str) -> impl Iterator<Item = FaultReport> {
    let machine = host.to_owned();
    let kinds = [Fault::FullDisk { machine: machine.clone() }, Fault::FailingDisk { machine }];
    world().faults().into_iter().filter(move |report| {
        kinds.iter().any(|fault| fault.kind() == report.kind && fault.targets() == report.targets)
    })
}
