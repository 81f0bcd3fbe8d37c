//! Looks up machines, and controls their power and their disks.

use std::net::IpAddr;
use std::time::Duration;

use harness_env::rng;
use tokio::time::Instant;
use turmoil_fs::FsContext;

use super::World;
use crate::fabric::kernels::wake_driver;
use crate::io::tcp::probe::purge_connections;
use crate::model::exit::Exit;
use crate::model::fault::{Fault, PointFault};
use crate::model::ids::ProcessId;
use crate::model::machine::{disk_key, empty_disk};
use crate::model::record::ComponentState;
use crate::process::lifecycle::end_process;
use crate::state::{with_run, with_state};

impl World {
    /// Returns the address of a machine.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn ip(&self, machine: &str) -> IpAddr {
        with_run(|state| state.machines[state.machine(machine)].ip)
    }

    /// Returns the availability zone of a machine.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn zone(&self, machine: &str) -> String {
        with_run(|state| state.machines[state.machine(machine)].zone.clone())
    }

    /// Returns whether a machine has power.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn has_power(&self, machine: &str) -> bool {
        with_run(|state| state.machines[state.machine(machine)].powered)
    }

    /// Returns how long new work would wait for a core of a machine.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn cpu_wait(&self, machine: &str) -> Duration {
        let free =
            with_run(|state| state.machines[state.machine(machine)].cores.iter().min().copied());
        free.map_or(Duration::ZERO, |at| at.saturating_duration_since(Instant::now()))
    }

    /// Returns the number of boots of a machine, including the first.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn boot(&self, machine: &str) -> u64 {
        with_run(|state| state.machines[state.machine(machine)].boot)
    }

    /// Returns the address of a machine, if this thread runs a simulation that has one of this name.
    pub fn lookup(name: &str) -> Option<IpAddr> {
        with_state(|state| state.by_name.get(name).map(|index| state.machines[*index].ip))?
    }

    /// Gives an unused machine its name and zone. `turmoil-net` cannot add hosts to a running
    /// network, so a run that adds machines has to declare spare ones.
    ///
    /// # Panics
    /// If `spare` does not exist, or `name` does.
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

    /// Switches a machine off. It sends no further packet, its processes end, and writes that were
    /// not synced are lost or torn.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn power_off(&self, machine: &str) {
        let (ids, ips) = with_run(|state| {
            let index = state.machine(machine);
            if !state.machines[index].powered {
                return (Vec::new(), Vec::new());
            }
            state.machines[index].powered = false;
            state.record_state(index, "", ComponentState::PoweredOff);
            let ids: Vec<ProcessId> = (0..state.processes.len())
                .map(ProcessId)
                .filter(|id| {
                    state.processes[*id].machine == index && state.processes[*id].is_alive()
                })
                .collect();
            let ips: Vec<IpAddr> =
                state.by_ip.iter().filter(|(_, m)| **m == index).map(|(ip, _)| *ip).collect();
            state.fabric.forget_senders(|ip| ips.contains(&ip));
            state.record_fault(Fault::Point(PointFault::PowerOff), ids.len() as u64);
            (ids, ips)
        });
        // Remove the connections first, so that closing the sockets sends no packets.
        purge_connections(&ips);
        for id in ids {
            end_process(id, Exit::PowerLost);
        }
        purge_connections(&ips);
        with_run(|state| {
            let index = state.machine(machine);
            state.machines[index].fs.crash();
            state.machines[index].unsynced.clear();
        });
        wake_driver();
    }

    /// Like [`power_off`](Self::power_off), but no part of an unsynced write survives.
    pub fn power_off_without_tearing(&self, machine: &str) {
        let disk = with_run(|state| state.machines[state.machine(machine)].fs.clone());
        let swap = |rng| {
            let _entered = disk.enter();
            FsContext::current(|context| std::mem::replace(&mut context.fs.rng, rng))
        };
        // `turmoil-fs` draws the number of surviving sectors from this generator.
        let own = swap(Box::new(Zeros));
        self.power_off(machine);
        swap(own);
    }

    /// Replaces the disk of a machine without power by an empty one.
    ///
    /// # Panics
    /// If there is no such machine, or if it has power.
    pub fn replace_disk(&self, machine: &str) {
        with_run(|state| {
            let (index, seed) = (state.machine(machine), state.seed);
            state.record_fault(Fault::Point(PointFault::ReplacedDisk), 1);
            let machine = &mut state.machines[index];
            assert!(!machine.powered, "{} has power", machine.name);
            let key = rng::derive_n(disk_key(seed, &machine.name), machine.boot);
            machine.fs = empty_disk(key);
            machine.freed_names.clear();
            machine.unsynced.clear();
        });
    }

    /// Switches a machine on. The director has to start its programs again. Packets of old
    /// connections are answered with a reset.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn power_on(&self, machine: &str) {
        with_run(|state| {
            let index = state.machine(machine);
            let now = Instant::now();
            let machine = &mut state.machines[index];
            if !machine.powered {
                machine.powered = true;
                machine.boot += 1;
                machine.cores.fill(now);
                state.record_state(index, "", ComponentState::Running);
                state.retry_unblocked();
            }
        });
        wake_driver();
    }

    /// Flips a bit of a file, as a failing disk does. Returns whether the file has a byte at
    /// `offset`.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn corrupt(&self, machine: &str, path: &str, offset: u64) -> bool {
        use std::os::unix::fs::FileExt;
        let disk = with_run(|state| {
            state.record_fault(Fault::Point(PointFault::Corruption), 1);
            state.machines[state.machine(machine)].fs.clone()
        });
        let _entered = disk.enter();
        let open = turmoil_fs::shim::std::fs::OpenOptions::new().read(true).write(true).open(path);
        let Ok(file) = open else { return false };
        let mut byte = [0];
        if file.read_exact_at(&mut byte, offset).is_err() {
            return false;
        }
        byte[0] ^= 1;
        file.write_all_at(&byte, offset).is_ok() && file.sync_all().is_ok()
    }

    /// Returns the time of the last call on a machine's simulated disk.
    pub fn last_disk_use(&self, machine: &str) -> Option<Duration> {
        with_run(|state| state.machines[state.machine(machine)].last_disk_use)
    }
}

struct Zeros;

impl rand_core::RngCore for Zeros {
    fn next_u32(&mut self) -> u32 {
        0
    }

    fn next_u64(&mut self) -> u64 {
        0
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        bytes.fill(0);
    }
}
