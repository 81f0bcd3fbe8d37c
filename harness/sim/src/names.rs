//! Looks up and renames machines.

use std::net::IpAddr;

use crate::state::{disk_key, empty_disk, with_state};
use crate::world::{World, with_run};

impl World {
    /// Returns the address of a machine, if this thread runs a simulation that has one of this name.
    #[doc(hidden)]
    pub fn lookup(name: &str) -> Option<IpAddr> {
        with_state(|state| state.by_name.get(name).map(|index| state.machines[*index].ip))?
    }

    /// Gives an unused machine its name and zone. `turmoil-net` cannot add hosts to a running
    /// network, so a run that adds machines has to declare spare ones.
    ///
    /// # Panics
    /// If `spare` does not exist, or `name` does.
    #[doc(hidden)]
    pub fn claim_machine(&self, spare: &str, name: &str, zone: &str) {
        with_run(|state| {
            let index = state.machine(spare);
            state.by_name.remove(spare);
            let taken = state.by_name.insert(name.to_owned(), index);
            assert!(taken.is_none(), "two machines are called {name:?}");
            let machine = &mut state.machines[index];
            (machine.name, machine.zone) = (name.to_owned(), zone.to_owned());
            machine.fs = empty_disk(disk_key(state.seed, name));
        });
    }
}
