//! Starts and ends faults.
//!
//! A fault of a machine changes a field of the machine; of several faults of one kind, the latest counts. A fault
//! of a network path is an entry of a list, because several faults can affect one path.

use tokio::time::Instant;

use super::World;
use crate::fabric::kernels::wake_driver;
use crate::model::fault::{ActiveFault, Fault, FaultId, FaultReport, Side};
use crate::state::scopes::Scope;
use crate::state::{State, with_run};

impl World {
    /// Starts a fault.
    ///
    /// # Panics
    /// If a machine of the fault does not exist.
    pub fn begin(&self, fault: Fault) -> FaultId {
        with_run(|state| state.begin(fault))
    }

    /// Starts a fault of the network that affects only the connections of some processes, also of later ones.
    pub fn begin_within(&self, fault: Fault, scope: Scope) -> FaultId {
        let id = self.begin(fault);
        if scope.iter().any(Option::is_some) {
            with_run(|state| state.scopes.faults.insert(id, scope));
        }
        id
    }

    /// Ends a fault.
    pub fn end(&self, id: FaultId) {
        with_run(|state| state.end(id));
        wake_driver();
    }

    /// Starts a partition in both directions.
    pub fn partition(&self, a: Side, b: Side) -> FaultId {
        self.begin(Fault::Partition { from: a, to: b, both_ways: true })
    }

    /// Starts a [`Fault::Hold`] in both directions.
    pub fn hold(&self, a: Side, b: Side) -> FaultId {
        self.begin(Fault::Hold { from: a, to: b, both_ways: true })
    }

    /// Returns the reports of all faults so far.
    pub fn faults(&self) -> Vec<FaultReport> {
        with_run(|state| state.faults.values().map(|active| active.report.clone()).collect())
    }
}

impl State {
    /// Starts a fault.
    fn begin(&mut self, fault: Fault) -> FaultId {
        let id = self.record_fault(fault.clone(), 0);
        self.apply(id, &fault, true);
        id
    }

    /// Ends a fault, if it has not ended.
    fn end(&mut self, id: FaultId) {
        let (now, wall) = (self.now(), self.wall(0).0);
        let Some(active) = self.faults.get_mut(&id) else { return };
        if active.report.until.is_some() {
            return;
        }
        active.report.until = Some(now);
        active.report.wall.1 = Some(wall);
        let fault = active.fault.clone();
        self.apply(id, &fault, false);
        self.scopes.faults.remove(&id);
        self.scopes.flows.remove(&id);
        match fault {
            Fault::Hold { .. } => {
                self.fabric.release(Instant::now(), id);
                self.release_datagrams(id);
            }
            Fault::Loss { .. } | Fault::Degrade { .. } => {
                let (fabric, topology) = self.fabric_and_topology();
                fabric.end_losses(Instant::now(), &topology);
            }
            Fault::SlowCores { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailingDisk { .. } => {
                let is_alike = |other: &&ActiveFault| {
                    other.report.until.is_none()
                        && other.fault.kind() == fault.kind()
                        && other.fault.targets() == fault.targets()
                };
                if let Some(other) = self.faults.values().rfind(is_alike) {
                    self.apply(other.report.id, &other.fault.clone(), true);
                }
            }
            Fault::Partition { .. } | Fault::Skew { .. } | Fault::Point(_) => {}
        }
        self.retry_unblocked();
    }

    /// Switches a fault on or off.
    fn apply(&mut self, id: FaultId, fault: &Fault, on: bool) {
        match fault {
            Fault::Partition { .. }
            | Fault::Hold { .. }
            | Fault::Degrade { .. }
            | Fault::Loss { .. } => {
                self.path_faults.retain(|(other, _)| *other != id);
                if on {
                    self.path_faults.push((id, fault.clone()));
                }
            }
            Fault::Point(_) => {}
            Fault::Skew { machine, nanos } => {
                let machine = self.machine(machine);
                self.machines[machine].skew += if on { *nanos } else { -*nanos };
                for process in self.processes.iter_mut().filter(|it| it.machine == machine) {
                    process.source.skew = self.machines[machine].skew;
                }
                self.count_effects(id, 1);
            }
            Fault::SlowCores { machine, factor } => {
                let machine = self.machine(machine);
                self.machines[machine].slowness = if on { *factor } else { 1.0 };
                self.count_effects(id, 1);
            }
            Fault::SlowDisk { machine, by } => {
                let machine = self.machine(machine);
                self.machines[machine].disk_faults.slow = on.then_some((id, *by));
            }
            Fault::FullDisk { machine } => {
                let machine = self.machine(machine);
                self.machines[machine].disk_faults.full = on.then_some(id);
            }
            Fault::FailingDisk { machine } => {
                let machine = self.machine(machine);
                self.machines[machine].disk_faults.failing = on.then_some(id);
            }
        }
    }
}
