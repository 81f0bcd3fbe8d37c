//! Faults and their reports.
//!
//! [`crate::World::begin`] starts a fault and [`crate::World::end`] ends it. Every fault counts its
//! effects: a test with a fault that had no effect proves nothing.

use std::fmt;
use std::time::Duration;

use super::link::Link;

/// The number of a fault in its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FaultId(pub u64);

/// One side of a network path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Side {
    /// Every machine.
    All,
    /// All machines of a zone.
    Zone(String),
    /// One machine.
    Machine(String),
}

impl Side {
    pub(crate) fn has(&self, machine: &str, zone: &str) -> bool {
        match self {
            Side::All => true,
            Side::Zone(name) => name == zone,
            Side::Machine(name) => name == machine,
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Side::All => f.write_str("all"),
            Side::Zone(name) => write!(f, "zone {name}"),
            Side::Machine(name) => f.write_str(name),
        }
    }
}

/// A fault.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// Packets from one side to the other are lost. TCP retransmits them until the partition ends.
    Partition {
        /// The sending side.
        from: Side,
        /// The receiving side.
        to: Side,
        /// Whether the opposite direction is blocked as well.
        both_ways: bool,
    },
    /// Packets from one side to the other stay on the link and arrive in order when the hold ends.
    /// Until then it has the effects of a [`Fault::Partition`]: connections with data in flight
    /// time out after 924.6 s, connection attempts after 127 s, idle connections never. If both
    /// affect a path, the partition wins.
    ///
    /// Packets on the link arrive even if their sender has timed out, closed the connection or lost
    /// power. Only the handshake of a connection attempt that has timed out is dropped.
    Hold {
        /// The sending side.
        from: Side,
        /// The receiving side.
        to: Side,
        /// Whether the opposite direction is held as well.
        both_ways: bool,
    },
    /// The path between two sides has another link, in both directions.
    Degrade {
        /// One side.
        from: Side,
        /// The other side.
        to: Side,
        /// The properties of the path.
        link: Link,
    },
    /// Packets between two sides are lost at random, in both directions. Latency and bandwidth stay.
    Loss {
        /// One side.
        from: Side,
        /// The other side.
        to: Side,
        /// The probability that a packet is lost, in addition to the loss of the link.
        rate: f64,
    },
    /// The wall clock of a machine is wrong.
    Skew {
        /// The machine.
        machine: String,
        /// The deviation in nanoseconds. Negative is behind.
        nanos: i64,
    },
    /// The cores of a machine are slower.
    SlowCores {
        /// The machine.
        machine: String,
        /// The factor by which work takes longer. 1.0 is normal.
        factor: f64,
    },
    /// Reads and syncs on the disk of a machine take longer.
    SlowDisk {
        /// The machine.
        machine: String,
        /// The additional time of each call.
        by: Duration,
    },
    /// The disk of a machine is full: writes fail.
    FullDisk {
        /// The machine.
        machine: String,
    },
    /// Every call on the disk of a machine fails with an I/O error.
    FailingDisk {
        /// The machine.
        machine: String,
    },
    /// A fault without a duration.
    Point(PointFault),
}

/// A fault without a duration. [`crate::World`] has a method for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PointFault {
    /// A process is killed.
    Kill,
    /// A machine loses power.
    PowerOff,
    /// A machine gets an empty disk.
    ReplacedDisk,
    /// Bytes of a file are changed.
    Corruption,
    /// Open connections lose all further packets.
    DroppedConnections,
}

impl Fault {
    /// Returns the machines or zones that the fault affects: both sides of a network path, one
    /// machine, or none for a [`Fault::Point`].
    pub fn targets(&self) -> Vec<String> {
        match self {
            Fault::Partition { from, to, .. }
            | Fault::Hold { from, to, .. }
            | Fault::Degrade { from, to, .. }
            | Fault::Loss { from, to, .. } => vec![from.to_string(), to.to_string()],
            Fault::Skew { machine, .. }
            | Fault::SlowCores { machine, .. }
            | Fault::SlowDisk { machine, .. }
            | Fault::FullDisk { machine }
            | Fault::FailingDisk { machine } => vec![machine.clone()],
            Fault::Point(_) => Vec::new(),
        }
    }

    /// Returns the kind for reports.
    pub fn kind(&self) -> &'static str {
        match self {
            Fault::Partition { both_ways: true, .. } => "partition",
            Fault::Partition { both_ways: false, .. } => "one-way partition",
            Fault::Hold { both_ways: true, .. } => "hold",
            Fault::Hold { both_ways: false, .. } => "one-way hold",
            Fault::Degrade { .. } => "degraded link",
            Fault::Loss { .. } => "packet loss",
            Fault::Skew { .. } => "clock skew",
            Fault::SlowCores { .. } => "slow cores",
            Fault::SlowDisk { .. } => "slow disk",
            Fault::FullDisk { .. } => "full disk",
            Fault::FailingDisk { .. } => "failing disk",
            Fault::Point(PointFault::Kill) => "kill",
            Fault::Point(PointFault::PowerOff) => "power off",
            Fault::Point(PointFault::ReplacedDisk) => "replaced disk",
            Fault::Point(PointFault::Corruption) => "corrupt",
            Fault::Point(PointFault::DroppedConnections) => "dropped connections",
        }
    }
}

/// The duration and the effects of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultReport {
    /// The number of the fault.
    pub id: FaultId,
    /// The kind, see [`Fault::kind`].
    pub kind: String,
    /// The start in virtual time.
    pub from: Duration,
    /// The end in virtual time, if it has ended.
    pub until: Option<Duration>,
    /// The wall clock (true, not the machine's) at the start and at the end, in nanoseconds since
    /// the Unix epoch.
    pub wall: (i64, Option<i64>),
    /// See [`Fault::targets`].
    pub targets: Vec<String>,
    /// The number of affected packets, calls or processes.
    pub effects: u64,
    /// The last event of the task that started the fault.
    pub cause: Option<u64>,
}

/// A fault with its report.
pub(crate) struct ActiveFault {
    pub fault: Fault,
    pub report: FaultReport,
}
