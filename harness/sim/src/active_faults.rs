//! Starts and ends faults, and counts their effects.
//!
//! A fault of a machine changes a field of the machine; of several faults of one kind, the latest counts. A fault
//! of a network path is an entry of a list, because several faults can affect one path.

use tokio::time::Instant;

use crate::current;
use crate::fault::{ActiveFault, Fault, FaultId, FaultReport};
use crate::state::State;

impl State {
    /// Starts a fault.
    pub fn begin(&mut self, fault: Fault) -> FaultId {
        let id = self.record_fault(fault.clone(), 0);
        self.apply(id, &fault, true);
        id
    }

    /// Ends a fault, if it has not ended.
    pub fn end(&mut self, id: FaultId) {
        let (now, wall) = (self.now(), self.wall(0).0);
        let Some(active) = self.faults.get_mut(&id) else { return };
        if active.report.until.is_some() {
            return;
        }
        active.report.until = Some(now);
        active.report.wall.1 = Some(wall);
        let fault = std::mem::replace(&mut active.fault, Fault::Point(String::new()));
        self.apply(id, &fault, false);
        self.scopes.faults.remove(&id);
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
                    other.fault.kind() == fault.kind() && other.fault.targets() == fault.targets()
                };
                if let Some(other) = self.faults.values().rfind(is_alike) {
                    self.apply(other.report.id, &other.fault.clone(), true);
                }
            }
            Fault::Partition { .. } | Fault::Skew { .. } | Fault::Point(_) => {}
        }
        self.retry_unblocked();
    }

    /// Adds a fault to the report. A [`Fault::Point`] ends at once.
    pub fn record_fault(&mut self, fault: Fault, effects: u64) -> FaultId {
        let id = FaultId(self.faults.len() as u64);
        let now = self.now();
        let until = matches!(fault, Fault::Point(_)).then_some(now);
        let kind = fault.kind().to_owned();
        let began = self.wall(0).0;
        let wall = (began, until.map(|_| began));
        let (targets, cause) = (fault.targets(), current::cause());
        let report = FaultReport { id, kind, from: now, until, wall, targets, effects, cause };
        self.faults.insert(id, ActiveFault { fault, report });
        id
    }

    /// Adds to the number of effects of a fault.
    pub fn count_effects(&mut self, fault: FaultId, effects: u64) {
        if let Some(active) = self.faults.get_mut(&fault) {
            active.report.effects += effects;
        }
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
