//! Kills, pauses and power losses.

use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use harness_sim::{Exit, Process};
use tokio::time::timeout;

use crate::hosts::TEST_HOST;
use crate::report::Effect;
use crate::unit::Unit;
use crate::{Sim, Target};

/// # Process and power faults
impl Sim {
    /// Kills programs, like `SIGKILL`. Their connections are closed and their file locks released.
    /// Unsynced writes survive, but destructors change no file.
    ///
    /// They stay down until [`restart`](Self::restart), except pods, which their kubelet restarts.
    #[track_caller]
    pub fn kill(self, target: impl Into<Target>) {
        self.for_units("kill", &self.checked(target), Sim::kill_unit);
    }

    /// Asks programs to stop, like `SIGTERM`, and kills them after `grace`. The returned future waits
    /// for their end. They stay down as after [`kill`](Self::kill).
    ///
    /// A real program receives the signal. A function receives the request through
    /// [`Env::terminated`](crate::Env::terminated), not through `tokio::signal`, and is killed immediately
    /// if it has never called that method.
    #[track_caller]
    pub fn terminate<T: Into<Target>>(
        self,
        target: T,
        grace: Duration,
    ) -> impl Future<Output = ()> + use<T> {
        let target = self.checked(target);
        let mut units = self.units_of(&target);
        units.iter().for_each(|unit| unit.is_stopping.set(true));
        units.retain(|unit| unit.process().is_alive());
        self.log(format!("terminate {target}"), Effect::Known(!units.is_empty()));
        let stops = join_all(units.iter().map(|it| self.stop_gracefully(it.process(), grace)));
        let stops = stops.map(drop).boxed().shared();
        self.world.spawn(stops.clone());
        stops
    }

    pub(crate) fn request_stop(self, process: &Process) {
        let runs_user_code = process.is_alive() && self.runs_user_code(process.id);
        self.world.terminate(process);
        if runs_user_code && !process.is_alive() {
            let label = self.process_label(process.id);
            self.log_detail(format!(
                "{label} is killed at once, because it does not await `Env::terminated`"
            ));
        }
    }

    pub(crate) fn stop_gracefully(
        self,
        process: Process,
        grace: Duration,
    ) -> impl Future<Output = ()> {
        self.request_stop(&process);
        async move {
            _ = timeout(grace, process.exited()).await;
            self.world.kill(&process);
        }
    }

    /// Kills programs if they are running, and starts them again.
    #[track_caller]
    pub fn restart(self, target: impl Into<Target>) {
        self.for_units("restart", &self.checked(target), |sim, unit| {
            sim.kill_unit(unit) | sim.relaunch(unit)
        });
    }

    /// Freezes programs, like `SIGSTOP` or a long garbage collection. Their connections stay open.
    #[track_caller]
    pub fn pause(self, target: impl Into<Target>) {
        self.for_units("pause", &self.checked(target), |sim, unit| {
            let process = unit.process();
            let was_running = process.is_alive() && !sim.world.is_paused(&process);
            sim.world.pause(&process);
            was_running
        });
    }

    /// Resumes paused programs.
    #[track_caller]
    pub fn resume(self, target: impl Into<Target>) {
        self.for_units("resume", &self.checked(target), Sim::resume_unit);
    }

    /// Cuts the power of hosts. Peers are not notified, and unsynced writes are lost or torn.
    ///
    /// # Panics
    /// If the target includes the host `test`.
    #[track_caller]
    pub fn power_off(self, target: impl Into<Target>) {
        let target = self.checked(target);
        let mut hosts = self.hosts_of(&target);
        assert!(hosts.iter().all(|it| it != TEST_HOST), "the test's own host cannot lose power");
        hosts.retain(|host| self.world.has_power(host));
        hosts.iter().for_each(|host| self.world.power_off(host));
        self.log(format!("power off {target}"), Effect::Known(!hosts.is_empty()));
        #[cfg(feature = "programs")]
        self.undo_unsynced_writes(&hosts);
    }

    /// Restores the power of hosts, and starts their programs.
    #[track_caller]
    pub fn power_on(self, target: impl Into<Target>) {
        let target = self.checked(target);
        let booted = self.hosts_of(&target).iter().filter(|host| self.boot(host)).count();
        self.log(format!("power on {target}"), Effect::Known(booted > 0));
    }

    /// Like [`Sim::restart`], but leaves running programs alone.
    pub(super) fn start_killed(self, target: &Target) {
        self.for_units("start", target, Sim::relaunch);
    }

    /// Undoes all of the faults above. Returns whether there were any.
    pub(super) fn recover_processes(self) -> bool {
        let hosts = self.state().hosts.borrow().clone();
        let mut has_effect = hosts.iter().filter(|host| self.boot(host)).count() > 0;
        for unit in self.units_of(&hosts.into()) {
            let has_finished =
                unit.process().exit() == Some(Exit::Returned(Ok(()))) && !unit.is_stopping.get();
            has_effect |= self.resume_unit(&unit) || (!has_finished && self.relaunch(&unit));
        }
        has_effect
    }

    /// `action` returns whether it changed the unit.
    fn for_units(self, verb: &str, target: &Target, action: fn(Sim, &Rc<Unit>) -> bool) {
        let changed = self.units_of(target).iter().filter(|unit| action(self, unit)).count();
        self.log(format!("{verb} {target}"), Effect::Known(changed > 0));
    }

    fn kill_unit(self, unit: &Rc<Unit>) -> bool {
        let was_alive = unit.process().is_alive();
        // A host that is waiting for its restart stays down too.
        let has_failed = matches!(unit.process().exit(), Some(Exit::Returned(Err(_))));
        let was_restarting =
            has_failed && unit.restarts_on_error(self) && !unit.is_stopping.replace(true);
        self.world.kill(&unit.process());
        was_alive || was_restarting
    }

    fn resume_unit(self, unit: &Rc<Unit>) -> bool {
        let was_paused = self.world.is_paused(&unit.process());
        self.world.resume(&unit.process());
        was_paused
    }

    fn boot(self, host: &str) -> bool {
        let was_off = !self.world.has_power(host);
        if was_off {
            self.world.power_on(host);
            self.units_of(&host.into()).iter().for_each(|unit| _ = self.relaunch(unit));
        }
        was_off
    }
}
