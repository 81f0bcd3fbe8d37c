//! Tells whether faults have failed calls on a host's disk.

use harness_sim::{Fault, FaultReport};

use crate::state::world;

pub(crate) struct DiskErrors {
    host: String,
    earlier: u64,
}

impl DiskErrors {
    pub fn from_now(host: &str) -> Self {
        DiskErrors { host: host.to_owned(), earlier: count(host) }
    }

    pub fn have_occurred(&self) -> bool {
        count(&self.host) > self.earlier
    }
}

/// Returns whether a host's disk is full or failing.
pub(super) fn is_broken(host: &str) -> bool {
    faults_of(host).any(|fault| fault.until.is_none())
}

fn count(host: &str) -> u64 {
    faults_of(host).map(|fault| fault.effects).sum()
}

fn faults_of(host: &str) -> impl Iterator<Item = FaultReport> {
    let machine = host.to_owned();
    let kinds = [Fault::FullDisk { machine: machine.clone() }, Fault::FailingDisk { machine }];
    world().faults().into_iter().filter(move |report| {
        kinds.iter().any(|fault| fault.kind() == report.kind && fault.targets() == report.targets)
    })
}
