//! Faults, and the bookkeeping of those that last until they are ended.

mod chaos;
mod machine;
mod network;
mod process;

use std::collections::BTreeMap;

pub use chaos::Chaos;
use harness_sim::{Fault, FaultId};

use crate::Sim;
use crate::report::Effect;

/// A fault that lasts until [`end`](Self::end) or [`Sim::heal`]. Dropping the handle does not end it.
#[derive(Clone, Copy)]
pub struct ActiveFault {
    sim: Sim,
    entry: usize,
}

impl ActiveFault {
    /// Ends the fault.
    pub fn end(self) {
        let text = format!("end of {}", self.sim.state().entries.borrow()[self.entry].text);
        self.sim.log(text, Effect::Known(self.stop()));
    }

    /// Ends the fault without a log entry. Returns whether it was active.
    fn stop(self) -> bool {
        let Some(fault) = self.sim.state().faults.borrow_mut().remove(&self.entry) else {
            return false;
        };
        match fault {
            Lasting::Simulated { begun, .. } => {
                begun.into_values().for_each(|id| self.sim.world.end(id))
            }
            Lasting::Chaos(chaos) => chaos.stop(),
        }
        true
    }
}

pub(crate) enum Lasting {
    Simulated {
        /// Returns the simulator's faults for the hosts that exist now.
        expand: Box<dyn Fn() -> Vec<Fault>>,
        /// By [`Fault::targets`].
        begun: BTreeMap<Vec<String>, FaultId>,
    },
    Chaos(chaos::Running),
}

impl Sim {
    /// Ends all faults: stops chaos, repairs the network, disks and clocks, restores power, resumes
    /// paused programs and restarts killed ones.
    pub fn heal(self) {
        let active = Vec::from_iter(self.state().faults.borrow().keys().copied());
        let ended =
            active.into_iter().filter(|&entry| ActiveFault { sim: self, entry }.stop()).count();
        let has_recovered = self.recover_processes();
        self.log("heal all faults".to_owned(), Effect::Known(ended > 0 || has_recovered));
    }

    fn begin(self, text: String, expand: impl Fn() -> Vec<Fault> + 'static) -> ActiveFault {
        let entry = self.log(text, Effect::Counted(Vec::new()));
        let fault = Lasting::Simulated { expand: Box::new(expand), begun: BTreeMap::new() };
        self.state().faults.borrow_mut().insert(entry, fault);
        self.apply_faults();
        ActiveFault { sim: self, entry }
    }

    /// Extends the active faults to all hosts that they select, so that a new host cannot bypass them.
    pub(crate) fn apply_faults(self) {
        let state = self.state();
        for (entry, fault) in state.faults.borrow_mut().iter_mut() {
            let Lasting::Simulated { expand, begun } = fault else { continue };
            for fault in expand() {
                begun.entry(fault.targets()).or_insert_with(|| self.world.begin(fault));
            }
            state.entries.borrow_mut()[*entry].effect =
                Effect::Counted(begun.values().copied().collect());
        }
    }
}
