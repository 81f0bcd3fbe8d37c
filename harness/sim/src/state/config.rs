//! The configuration of a run.

use std::sync::Arc;

use harness_env::WallTime;

use crate::model::machine::MachineSpec;
use crate::model::record::{EventSink, ProgressSink};
use crate::thread::watchdog::StallSink;

/// The configuration of a run.
#[derive(Clone)]
pub struct Config {
    pub(crate) seed: u64,
    pub(crate) machines: Vec<MachineSpec>,
    pub(crate) epoch: WallTime,
    pub(crate) preemption: f64,
    pub(crate) allows_tokio_spawn: bool,
    pub(crate) allows_signals: bool,
    pub(crate) simulates_libc: bool,
    pub(crate) separates_pods: bool,
    pub(crate) on_stall: Option<StallSink>,
    pub(crate) digest_trace: bool,
    pub(crate) compare_with: Option<Arc<[u16]>>,
    pub(crate) on_event: Option<EventSink>,
    pub(crate) on_progress: Option<ProgressSink>,
}

impl Config {
    /// Creates a world without machines that begins at 2017-01-01T00:00:00Z.
    pub fn new(seed: u64) -> Self {
        Config {
            seed,
            machines: Vec::new(),
            epoch: WallTime::from_unix(1_483_228_800),
            preemption: 0.0,
            allows_tokio_spawn: true,
            allows_signals: false,
            simulates_libc: false,
            separates_pods: false,
            on_stall: None,
            digest_trace: false,
            compare_with: None,
            on_event: None,
            on_progress: None,
        }
    }

    /// Lets programs wait for signals with `tokio::signal`. No signal ever comes. The runtime then needs its driver of
    /// I/O, which costs a system call for each poll.
    #[must_use]
    pub fn allow_signals(mut self) -> Self {
        self.allows_signals = true;
        self
    }

    /// Sets whether programs can use `tokio::net`, name lookups and `spawn_blocking`. The director
    /// then has to call [`World::set_system`](crate::World::set_system).
    #[must_use]
    pub fn simulate_libc(self, simulates_libc: bool) -> Self {
        Config { simulates_libc, ..self }
    }

    /// Lets network faults affect the traffic between the pods of one machine.
    #[must_use]
    pub fn separate_pods(self) -> Self {
        Config { separates_pods: true, ..self }
    }

    /// Calls `sink` on another thread, once per real second in which no poll has finished.
    #[must_use]
    pub fn on_stall(self, sink: StallSink) -> Self {
        Config { on_stall: Some(sink), ..self }
    }

    /// Adds a machine.
    #[must_use]
    pub fn machine(mut self, spec: MachineSpec) -> Self {
        self.machines.push(spec);
        self
    }

    /// Sets the wall-clock time at the start.
    #[must_use]
    pub fn epoch(mut self, epoch: WallTime) -> Self {
        self.epoch = epoch;
        self
    }

    /// Sets the probability that a [`harness_env::Preemption::point`] sleeps.
    #[must_use]
    pub fn preemption(mut self, probability: f64) -> Self {
        self.preemption = probability;
        self
    }

    /// Declares that programs start all their tasks through their `Env`, and the director through
    /// [`World::spawn`](crate::World::spawn). `tokio::spawn` then panics, which crashes a process. Each poll of a
    /// task is cheaper in such a run.
    ///
    /// The run does not detect two mistakes, which `clippy.toml` forbids. A task of `spawn_local` belongs to no
    /// process. A thread of the director that is not joined, such as that of `spawn_blocking`, wakes tasks late.
    #[must_use]
    pub fn refuse_tokio_spawn(mut self) -> Self {
        self.allows_tokio_spawn = false;
        self
    }

    /// Keeps the digest trace, to compare another run with it.
    #[must_use]
    pub fn keep_digest_trace(mut self) -> Self {
        self.digest_trace = true;
        self
    }

    /// Passes each event to `sink` when it happens. The sink must not emit `tracing` events: they
    /// would belong to the run.
    #[must_use]
    pub fn on_event(mut self, sink: EventSink) -> Self {
        self.on_event = Some(sink);
        self
    }

    /// Passes the time to `sink` after every few thousand steps. The sink must not use the world.
    #[must_use]
    pub fn on_progress(mut self, sink: ProgressSink) -> Self {
        self.on_progress = Some(sink);
        self
    }

    /// Compares the run with the digest trace of another run, for [`crate::Report::diverged`].
    #[must_use]
    pub fn compare_with(mut self, digest_trace: Arc<[u16]>) -> Self {
        self.compare_with = Some(digest_trace);
        self
    }
}
