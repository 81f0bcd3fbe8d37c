//! Tells which resources a machine or process has used, so that a search can skip faults without an effect.

use std::time::Duration;

use crate::World;
use crate::world::with_run;

impl World {
    /// Returns the time of the last call on a machine's simulated disk.
    #[doc(hidden)]
    pub fn last_disk_use(&self, machine: &str) -> Option<Duration> {
        with_run(|state| state.machines[state.machine(machine)].last_disk_use)
    }

    /// Returns whether a process has ever had a TCP socket.
    #[doc(hidden)]
    pub fn has_used_tcp(&self, process: usize) -> bool {
        with_run(|state| state.processes[process].next_socket > 0)
    }

    /// Returns whether a process survives [`World::terminate`] for a while.
    #[doc(hidden)]
    pub fn handles_termination(&self, process: usize) -> bool {
        with_run(|state| state.processes[process].termination.is_some())
    }
}
