//! Faults of machines, disks, links and clocks.

use std::fmt;
use std::time::Duration;

use super::arguments::{Arguments, Parts, event_name, length, text};
use super::error::{Problem, problem};
use super::target::Target;
use super::values::duration;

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
}

/// The duration of a fault; `None`: until `heal`.
pub type FaultDuration = Option<Duration>;

/// The share of packets that are lost, in hundredths of a percent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LossRate(u32);

impl LossRate {
    /// The highest rate. A path that loses more packets is a partition.
    const MAX: f64 = 90.0;

    /// Parses a percentage: `30%` or `0.5%`.
    fn parse(text: &str) -> Option<Self> {
        let percent: f64 = text.strip_suffix('%')?.trim().parse().ok()?;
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

/// The actions that inject a fault, by their names in events. The others end faults.
const INJECTING: [&str; 12] = [
    "power-off",
    "kill",
    "pause",
    "cut",
    "slow-link",
    "packet-loss",
    "drop-connections",
    "slow-disk",
    "full-disk",
    "failing-disk",
    "skew",
    "chaos",
];

impl FaultAction {
    /// Returns its name in events and results.
    pub fn name(&self) -> &'static str {
        event_name(self.parts().0)
    }

    /// Whether an event of this kind reports that a step injects a fault.
    pub fn is_injected_by(kind: &str) -> bool {
        let name = kind.strip_prefix("step.").unwrap_or_default();
        INJECTING.contains(&name)
    }

    /// Whether an event of this kind reports that a step injects or ends a fault.
    pub fn is_reported_by(kind: &str) -> bool {
        FaultAction::is_injected_by(kind) || ["step.power-on", "step.heal"].contains(&kind)
    }

    pub(super) fn parts(&self) -> Parts {
        let on = |on: &Target| ("on", text(on.text()));
        let sides =
            |from: &Target, to: &Target| [("from", text(from.text())), ("to", text(to.text()))];
        let amount = |amount: &Duration| ("amount", length(*amount));
        let lasting = |duration: &FaultDuration| ("duration", duration.and_then(length));
        match self {
            FaultAction::PowerOff(at) => ("power-off", vec![on(at)]),
            FaultAction::PowerOn(at) => ("power-on", vec![on(at)]),
            FaultAction::Kill(at) => ("kill", vec![on(at)]),
            FaultAction::Pause(at, duration) => ("pause", vec![on(at), lasting(&Some(*duration))]),
            FaultAction::Partition(from, to, one_way, duration) => {
                let [from, to] = sides(from, to);
                let one_way = ("one-way", Some((*one_way).into()));
                ("partition", vec![from, to, one_way, lasting(duration)])
            }
            FaultAction::SlowLink(from, to, by, duration) => {
                let [from, to] = sides(from, to);
                ("slow-link", vec![from, to, amount(by), lasting(duration)])
            }
            FaultAction::PacketLoss(from, to, rate, duration) => {
                let [from, to] = sides(from, to);
                let rate = ("amount", text(&rate.to_string()));
                ("packet-loss", vec![from, to, rate, lasting(duration)])
            }
            FaultAction::DropConnections(from, to) => {
                ("drop-connections", sides(from, to).to_vec())
            }
            FaultAction::SlowDisk(at, by, duration) => {
                ("slow-disk", vec![on(at), amount(by), lasting(duration)])
            }
            FaultAction::DiskFull(at, duration) => ("disk-full", vec![on(at), lasting(duration)]),
            FaultAction::DiskError(at, duration) => ("disk-error", vec![on(at), lasting(duration)]),
            FaultAction::ClockSkew(at, by, duration) => {
                ("clock-skew", vec![on(at), amount(by), lasting(duration)])
            }
            FaultAction::Heal => ("heal", vec![]),
            FaultAction::Chaos(within) => ("chaos", vec![("within", length(*within))]),
        }
    }

    /// Returns the fault called `name`, if there is one.
    pub(super) fn resolve(name: &str, args: &Arguments) -> Result<Option<Self>, Problem> {
        let step = args.step;
        let on = || args.target("on", &step.on);
        let from = || args.path_end("from", &step.from);
        let to = || args.path_end("to", &step.to);
        let amount = || args.duration("amount", &step.amount);
        let lasting = || step.duration.as_ref().map(duration).transpose();
        Ok(Some(match name {
            "power-off" => FaultAction::PowerOff(on()?),
            "power-on" => FaultAction::PowerOn(on()?),
            "kill" => FaultAction::Kill(args.programs()?),
            "pause" => {
                FaultAction::Pause(args.programs()?, args.duration("duration", &step.duration)?)
            }
            "partition" => {
                let one_way = step.one_way.as_ref().is_some_and(|one_way| *one_way.get_ref());
                FaultAction::Partition(from()?, to()?, one_way, lasting()?)
            }
            "slow-link" => FaultAction::SlowLink(from()?, to()?, amount()?, lasting()?),
            "packet-loss" => {
                let written = args.required("amount", &step.amount)?;
                let rate = LossRate::parse(written.get_ref()).ok_or_else(|| {
                    problem(written.span(), "expected a percentage above \"0%\", at most \"90%\"")
                })?;
                FaultAction::PacketLoss(from()?, to()?, rate, lasting()?)
            }
            "drop-connections" => FaultAction::DropConnections(from()?, to()?),
            "slow-disk" => FaultAction::SlowDisk(on()?, amount()?, lasting()?),
            "disk-full" => FaultAction::DiskFull(on()?, lasting()?),
            "disk-error" => FaultAction::DiskError(on()?, lasting()?),
            "clock-skew" => FaultAction::ClockSkew(on()?, amount()?, lasting()?),
            "heal" => FaultAction::Heal,
            "chaos" => FaultAction::Chaos(args.duration("within", &step.within)?),
            _ => return Ok(None),
        }))
    }

    /// Returns how long the fault lasts; `None` if it does not end by itself.
    pub(super) fn lasts(&self) -> Option<Duration> {
        match self {
            FaultAction::Kill(_) | FaultAction::DropConnections(..) => Some(Duration::ZERO),
            FaultAction::Pause(_, duration) => Some(*duration),
            FaultAction::Partition(.., duration)
            | FaultAction::SlowLink(.., duration)
            | FaultAction::PacketLoss(.., duration)
            | FaultAction::SlowDisk(.., duration)
            | FaultAction::DiskFull(_, duration)
            | FaultAction::DiskError(_, duration)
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
            | FaultAction::DiskError(_, duration) => (None, duration.as_mut()),
            FaultAction::SlowLink(.., by, duration)
            | FaultAction::SlowDisk(_, by, duration)
            | FaultAction::ClockSkew(_, by, duration) => (Some(by), duration.as_mut()),
            FaultAction::Chaos(within) => return vec![("within", within)],
            _ => (None, None),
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
            | FaultAction::Pause(on, _)
            | FaultAction::SlowDisk(on, ..)
            | FaultAction::DiskFull(on, _)
            | FaultAction::DiskError(on, _)
            | FaultAction::ClockSkew(on, ..) => vec![on],
            FaultAction::Partition(from, to, ..)
            | FaultAction::SlowLink(from, to, ..)
            | FaultAction::PacketLoss(from, to, ..)
            | FaultAction::DropConnections(from, to) => vec![from, to],
            FaultAction::Heal | FaultAction::Chaos(_) => Vec::new(),
        }
    }
}
