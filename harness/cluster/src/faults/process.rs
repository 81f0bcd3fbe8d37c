//! Kills, pauses and power losses.

use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use harness_sim::{Exit, Process};
use send_wrapper::SendWrapper;
use tokio::time::timeout;

use super::Undo;
use crate::hosts::TEST_HOST;
use crate::report::Effect;
use crate::unit::Unit;
use crate::{Sim, Target};

/// Returns whether it has changed the unit.
type Action = fn(Sim, &Rc<Unit>) -> bool;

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
        self.stop_units(&target, self.units_of(&target), grace)
    }

    fn stop_units(
        self,
        target: &Target,
        mut units: Vec<Rc<Unit>>,
        grace: Duration,
    ) -> impl Future<Output = ()> + use<> {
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
            let text = format!(
                "{label} is killed at once, because it does not await `Env::terminated`. \
                 `tokio::signal` receives `SIGTERM` only in a `Program::function`"
            );
            // tokio installs its handler only once, so later users of the signal are invisible.
            if self.state().signal_users.borrow().is_empty() {
                self.log_detail(text);
            } else {
                self.warn(text);
            }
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
        self.for_units("pause", &self.checked(target), Sim::pause_unit);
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
        let state = self.state();
        for host in &hosts {
            state.powered_off.replace(Some(host.clone()));
            if state.config.schedule.as_ref().is_some_and(|schedule| schedule.loses_all_writes) {
                self.world.power_off_without_tearing(host);
            } else {
                self.world.power_off(host);
            }
        }
        self.log(format!("power off {target}"), Effect::Known(!hosts.is_empty()));
        #[cfg(feature = "programs")]
        self.undo_unsynced_writes(&hosts);
        for host in hosts {
            if self
                .world
                .take_unsynced_writers(&host)
                .into_iter()
                .any(|process| self.runs_user_code(process))
            {
                self.warn(format!(
                    "the power loss of {host} spares its unsynced writes through `std::fs`, so a missing `fsync` \
                     goes unnoticed. Run it with `Program::function`, or use `env.disk()`"
                ));
            }
        }
    }

    /// Restores the power of hosts, and starts their programs.
    #[track_caller]
    pub fn power_on(self, target: impl Into<Target>) {
        let target = self.checked(target);
        let booted = self.hosts_of(&target).iter().filter(|host| self.boot(host)).count();
        self.log(format!("power on {target}"), Effect::Known(booted > 0));
    }

    /// Like [`Sim::kill`]. The undoing starts only what this has killed.
    pub(super) fn kill_for_a_while(self, target: Target) -> Undo {
        let killed = self.for_units("kill", &target, Sim::kill_unit);
        Box::new(move || self.start_again(&target, &killed))
    }

    pub(super) fn terminate_for_a_while(self, target: Target, grace: Duration) -> Undo {
        let mut running = self.units_of(&target);
        running.retain(|unit| unit.process().is_alive());
        let stopped = self.stop_units(&target, running.clone(), grace);
        Box::new(move || {
            self.world.spawn(SendWrapper::new(async move {
                stopped.await;
                self.start_again(&target, &running);
            }));
        })
    }

    pub(super) fn pause_for_a_while(self, target: Target) -> Undo {
        let paused = self.for_units("pause", &target, Sim::pause_unit);
        Box::new(move || _ = self.change_units("resume", &target, paused, Sim::resume_unit))
    }

    /// Like [`Sim::power_off`]. The undoing does not repeat the programs that had finished.
    pub(super) fn power_off_for_a_while(self, host: String) -> Undo {
        let target = Target::from(&host);
        let mut unfinished = self.units_of(&target);
        unfinished.retain(|unit| !unit.has_finished());
        let had_power = self.world.has_power(&host);
        self.power_off(&target);
        Box::new(move || {
            let is_restored = had_power && !self.world.has_power(&host);
            self.log(format!("power on {host}"), Effect::Known(is_restored));
            if is_restored {
                self.world.power_on(&host);
                let is_new = |unit: &Rc<Unit>| unit.process().exit() == Some(Exit::PowerLost);
                for unit in
                    unfinished.into_iter().chain(self.units_of(&target).into_iter().filter(is_new))
                {
                    self.relaunch(&unit);
                }
            }
        })
    }

    /// A pod is left to its kubelet.
    fn start_again(self, target: &Target, units: &[Rc<Unit>]) {
        if units.iter().any(|unit| unit.pod.is_none()) {
            self.change_units("start", target, units.to_vec(), Sim::relaunch);
        }
    }

    /// Undoes all of the faults above. Returns whether there were any.
    pub(super) fn recover_processes(self) -> bool {
        let hosts = self.state().hosts.borrow().clone();
        let mut has_effect = hosts.iter().filter(|host| self.boot(host)).count() > 0;
        for unit in self.units_of(&hosts.into()) {
            has_effect |= self.resume_unit(&unit) || (!unit.has_finished() && self.relaunch(&unit));
        }
        has_effect
    }

    fn for_units(self, verb: &str, target: &Target, action: Action) -> Vec<Rc<Unit>> {
        self.change_units(verb, target, self.units_of(target), action)
    }

    /// Returns the units that `action` has changed.
    fn change_units(
        self,
        verb: &str,
        target: &Target,
        units: Vec<Rc<Unit>>,
        action: Action,
    ) -> Vec<Rc<Unit>> {
        let entry = self.log(format!("{verb} {target}"), Effect::Known(false));
        let mut changed = Vec::new();
        for unit in units {
            if action(self, &unit) {
                self.mark_effective(entry);
                changed.push(unit);
            }
        }
        changed
    }

    fn pause_unit(self, unit: &Rc<Unit>) -> bool {
        let process = unit.process();
        let was_running = process.is_alive() && !self.world.is_paused(&process);
        self.world.pause(&process);
        was_running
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
