//! What passes between the driver and a run. It crosses a process boundary, so it is plain data.
//!
//! * `schedule`: the faults of one run, and their text form
//! * `trace`: what a run passes back, with the `points` at which another fault could start
//! * `pins`: the words of the message at which a fault has started
//! * `durations`: how long a fault at a point can last

pub(super) mod durations;
pub(super) mod pins;
pub(super) mod points;
pub(super) mod schedule;
pub(super) mod trace;

use self::schedule::Action;
use crate::Chaos;

// This is not in `schedule`, because the fuzz target compiles that file alone.
impl Action {
    pub fn kind(self) -> Chaos {
        match self {
            Action::Kill => Chaos::Kill,
            Action::Pause => Chaos::Pause,
            Action::PowerOff => Chaos::PowerLoss,
            Action::Isolate => Chaos::Partition,
            Action::LoseReply => Chaos::LostReply,
            Action::DelayPackets => Chaos::Latency,
            Action::DropPackets => Chaos::PacketLoss,
            Action::ClockForward | Action::ClockBack => Chaos::ClockSkew,
            Action::SlowDisk => Chaos::SlowDisk,
            Action::Cut | Action::CutOutgoing | Action::CutIncoming => Chaos::PartialPartition,
            Action::Reset => Chaos::ConnectionReset,
            Action::FailLookups => Chaos::DnsFailure,
            Action::Duplicate => Chaos::DuplicateDatagrams,
            Action::Reorder => Chaos::ReorderDatagrams,
            Action::Terminate => Chaos::Terminate,
            Action::FillDisk => Chaos::FullDisk,
        }
    }
}
