//! The simulation: machines, zones and virtual time.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use harness_env::host::Identity;
use harness_env::{Env, WallTime, rng};

use crate::disk::Store;
use crate::host::ClassicHost;

/// The number of connections that wait for `accept` and of segments that wait for a read. turmoil
/// panics if more connections wait.
const TCP_CAPACITY: usize = 4096;
/// The longest run. turmoil then returns an error.
const HORIZON: Duration = Duration::from_hours(365 * 24);

/// The configuration of a simulation.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The random seed.
    pub seed: u64,
    /// The length of a step and the resolution of the network.
    pub tick: Duration,
    /// The minimum one-way delay of a message.
    pub latency_min: Duration,
    /// The maximum one-way delay of a message.
    pub latency_max: Duration,
    /// The wall-clock time at the start.
    pub epoch: WallTime,
}

impl Settings {
    /// Returns a tick of 1 ms, a delay of 1 ms and the start 2017-01-01T00:00:00Z.
    pub fn new(seed: u64) -> Self {
        Settings {
            seed,
            tick: Duration::from_millis(1),
            latency_min: Duration::from_millis(1),
            latency_max: Duration::from_millis(1),
            epoch: WallTime::from_unix(1_483_228_800),
        }
    }

    /// Sets the length of a tick.
    #[must_use]
    pub fn tick(mut self, tick: Duration) -> Self {
        self.tick = tick;
        self
    }
}

/// A simulation. Dropping it ends all programs.
pub struct Sim {
    inner: turmoil::Sim<'static>,
    settings: Settings,
    machines: BTreeMap<String, Machine>,
}

struct Machine {
    zone: String,
    ip: IpAddr,
    store: Arc<Store>,
}

impl Sim {
    /// Creates a simulation without machines.
    pub fn new(settings: Settings) -> Self {
        let epoch = SystemTime::UNIX_EPOCH + settings.epoch.since(WallTime(0));
        let inner = turmoil::Builder::new()
            .rng_seed(settings.seed)
            .epoch(epoch)
            .tick_duration(settings.tick)
            .min_message_latency(settings.latency_min)
            .max_message_latency(settings.latency_max)
            .simulation_duration(HORIZON)
            .tcp_capacity(TCP_CAPACITY)
            .build();
        Sim { inner, settings, machines: BTreeMap::new() }
    }

    /// Returns the address of a machine, which need not exist yet. Addresses are assigned in the
    /// order of first use.
    pub fn ip(&self, machine: &str) -> IpAddr {
        self.inner.lookup(machine)
    }

    /// Adds a machine to `zone` and starts its program as `process`. [`Sim::bounce`] starts it
    /// again with the durable part of the disk.
    ///
    /// # Panics
    /// If the machine exists already.
    pub fn start<F>(
        &mut self,
        machine: &str,
        zone: &str,
        process: &str,
        program: impl Fn(Env) -> F + 'static,
    ) where
        F: Future<Output = Result<(), String>> + 'static,
    {
        let ip = self.ip(machine);
        let store = Arc::new(Store::default());
        let known = Machine { zone: zone.to_owned(), ip, store: store.clone() };
        let was = self.machines.insert(machine.to_owned(), known);
        assert!(was.is_none(), "two machines are called {machine:?}");
        let identity = Identity {
            machine: machine.to_owned(),
            zone: zone.to_owned(),
            process: process.to_owned(),
            incarnation: 0,
            ip,
        };
        let Settings { seed, epoch, .. } = self.settings;
        start_host(&mut self.inner, identity, seed, epoch, store, program);
    }

    /// Returns the virtual time since the start.
    pub fn elapsed(&self) -> Duration {
        self.inner.elapsed()
    }

    /// Advances by one tick.
    ///
    /// # Errors
    /// The error that a program returned.
    ///
    /// # Panics
    /// If a program panics.
    pub fn step(&mut self) -> Result<(), String> {
        self.inner.step().map(|_| ()).map_err(|e| e.to_string())
    }

    /// Advances by `time`, rounded up to a tick.
    ///
    /// # Errors
    /// As [`Sim::step`].
    pub fn run_for(&mut self, time: Duration) -> Result<(), String> {
        let until = self.elapsed() + time;
        while self.elapsed() < until {
            self.step()?;
        }
        Ok(())
    }

    /// Advances until `done` returns true, at most by `limit`. Returns whether it did.
    ///
    /// # Errors
    /// As [`Sim::step`].
    pub fn run_until(
        &mut self,
        limit: Duration,
        mut done: impl FnMut() -> bool,
    ) -> Result<bool, String> {
        let until = self.elapsed() + limit;
        while !done() {
            if self.elapsed() >= until {
                return Ok(false);
            }
            self.step()?;
        }
        Ok(true)
    }

    /// Holds the messages between two zones, or within one, until [`Sim::release`].
    pub fn hold(&self, a: &str, b: &str) {
        self.for_each_pair(a, b, |a, b| self.inner.hold(a, b));
    }

    /// Ends a hold and delivers the messages.
    pub fn release(&self, a: &str, b: &str) {
        self.for_each_pair(a, b, |a, b| self.inner.release(a, b));
    }

    /// Drops the messages between two zones until [`Sim::repair`]. Streams that lose one stall
    /// forever.
    pub fn partition(&self, a: &str, b: &str) {
        self.for_each_pair(a, b, |a, b| self.inner.partition(a, b));
    }

    /// Ends a partition.
    pub fn repair(&self, a: &str, b: &str) {
        self.for_each_pair(a, b, |a, b| self.inner.repair(a, b));
    }

    fn for_each_pair(&self, a: &str, b: &str, f: impl Fn(IpAddr, IpAddr)) {
        let in_zone = |zone: &str| -> Vec<IpAddr> {
            self.machines.values().filter(|m| m.zone == zone).map(|m| m.ip).collect()
        };
        for from in in_zone(a) {
            for to in in_zone(b) {
                if from != to {
                    f(from, to);
                }
            }
        }
    }

    /// Crashes a machine. Its program ends, and data that was not synced is lost.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn crash(&mut self, machine: &str) {
        self.inner.crash(machine);
        self.machines[machine].store.crash();
    }

    /// Restarts the program of a crashed machine.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn bounce(&mut self, machine: &str) {
        self.inner.bounce(machine);
    }
}

/// Adds a host to the caller's own simulation. Each restart loses the data that was not synced.
pub fn add_host<F>(sim: &mut turmoil::Sim<'_>, name: &str, program: impl Fn(Env) -> F + 'static)
where
    F: Future<Output = Result<(), String>> + 'static,
{
    let identity = Identity {
        machine: name.to_owned(),
        zone: String::new(),
        process: name.to_owned(),
        incarnation: 0,
        ip: sim.lookup(name),
    };
    let epoch = WallTime(0).plus(sim.since_epoch() - sim.elapsed());
    let store = Arc::new(Store::default());
    // turmoil does not expose its seed. It still varies the run, through the network's latency.
    start_host(sim, identity, 0, epoch, store.clone(), move |env| {
        store.crash();
        program(env)
    });
}

fn start_host<F>(
    sim: &mut turmoil::Sim<'_>,
    identity: Identity,
    seed: u64,
    epoch: WallTime,
    store: Arc<Store>,
    program: impl Fn(Env) -> F + 'static,
) where
    F: Future<Output = Result<(), String>> + 'static,
{
    // The same keys as in harness-sim, so that a program draws the same numbers on both.
    let key = rng::derive(rng::derive(seed, "process"), &identity.machine);
    let key = rng::derive(key, &identity.process);
    let incarnations = Cell::new(0);
    sim.host(identity.machine.clone(), move || {
        let incarnation = incarnations.replace(incarnations.get() + 1);
        let host = ClassicHost::new(
            Identity { incarnation, ..identity.clone() },
            rng::derive_n(key, incarnation),
            epoch,
            store.clone(),
        );
        let ended = program(Env::new(Arc::new(host)));
        async move { ended.await.map_err(Into::into) }
    });
}
