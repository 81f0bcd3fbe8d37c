//! Runs steps and rules, and executes their actions: faults, and the work of the staff.

pub mod etcd_staff;
pub mod faults;
pub mod runner;
pub mod staff;

use harness_scenario::outcome::Evidence;
use harness_scenario::{Action, RolloutMode, Step, Symptom};

/// The staff of a scenario of machines, whose only actions are faults.
pub struct MachineStaff(pub faults::FaultInjector);

impl runner::Staff for MachineStaff {
    fn faults(&self) -> Option<&faults::FaultInjector> {
        Some(&self.0)
    }

    async fn observe(&self, _: Symptom) -> Vec<Evidence> {
        Vec::new()
    }

    async fn execute(&self, step: &Step, _: RolloutMode, because: &str) -> Result<(), String> {
        let Action::Fault(fault) = &step.action else { unreachable!("the file was checked") };
        self.0.inject(fault, because).await
    }
}
