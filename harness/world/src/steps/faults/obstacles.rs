//! The reasons, known before injection, why a fault can have no effect.

use harness_scenario::{FaultAction, Target};

use super::text::{are, have};
use super::{FaultInjector, join_names, pairs};

impl FaultInjector {
    /// Returns an error with the reason if a fault can have no effect now.
    pub(super) fn check(&self, fault: &FaultAction) -> Result<(), String> {
        match fault {
            FaultAction::Heal => {
                ensure(self.needs_healing() || self.has_active_faults(), "no fault is active")
            }
            FaultAction::PowerOn(on) if !self.to_power_on(on).is_empty() => Ok(()),
            FaultAction::PowerOn(on) => {
                Err(format!("{} power already", have(&self.some_machines(on)?)))
            }
            FaultAction::PowerOff(on) => self.check_power(on, "without power already"),
            FaultAction::Command(on, ..) => self.check_power(on, "without power"),
            FaultAction::Kill(on) | FaultAction::Trap(on, ..) => self.check_programs(on),
            FaultAction::Pause(on, time) => {
                self.check_programs(on).and(ensure(!time.is_zero(), "its time is zero"))
            }
            FaultAction::ClockSkew(on, time, _) => {
                self.some_machines(on).and(ensure(!time.is_zero(), "its time is zero"))
            }
            FaultAction::Partition(from, to, ..)
            | FaultAction::SlowLink(from, to, ..)
            | FaultAction::PacketLoss(from, to, ..)
            | FaultAction::DropConnections(from, to) => {
                let (from, to) = (self.some_machines(from)?, self.some_machines(to)?);
                ensure(
                    pairs(&from, &to).next().is_some(),
                    &format!("both sides are {}", join_names(&from)),
                )
            }
            FaultAction::SlowDisk(on, ..)
            | FaultAction::DiskFull(on, _)
            | FaultAction::DiskError(on, _)
            | FaultAction::PullError(on, ..)
            | FaultAction::FlipBit(on, _)
            | FaultAction::TruncateFile(on, _) => self.some_machines(on).map(drop),
            FaultAction::Chaos(_) => Ok(()),
        }
    }

    fn some_machines(&self, target: &Target) -> Result<Vec<String>, String> {
        let machines = self.machines(target);
        ensure(!machines.is_empty(), "its target selects no machine").map(|()| machines)
    }

    fn check_power(&self, target: &Target, state: &str) -> Result<(), String> {
        let why = format!("{} {state}", are(&self.some_machines(target)?));
        ensure(!self.with_power(target).is_empty(), &why)
    }

    fn check_programs(&self, target: &Target) -> Result<(), String> {
        let machines = join_names(&self.some_machines(target)?);
        let such = if self.names_programs(target) { "such " } else { "" };
        ensure(!self.victims(target).is_empty(), &format!("no {such}program runs on {machines}"))
    }
}

fn ensure(condition: bool, otherwise: &str) -> Result<(), String> {
    if condition { Ok(()) } else { Err(otherwise.to_owned()) }
}
