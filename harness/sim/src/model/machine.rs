//! Machines and their configuration.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use harness_env::rng;
use tokio::time::Instant;
use turmoil_fs::{Fs, FsConfig};
use turmoil_net::HostId;

use super::fault::FaultId;
use super::ids::{MachineId, index_by};
use super::record::Digest;

/// The size of a disk sector. A power loss can tear a write at its boundaries.
const SECTOR: u64 = 512;
/// The resolution of tokio's timers.
pub(crate) const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// The configuration of a machine.
#[derive(Clone, Debug)]
pub struct MachineSpec {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) ip: Option<IpAddr>,
    pub(crate) pod_ips: Vec<IpAddr>,
    pub(crate) cores: usize,
    pub(crate) fsync: Duration,
}

impl MachineSpec {
    /// Creates a machine with two cores, one address and no zone. Its `fsync` takes 1 ms.
    pub fn new(name: impl Into<String>) -> Self {
        MachineSpec {
            name: name.into(),
            zone: String::new(),
            ip: None,
            pod_ips: Vec::new(),
            cores: 2,
            fsync: Duration::from_millis(1),
        }
    }

    /// Sets the availability zone.
    #[must_use]
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = zone.into();
        self
    }

    /// Sets the address. The default is 10.0.x.y, in the order of declaration.
    #[must_use]
    pub fn ip(mut self, ip: IpAddr) -> Self {
        self.ip = Some(ip);
        self
    }

    /// Sets the addresses for pods. Packets to an address without a process get no answer.
    #[must_use]
    pub fn pod_ips(mut self, ips: impl IntoIterator<Item = IpAddr>) -> Self {
        self.pod_ips = ips.into_iter().collect();
        self
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sets the number of cores.
    #[must_use]
    pub fn cores(mut self, cores: usize) -> Self {
        self.cores = cores.max(1);
        self
    }

    /// Sets the duration of an `fsync`.
    #[must_use]
    pub fn fsync(mut self, fsync: Duration) -> Self {
        self.fsync = fsync;
        self
    }

    /// Returns the default address of the machine with index `n`.
    pub(crate) fn default_ip(n: usize) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(10, 0, (n / 250) as u8, (n % 250 + 1) as u8))
    }
}

/// The state of a machine.
pub(crate) struct Machine {
    pub name: String,
    pub zone: String,
    pub ip: IpAddr,
    pub net: HostId,
    pub powered: bool,
    /// The number of boots, including the first.
    pub boot: u64,
    pub fs: Fs,
    pub fsync: Duration,
    pub disk_faults: DiskFaults,
    pub last_disk_use: Option<Duration>,
    /// Names that a rename or a removal has freed, but not yet durably.
    pub freed_names: BTreeSet<PathBuf>,
    /// The files by their paths.
    pub unsynced: std::collections::BTreeMap<PathBuf, super::unsynced::Unsynced>,
    /// The instant at which each core becomes free.
    pub cores: Vec<Instant>,
    /// The factor by which each use of a core takes longer. 1.0 is normal.
    pub slowness: f64,
    /// Wall clock minus true time, in nanoseconds.
    pub skew: i64,
    pub digest: Digest,
}

index_by!(MachineId => Machine);

impl Machine {
    /// Books `cpu` on the core that becomes free first. Returns the instant until which the caller must
    /// sleep, if any.
    ///
    /// Most work is shorter than a timer's resolution. A core therefore records the exact time at which
    /// it becomes free, so that short work adds up, and overload delays all programs of the machine.
    pub fn book(&mut self, now: Instant, cpu: Duration) -> Option<Instant> {
        let cost = cpu.mul_f64(self.slowness);
        let core = self.cores.iter_mut().min().expect("a machine has a core");
        *core = (*core).max(now) + cost;
        let done = *core;
        (done >= now + TIMER_RESOLUTION).then_some(done)
    }
}

/// Returns the key of the random numbers of a machine's first disk.
pub(crate) fn disk_key(seed: u64, machine: &str) -> u64 {
    rng::derive(rng::derive(seed, "disk"), machine)
}

pub(crate) fn empty_disk(key: u64) -> Fs {
    let mut config = FsConfig::default();
    config.block_size(SECTOR);
    Fs::builder().config(config).seed(key).build()
}

/// The active faults of a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskFaults {
    pub slow: Option<(FaultId, Duration)>,
    pub full: Option<FaultId>,
    pub failing: Option<FaultId>,
}
