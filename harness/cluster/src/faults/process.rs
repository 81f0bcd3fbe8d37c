//! Kills, pauses and power losses.

use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use harness_sim::{Exit, Process};
use send_wrapper::SendWrapper;
use tokio::time::timeout;

use super::active::{Undo, faults};
use super::operations::operations;
use super::real_files::real_files;
use crate::hosts::machines::machines;
use crate::hosts::target::Target;
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::hosts::waits::describe_dead_connections;
use crate::model::naming::TEST_HOST;
use crate::model::schedule::Damage;
use crate::state::report::{Effect, Shown, report};
use crate::state::{config, world};

/// The default of Kubernetes.
pub(crate) const GRACE: Duration = Duration::from_secs(30);

/// Returns whether it has changed the unit.
type Change = fn(&Rc<Unit>) -> bool;

/// Returns the units that were running.
pub(crate) fn kill(shown: Shown, target: &Target) -> Vec<Rc<Unit>> {
    change_units(shown, "kill", target, target.units(), kill_unit)
}

pub(crate) fn restart(shown: Shown, target: &Target) {
    change_units(shown, "restart", target, target.units(), |unit| {
        kill_unit(unit) | units().relaunch(unit)
    });
}

/// Returns the units that were running.
pub(crate) fn pause(shown: Shown, target: &Target) -> Vec<Rc<Unit>> {
    change_units(shown, "pause", target, target.units(), pause_unit)
}

pub(crate) fn resume(shown: Shown, target: &Target, paused: Vec<Rc<Unit>>) {
    change_units(shown, "resume", target, paused, resume_unit);
}

/// The stop continues even if the returned future is dropped.
pub(crate) fn terminate(
    shown: Shown,
    target: &Target,
    mut units: Vec<Rc<Unit>>,
    grace: Duration,
) -> impl Future<Output = ()> + use<> {
    units.iter().for_each(|unit| unit.is_stopping.set(true));
    units.retain(|unit| unit.process().is_alive());
    report().log(shown, format!("terminate {target}"), Effect::Known(!units.is_empty()));
    let stops =
        join_all(units.iter().map(|unit| stop_gracefully(unit.process(), grace, Stopper::Test)));
    let stops = stops.map(drop).boxed().shared();
    world().spawn(stops.clone());
    stops
}

/// Who asks a process to stop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stopper {
    Test,
    /// That is routine in a rollout, so a later failure mostly has nothing to do with it.
    #[cfg(feature = "kubernetes")]
    Kubelet,
}

pub(crate) fn request_stop(process: &Process, by: Stopper) {
    let runs_user_code = process.is_alive() && user_code().runs_in(process.id);
    world().terminate(process);
    if runs_user_code && !process.is_alive() {
        let label = units().label(process.id);
        let text = format!(
            "{label} is killed at once, because it does not await `Env::terminated`. \
             `tokio::signal` receives `SIGTERM` only in a `Program::function`"
        );
        if by == Stopper::Test || user_code().has_signal_handler.get() {
            report().add_caveat(format!("Before that, {text}."));
        }
        // tokio installs its handler only once, so later users of the signal are invisible.
        if user_code().has_signal_handler.get() {
            report().warn(text);
        } else {
            report().detail(text);
        }
    }
}

pub(crate) fn stop_gracefully(
    process: Process,
    grace: Duration,
    by: Stopper,
) -> impl Future<Output = ()> {
    request_stop(&process, by);
    async move {
        _ = timeout(grace, process.exited()).await;
        world().kill(&process);
    }
}

#[track_caller]
pub(crate) fn power_off(shown: Shown, target: &Target) {
    let mut hosts = target.hosts();
    assert!(hosts.iter().all(|host| host != TEST_HOST), "the test's own host cannot lose power");
    hosts.retain(|host| world().has_power(host));
    for host in &hosts {
        // This is the most common cause of a wait that never ends.
        let hint = format!(
            "the power loss of {host} has not closed its connections: a peer that only waits for a reply \
             needs a timeout or TCP keepalive"
        );
        report().hint_on_timeout(|| (!describe_dead_connections().is_empty()).then_some(hint));
        if config().schedule.as_ref().is_some_and(|schedule| schedule.damage == Some(Damage::All)) {
            world().power_off_without_tearing(host);
        } else {
            world().power_off(host);
        }
    }
    report().log(shown, format!("power off {target}"), Effect::Known(!hosts.is_empty()));
    (faults().on_power_loss)(&hosts);
    hosts.iter().for_each(|host| real_files().on_power_loss(host));
}

pub(crate) fn power_on(shown: Shown, target: &Target) {
    let booted = target.hosts().iter().filter(|host| boot(host)).count();
    report().log(shown, format!("power on {target}"), Effect::Known(booted > 0));
}

/// Ends the lasting faults, and undoes all of the faults above.
pub(crate) fn heal() {
    let mut has_effect = faults().stop_all();
    for host in machines().names() {
        has_effect |= boot(&host);
    }
    for unit in Target::all_hosts().units() {
        has_effect |= resume_unit(&unit) || (!unit.has_finished() && units().relaunch(&unit));
    }
    world().deliver_delayed();
    report().log(Shown::Always, "heal all faults".to_owned(), Effect::Known(has_effect));
    operations().begin_all();
}

/// The undoing starts only what this has killed.
pub(super) fn kill_for_a_while(shown: Shown, target: Target) -> Undo {
    let killed = kill(shown, &target);
    Box::new(move || start_again(shown, &target, killed))
}

pub(super) fn move_for_a_while(shown: Shown, target: Target, host: &str) -> Undo {
    let moves = machines().can_move(host) && units().of_host(host).is_some();
    report().log(shown, format!("give a new address to {target}"), Effect::Known(moves));
    if !moves {
        return Box::new(|| ());
    }
    machines().move_at_next_start(host);
    kill_for_a_while(shown, target)
}

pub(super) fn terminate_for_a_while(shown: Shown, target: Target, grace: Duration) -> Undo {
    let mut running = target.units();
    running.retain(|unit| unit.process().is_alive());
    let stopped = terminate(shown, &target, running.clone(), grace);
    Box::new(move || {
        world().spawn(SendWrapper::new(async move {
            stopped.await;
            start_again(shown, &target, running);
        }));
    })
}

pub(super) fn pause_for_a_while(shown: Shown, target: Target) -> Undo {
    let paused = pause(shown, &target);
    Box::new(move || resume(shown, &target, paused))
}

/// The undoing does not repeat the programs that had finished.
pub(super) fn power_off_for_a_while(shown: Shown, target: Target) -> Undo {
    let mut interrupted = target.units();
    interrupted.retain(|unit| !unit.has_finished());
    let mut hosts = target.hosts();
    hosts.retain(|host| world().has_power(host));
    power_off(shown, &target);
    Box::new(move || {
        hosts.retain(|host| !world().has_power(host));
        report().log(shown, format!("power on {target}"), Effect::Known(!hosts.is_empty()));
        hosts.iter().for_each(|host| world().power_on(host));
        let mut added = target.units();
        added.retain(|unit| unit.process().exit() == Some(Exit::PowerLost));
        for unit in interrupted.iter().chain(&added).filter(|unit| hosts.contains(&unit.host)) {
            units().relaunch(unit);
        }
    })
}

/// A pod is left to its kubelet.
fn start_again(shown: Shown, target: &Target, stopped: Vec<Rc<Unit>>) {
    if stopped.iter().any(|unit| unit.pod.is_none()) {
        change_units(shown, "start", target, stopped, |unit| units().relaunch(unit));
    }
}

/// Returns the units that `change` has changed.
fn change_units(
    shown: Shown,
    verb: &str,
    target: &Target,
    mut units: Vec<Rc<Unit>>,
    change: Change,
) -> Vec<Rc<Unit>> {
    let entry = report().log(shown, format!("{verb} {target}"), Effect::Known(false));
    units.retain(change);
    if !units.is_empty() {
        report().mark_effective(entry);
    }
    units
}

fn pause_unit(unit: &Rc<Unit>) -> bool {
    let process = unit.process();
    let was_running = process.is_alive() && !world().is_paused(&process);
    world().pause(&process);
    was_running
}

fn kill_unit(unit: &Rc<Unit>) -> bool {
    let was_alive = unit.process().is_alive();
    // A host that is waiting for its restart stays down too.
    let was_restarting =
        unit.has_returned_an_error() && units().restarts(unit) && !unit.is_stopping.replace(true);
    world().kill(&unit.process());
    was_alive || was_restarting
}

fn resume_unit(unit: &Rc<Unit>) -> bool {
    let was_paused = world().is_paused(&unit.process());
    world().resume(&unit.process());
    was_paused
}

fn boot(host: &str) -> bool {
    let was_off = !world().has_power(host);
    if was_off {
        world().power_on(host);
        for unit in Target::from(host).units() {
            units().relaunch(&unit);
        }
    }
    was_off
}
