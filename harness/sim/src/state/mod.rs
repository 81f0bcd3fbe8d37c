//! The state of a run: machines, processes, packets, links, faults and the record.
//!
//! It is a thread-local, so that sockets and disks need no reference to it and a run cannot reach
//! another run. Borrows never nest: code that can call back, such as dropping a socket or emitting
//! an event, must not run while the state is borrowed.

pub(crate) mod config;
pub(crate) mod current;
pub(crate) mod faults;
pub(crate) mod hooks;
pub mod io_events;
pub(crate) mod network_view;
pub(crate) mod postponed;
pub(crate) mod process;
pub(crate) mod scopes;
pub(crate) mod sockets;
pub(crate) mod task_order;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use harness_env::WallTime;
use rustc_hash::FxHashMap;
use tokio::runtime::{Handle, RuntimeMetrics};
use tokio::time::Instant;
use turmoil_net::{KernelConfig, Net};

use self::config::Config;
use self::network_view::{Links, NetworkView};
use self::process::{ProcessState, Series};
use self::scopes::Scopes;
use self::sockets::datagrams::Datagrams;
use self::sockets::table::SocketTable;
use crate::fabric::ends::Ends;
use crate::fabric::{Fabric, hairpin};
use crate::model::fault::{ActiveFault, Fault, FaultId};
use crate::model::ids::{MachineId, ProcessId};
use crate::model::machine::{Machine, MachineSpec, disk_key, empty_disk};
use crate::model::record::{ComponentState, Digest, Record, StateChange};
use crate::thread::entropy;

/// Ethernet jumbo frames, as in the network of a cloud provider.
pub(crate) const MTU: u32 = 9_001;

thread_local! {
    static STATE: RefCell<Option<State>> = const { RefCell::new(None) };
}

/// Calls `f` with the state of this thread's run. Returns `None` outside of a run.
pub(crate) fn with_state<R>(f: impl FnOnce(&mut State) -> R) -> Option<R> {
    STATE.try_with(|state| state.borrow_mut().as_mut().map(f)).ok().flatten()
}

/// Like [`with_state`], for callers that exist only inside a run.
pub(crate) fn with_run<R>(f: impl FnOnce(&mut State) -> R) -> R {
    with_state(f).expect("World is used inside its run")
}

/// Like [`with_state`], but returns `None` while the state is borrowed, as it can be in a panic.
pub(crate) fn peek_state<R>(f: impl FnOnce(&State) -> R) -> Option<R> {
    STATE.try_with(|state| state.try_borrow().ok()?.as_ref().map(f)).ok().flatten()
}

pub(crate) struct State {
    start: Instant,
    /// The counters of the run's runtime.
    runtime: RuntimeMetrics,
    /// How often the runtime had parked when a poll last set the thread's clocks.
    parks_at_sync: u64,
    pub seed: u64,
    epoch: WallTime,
    /// The sum of all jumps of the wall clock, in nanoseconds.
    pub jumped: i64,
    pub preemption: f64,
    pub machines: Vec<Machine>,
    pub by_name: BTreeMap<String, MachineId>,
    pub by_ip: BTreeMap<IpAddr, MachineId>,
    /// The process of each pod address that is in use.
    pub holders: FxHashMap<IpAddr, ProcessId>,
    pub processes: Vec<ProcessState>,
    pub incarnations: BTreeMap<(MachineId, String, Series), u64>,
    pub fabric: Fabric,
    pub links: Links,
    pub faults: BTreeMap<FaultId, ActiveFault>,
    /// The active faults of network paths. They are checked for each packet.
    pub path_faults: Vec<(FaultId, Fault)>,
    pub scopes: Scopes,
    pub record: Record,
    pub sockets: SocketTable,
    pub datagrams: Datagrams,
    /// The digest of the director's events.
    pub world_digest: Digest,
}

impl State {
    /// Returns the virtual time since the start of the run.
    pub fn now(&self) -> Duration {
        self.elapsed(Instant::now())
    }

    pub fn elapsed(&self, at: Instant) -> Duration {
        at.saturating_duration_since(self.start)
    }

    /// Returns the wall-clock time with a skew in nanoseconds.
    pub fn wall(&self, skew: i64) -> WallTime {
        self.wall_at(self.now(), skew)
    }

    /// As [`State::wall`], for a caller that already has the virtual time.
    pub fn wall_at(&self, elapsed: Duration, skew: i64) -> WallTime {
        WallTime(self.epoch.plus(elapsed).0 + self.jumped + skew)
    }

    /// Sets the clocks that libraries on this thread read.
    pub fn sync_clocks(&self) {
        let elapsed = self.now();
        let wall = self.epoch.plus(elapsed).0 + self.jumped;
        entropy::set_clock(elapsed, wall);
    }

    /// Sets the thread's clocks if the runtime has parked since the last call: virtual time passes only then.
    /// Setting them after each park would cost more, because tokio parks several times for a timer.
    #[inline(always)]
    pub fn sync_clocks_after_park(&mut self) {
        let parks = self.runtime.worker_park_count(0);
        if std::mem::replace(&mut self.parks_at_sync, parks) != parks {
            self.sync_clocks();
        }
    }

    pub fn process(&self, id: ProcessId) -> Option<&ProcessState> {
        self.processes.get(id.0)
    }

    pub fn process_mut(&mut self, id: ProcessId) -> Option<&mut ProcessState> {
        self.processes.get_mut(id.0)
    }

    /// Returns whether this address of a machine answers packets.
    pub fn is_up(&self, machine: MachineId, ip: IpAddr) -> bool {
        let machine = &self.machines[machine];
        let ip = hairpin::resolve(ip);
        machine.powered && (machine.ip == ip || self.holders.contains_key(&ip))
    }

    /// Returns whether both sides of a connection are on one machine. The driver sees none of its packets.
    pub fn is_local(&self, ends: Ends) -> bool {
        !hairpin::is_alias(ends.peer.ip())
            && self.by_ip.get(&ends.host) == self.by_ip.get(&ends.reversed().host)
    }

    /// Borrows the fabric and the part of the state that it reads.
    pub fn fabric_and_topology(&mut self) -> (&mut Fabric, NetworkView<'_>) {
        let view = NetworkView {
            machines: &self.machines,
            by_ip: &self.by_ip,
            holders: &self.holders,
            links: &self.links,
            path_faults: &self.path_faults,
            scopes: &self.scopes,
            processes: &self.processes,
        };
        (&mut self.fabric, view)
    }

    /// Lets the fabric retry flows after a path may have opened.
    pub fn retry_unblocked(&mut self) {
        let now = Instant::now();
        let (fabric, view) = self.fabric_and_topology();
        fabric.retry_unblocked(now, &view);
    }

    /// Records the new state of a machine, or of a process on it.
    pub fn record_state(&mut self, machine: MachineId, process: &str, state: ComponentState) {
        let (wall, machine) = (self.wall(0).0, self.machines[machine].name.clone());
        let change = StateChange { wall, machine, process: process.to_owned(), state };
        self.record.state_changes.push(change);
    }

    /// Looks up a machine by its name.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn machine(&self, name: &str) -> MachineId {
        *self.by_name.get(name).unwrap_or_else(|| panic!("no machine is called {name:?}"))
    }
}

/// The bytes that a socket of unchanged code accepts before a write waits. Linux grows its send buffer up to
/// 4 MiB (`tcp_wmem`), of which a part is overhead.
pub(crate) const SEND_BUFFER: usize = 2560 * 1024;

/// Creates the state of this thread, and returns the network of its machines.
pub(crate) fn build(config: &Config) -> Net {
    // The fabric delays packets instead of dropping them, so the kernels must never retransmit.
    // They must not drop a SYN either, so `connect` applies the limit of the backlog.
    let mut kernel = KernelConfig::default().mtu(MTU).retx_threshold(u32::MAX);
    if config.simulates_libc {
        kernel = kernel.send_buf_cap(SEND_BUFFER);
    }
    let mut net = Net::with_config(kernel.default_backlog(usize::MAX));
    let start = Instant::now();
    let mut machines = Vec::new();
    let (mut by_name, mut by_ip) = (BTreeMap::new(), BTreeMap::new());
    for (n, spec) in config.machines.iter().enumerate() {
        let ip = spec.ip.unwrap_or_else(|| MachineSpec::default_ip(n));
        let mut addresses = vec![ip];
        addresses.extend(&spec.pod_ips);
        let was = by_name.insert(spec.name.clone(), MachineId(n));
        assert!(was.is_none(), "two machines are called {:?}", spec.name);
        for address in &addresses {
            let was = by_ip.insert(*address, MachineId(n));
            assert!(was.is_none(), "two machines have the address {address}");
        }
        machines.push(Machine {
            name: spec.name.clone(),
            zone: spec.zone.clone(),
            ip,
            net: net.add_host(addresses),
            powered: true,
            boot: 1,
            fs: empty_disk(disk_key(config.seed, &spec.name)),
            fsync: spec.fsync,
            disk_faults: Default::default(),
            last_disk_use: None,
            freed_names: Default::default(),
            unsynced: Default::default(),
            cores: vec![start; spec.cores],
            slowness: 1.0,
            skew: 0,
            digest: Digest::default(),
        });
    }
    STATE.with(|slot| {
        assert!(slot.borrow().is_none(), "a thread has only one run");
        *slot.borrow_mut() = Some(State {
            start,
            runtime: Handle::current().metrics(),
            parks_at_sync: 0,
            seed: config.seed,
            epoch: config.epoch,
            jumped: 0,
            preemption: config.preemption,
            machines,
            by_name,
            by_ip,
            holders: FxHashMap::default(),
            processes: Vec::new(),
            incarnations: BTreeMap::new(),
            fabric: Fabric::new(config.seed),
            links: Links::default(),
            faults: BTreeMap::new(),
            path_faults: Vec::new(),
            scopes: Scopes { separates_pods: config.separates_pods, ..Scopes::default() },
            record: Record {
                digest_trace: config.digest_trace.then(Vec::new),
                other: config.compare_with.clone(),
                on_event: config.on_event.clone(),
                on_progress: config.on_progress.clone(),
                ..Record::default()
            },
            sockets: SocketTable::default(),
            datagrams: Datagrams::default(),
            world_digest: Digest::default(),
        });
    });
    net
}

/// Removes the state. The network stays, because tasks still have to drop their sockets.
pub(crate) fn tear_down() -> (State, Duration) {
    let state = STATE.with(|slot| slot.borrow_mut().take()).expect("build() was called");
    let simulated = state.now();
    (state, simulated)
}
