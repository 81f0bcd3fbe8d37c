//! Tells whether a disk fault explains why a program gives up.

use std::time::Duration;

use harness_sim::{Fault, FaultReport, ProcessId};

use super::unit::Unit;
use crate::state::world;

/// How long a failed call explains an exit. It allows for a clean-up. A program that fails later has gone on with a
/// wrong state.
const AFTERMATH: Duration = Duration::from_secs(5);

pub(crate) struct DiskErrors {
    host: String,
    process: ProcessId,
    since: Duration,
}

impl DiskErrors {
    pub fn from_now(unit: &Unit) -> Self {
        DiskErrors { host: unit.host.clone(), process: unit.process().id, since: world().now() }
    }

    pub fn are_recent(&self) -> bool {
        let last = world().last_disk_error(self.process).filter(|at| *at >= self.since);
        last.is_some_and(|at| world().now() <= at + AFTERMATH || is_broken(&self.host))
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
