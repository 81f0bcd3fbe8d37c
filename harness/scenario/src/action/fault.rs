//! Faults of machines, disks, links and clocks.

use std::fmt;
use std::time::Duration;

use crate::action::kind::{ActionClass, ActionKind as Kind};
use crate::action::notation::{Parts, length, number, text};
use crate::action::target::Target;

/// A fault, or the end of faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultAction {
    /// Cuts the power of machines.
    PowerOff(Target),
    /// Restores the power of machines. Supervised programs start again.
    PowerOn(Target),
    /// Kills the supervised programs on machines. Their supervisor restarts them.
    Kill(Target),
    /// Pauses the supervised programs on machines.
    Pause(Target, Duration),
    /// Drops all packets between two groups, or only those to the second group if the flag is set.
    Partition(Target, Target, bool, FaultDuration),
    /// Adds latency between two groups.
    SlowLink(Target, Target, Duration, FaultDuration),
    /// Loses packets between two groups at random.
    PacketLoss(Target, Target, LossRate, FaultDuration),
    /// Loses all packets of the connections that exist between two groups. New connections work.
    DropConnections(Target, Target),
    /// Adds latency to each disk access.
    SlowDisk(Target, Duration, FaultDuration),
    /// Fails writes that need more disk space.
    DiskFull(Target, FaultDuration),
    /// Fails each disk access.
    DiskError(Target, FaultDuration),
    /// Sets the wall clock forward.
    ClockSkew(Target, Duration, FaultDuration),
    /// Ends all active faults and restores the power of all machines.
    Heal,
    /// Injects random faults for a time.
    Chaos(Duration),
    /// Stops a thread of a real Go program at the point with this number, and then kills the program. With a
    /// function, only the entries of that one count.
    Trap(Target, Option<String>, u32),
    /// Fails the pulls of the images that a pattern selects, on workers.
    PullError(Target, String, FaultDuration),
    /// Runs a command among the processes of machines, and the second one when the fault ends.
    Command(Target, String, Option<String>, FaultDuration),
    /// Flips a bit of one of the files that a pattern selects.
    FlipBit(Target, String),
    /// Cuts the end off one of the files that a pattern selects.
    TruncateFile(Target, String),
}

/// What a fault does to its targets. Code that treats a group of faults alike asks for this instead
/// of listing them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultEffect {
    /// A machine, link, disk or registry fails.
    Failure,
    /// The selected processes stop at once, while their machines keep running.
    Stop,
    /// A process crashes when it reaches a point in its code.
    Trap,
    /// Each packet or disk access takes this much longer.
    Delay(Duration),
    /// Packets are lost at random, and retransmitted.
    Loss(LossRate),
    /// The wall clock is wrong.
    Clock,
    /// Stored data is corrupted.
    Damage,
    /// Other faults end.
    Repair,
    /// The effect depends on a user's command or on a random schedule.
    Unknown,
}

/// The duration of a fault; `None`: until `heal`.
pub type FaultDuration = Option<Duration>;

/// The share of packets that are lost, in hundredths of a percent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LossRate(u32);

impl LossRate {
    /// The highest rate. A path that loses more packets is a partition.
    const MAX: f64 = 90.0;

    /// Returns the rate of a percentage above 0 and at most 90.
    pub fn of_percent(percent: f64) -> Option<Self> {
        let rate = (percent * 100.0).round() as u32;
        (rate > 0 && percent <= Self::MAX).then_some(LossRate(rate))
    }

    /// Returns the probability that a packet is lost.
    pub fn probability(self) -> f64 {
        f64::from(self.0) / 10_000.0
    }
}

impl fmt::Display for LossRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", f64::from(self.0) / 100.0)
    }
}

impl FaultAction {
    /// Returns its name in events and results.
    pub fn name(&self) -> &'static str {
        self.parts().0.event_name()
    }

    /// Whether an event of this kind reports that a step injects a fault.
    pub fn is_injected_by(kind: &str) -> bool {
        Kind::of_event(kind).is_some_and(|kind| kind.class() == ActionClass::Fault)
    }

    /// Whether an event of this kind reports that a step injects or ends a fault.
    pub fn is_reported_by(kind: &str) -> bool {
        matches!(
            Kind::of_event(kind).map(Kind::class),
            Some(ActionClass::Fault | ActionClass::Repair)
        )
    }

    pub(super) fn parts(&self) -> Parts {
        let at = |target: &Target| text(target.text());
        let lasting = |duration: &FaultDuration| duration.and_then(length);
        match self {
            Self::PowerOff(on) => (Kind::PowerOff, vec![at(on)]),
            Self::PowerOn(on) => (Kind::PowerOn, vec![at(on)]),
            Self::Kill(on) => (Kind::Kill, vec![at(on)]),
            Self::Pause(on, duration) => (Kind::Pause, vec![at(on), length(*duration)]),
            Self::Partition(from, to, one_way, duration) => (
                Kind::Partition,
                vec![at(from), at(to), Some((*one_way).into()), lasting(duration)],
            ),
            Self::SlowLink(from, to, by, duration) => {
                (Kind::SlowLink, vec![at(from), at(to), length(*by), lasting(duration)])
            }
            Self::PacketLoss(from, to, rate, duration) => (
                Kind::PacketLoss,
                vec![at(from), at(to), text(&rate.to_string()), lasting(duration)],
            ),
            Self::DropConnections(from, to) => (Kind::DropConnections, vec![at(from), at(to)]),
            Self::SlowDisk(on, by, duration) => {
                (Kind::SlowDisk, vec![at(on), length(*by), lasting(duration)])
            }
            Self::DiskFull(on, duration) => (Kind::DiskFull, vec![at(on), lasting(duration)]),
            Self::DiskError(on, duration) => (Kind::DiskError, vec![at(on), lasting(duration)]),
            Self::ClockSkew(on, by, duration) => {
                (Kind::ClockSkew, vec![at(on), length(*by), lasting(duration)])
            }
            Self::Trap(on, function, point) => {
                (Kind::Trap, vec![at(on), function.as_deref().and_then(text), number(*point)])
            }
            Self::PullError(on, image, duration) => {
                (Kind::PullError, vec![at(on), text(image), lasting(duration)])
            }
            Self::Command(on, command, undo, duration) => (
                Kind::Command,
                vec![at(on), text(command), undo.as_deref().and_then(text), lasting(duration)],
            ),
            Self::FlipBit(on, file) => (Kind::FlipBit, vec![at(on), text(file)]),
            Self::TruncateFile(on, file) => (Kind::TruncateFile, vec![at(on), text(file)]),
            Self::Heal => (Kind::Heal, vec![]),
            Self::Chaos(within) => (Kind::Chaos, vec![length(*within)]),
        }
    }

    /// Returns what the fault does to its targets.
    pub fn effect(&self) -> FaultEffect {
        match self {
            Self::PowerOff(_)
            | Self::Partition(..)
            | Self::DropConnections(..)
            | Self::DiskFull(..)
            | Self::DiskError(..)
            | Self::PullError(..) => FaultEffect::Failure,
            Self::Kill(_) | Self::Pause(..) => FaultEffect::Stop,
            Self::Trap(..) => FaultEffect::Trap,
            Self::SlowLink(.., by, _) | Self::SlowDisk(_, by, _) => FaultEffect::Delay(*by),
            Self::PacketLoss(.., rate, _) => FaultEffect::Loss(*rate),
            Self::ClockSkew(..) => FaultEffect::Clock,
            Self::FlipBit(..) | Self::TruncateFile(..) => FaultEffect::Damage,
            Self::PowerOn(_) | Self::Heal => FaultEffect::Repair,
            Self::Command(..) | Self::Chaos(_) => FaultEffect::Unknown,
        }
    }

    /// Returns how long the fault lasts; `None` if it does not end by itself.
    pub fn lasts(&self) -> Option<Duration> {
        match self {
            FaultAction::Kill(_) | FaultAction::Trap(..) | FaultAction::DropConnections(..) => {
                Some(Duration::ZERO)
            }
            FaultAction::Command(_, _, None, _)
            | FaultAction::FlipBit(..)
            | FaultAction::TruncateFile(..) => Some(Duration::ZERO),
            FaultAction::Pause(_, duration) => Some(*duration),
            FaultAction::Partition(.., duration)
            | FaultAction::SlowLink(.., duration)
            | FaultAction::PacketLoss(.., duration)
            | FaultAction::SlowDisk(.., duration)
            | FaultAction::DiskFull(_, duration)
            | FaultAction::DiskError(_, duration)
            | FaultAction::PullError(.., duration)
            | FaultAction::Command(.., duration)
            | FaultAction::ClockSkew(.., duration) => *duration,
            FaultAction::PowerOff(_)
            | FaultAction::PowerOn(_)
            | FaultAction::Heal
            | FaultAction::Chaos(_) => None,
        }
    }

    /// Returns the durations with their keys in files, to replace them.
    pub fn durations_mut(&mut self) -> Vec<(&'static str, &mut Duration)> {
        let (amount, duration) = match self {
            FaultAction::Pause(_, duration) => (None, Some(duration)),
            FaultAction::Partition(.., duration)
            | FaultAction::PacketLoss(.., duration)
            | FaultAction::DiskFull(_, duration)
            | FaultAction::PullError(.., duration)
            | FaultAction::Command(.., duration)
            | FaultAction::DiskError(_, duration) => (None, duration.as_mut()),
            FaultAction::SlowLink(.., by, duration)
            | FaultAction::SlowDisk(_, by, duration)
            | FaultAction::ClockSkew(_, by, duration) => (Some(by), duration.as_mut()),
            FaultAction::Chaos(within) => return vec![("within", within)],
            FaultAction::PowerOff(_)
            | FaultAction::PowerOn(_)
            | FaultAction::Kill(_)
            | FaultAction::Trap(..)
            | FaultAction::DropConnections(..)
            | FaultAction::FlipBit(..)
            | FaultAction::TruncateFile(..)
            | FaultAction::Heal => (None, None),
        };
        let (amount, duration) =
            (amount.map(|by| ("amount", by)), duration.map(|by| ("duration", by)));
        amount.into_iter().chain(duration).collect()
    }

    pub(super) fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            FaultAction::PowerOff(on)
            | FaultAction::PowerOn(on)
            | FaultAction::Kill(on)
            | FaultAction::Trap(on, ..)
            | FaultAction::Pause(on, _)
            | FaultAction::SlowDisk(on, ..)
            | FaultAction::DiskFull(on, _)
            | FaultAction::DiskError(on, _)
            | FaultAction::PullError(on, ..)
            | FaultAction::Command(on, ..)
            | FaultAction::FlipBit(on, _)
            | FaultAction::TruncateFile(on, _)
            | FaultAction::ClockSkew(on, ..) => vec![on],
            FaultAction::Partition(from, to, ..)
            | FaultAction::SlowLink(from, to, ..)
            | FaultAction::PacketLoss(from, to, ..)
            | FaultAction::DropConnections(from, to) => vec![from, to],
            FaultAction::Heal | FaultAction::Chaos(_) => Vec::new(),
        }
    }
}
