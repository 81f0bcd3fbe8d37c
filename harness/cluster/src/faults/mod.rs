//! Faults, and the bookkeeping of those that last until they are ended.

mod chaos;
mod datagrams;
mod machine;
mod network;
mod places;
mod process;
mod victim;

use std::collections::BTreeMap;

pub use chaos::Chaos;
pub(crate) use chaos::RequestWaiter;
use harness_sim::{Fate, FaultId};
use places::{Key, Scoped};
pub(crate) use victim::{Direction, Injected, Request, Undo, Victim};

use crate::report::Effect;
use crate::{Sim, Target};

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
            Lasting::Scheduled => self.sim.close_window(self.entry),
            Lasting::Dns(_) => {}
            Lasting::Datagrams(..) => self.sim.world.release_reordered(),
        }
        true
    }
}

pub(crate) enum Lasting {
    Simulated {
        /// Returns the simulator's faults for the hosts and pods that exist now.
        expand: Box<dyn Fn() -> Vec<Scoped>>,
        begun: BTreeMap<Key, FaultId>,
    },
    Chaos(chaos::Running),
    /// Chaos whose faults come from a schedule.
    Scheduled,
    Dns(Target),
    Datagrams(Target, Fate),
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

    fn begin(self, text: String, expand: impl Fn() -> Vec<Scoped> + 'static) -> ActiveFault {
        let entry = self.log(text, Effect::Counted(Vec::new()));
        let fault = Lasting::Simulated { expand: Box::new(expand), begun: BTreeMap::new() };
        let active = self.activate(entry, fault);
        self.apply_faults();
        active
    }

    fn activate(self, entry: usize, fault: Lasting) -> ActiveFault {
        self.state().faults.borrow_mut().insert(entry, fault);
        ActiveFault { sim: self, entry }
    }

    pub(crate) fn mark_effective(self, entry: usize) {
        self.state().entries.borrow_mut()[entry].effect = Effect::Known(true);
    }

    /// Extends the active faults to everything that they select, so that a new host or pod cannot bypass them.
    pub(crate) fn apply_faults(self) {
        let state = self.state();
        for (entry, fault) in state.faults.borrow_mut().iter_mut() {
            let Lasting::Simulated { expand, begun } = fault else { continue };
            let mut outdated = std::mem::take(begun);
            for scoped in expand() {
                let key = scoped.key();
                let id = outdated.remove(&key).unwrap_or_else(|| self.begin_scoped(*entry, scoped));
                begun.insert(key, id);
            }
            // An outdated path would cut a new pod off from its own side. A host keeps its fault.
            for (key, id) in outdated {
                if key.is_path() {
                    self.world.end(id);
                } else {
                    begun.insert(key, id);
                }
            }
        }
    }

    fn begin_scoped(self, entry: usize, scoped: Scoped) -> FaultId {
        let scope = scoped.scope();
        let id = self.world.begin_within(scoped.fault, scope);
        if let Effect::Counted(ids) = &mut self.state().entries.borrow_mut()[entry].effect {
            ids.push(id);
        }
        id
    }
}
