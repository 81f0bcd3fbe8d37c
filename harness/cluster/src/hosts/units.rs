//! Starts and supervises the units of a run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use harness_sim::{Exit, Process, ProcessId};
use send_wrapper::SendWrapper;

use super::machines::machines;
use super::restarts;
use super::unit::Unit;
use super::user_code::user_code;
use crate::model::naming::process_label;
use crate::model::pod::Mount;
use crate::state::report::{fail, report};
use crate::state::{self, world};

#[derive(Default)]
pub(crate) struct Units {
    /// Those that a target can select: they are alive, can start again, or have only just ended.
    current: RefCell<Vec<Rc<Unit>>>,
    /// The unit of each process that has ever run.
    by_process: RefCell<BTreeMap<ProcessId, Rc<Unit>>>,
    /// The names that were passed to [`Sim::restart_on_error`](crate::Sim::restart_on_error).
    restarted: RefCell<Vec<String>>,
    /// Those that were passed to `Sim::allow_worker_crashes`.
    pub resilient: RefCell<Vec<String>>,
    /// The mounts of all pods so far.
    pub(super) mounts: Rc<RefCell<Vec<Mount>>>,
}

pub(crate) fn units() -> Rc<Units> {
    state::get()
}

impl Units {
    /// Starts a program that can be restarted.
    pub fn start(&self, host: &str, name: &str, launch: impl Fn() -> Process + 'static) {
        let unit = Unit::new(host, name, launch(), None);
        self.register(Unit { launch: Some(Box::new(launch)), ..unit });
    }

    pub fn register(&self, unit: Unit) {
        let unit = Rc::new(unit);
        self.supervise(&unit);
        self.current.borrow_mut().retain(|unit| unit.launch.is_some() || unit.process().is_alive());
        self.current.borrow_mut().push(unit.clone());
        if let Some(pod) = &unit.pod {
            self.mounts.borrow_mut().extend_from_slice(&pod.mounts);
            (machines().on_growth)();
        }
    }

    /// Kills a process, and removes its unit from all targets.
    #[cfg(feature = "etcd")]
    pub fn retire(&self, process: &Process) {
        world().kill(process);
        self.current.borrow_mut().retain(|unit| unit.process().id != process.id);
    }

    /// Starts a unit again if it is down and its host has power. Returns whether it did.
    pub fn relaunch(&self, unit: &Rc<Unit>) -> bool {
        !unit.process().is_alive() && self.supersede(unit)
    }

    /// The same even if it is running. Faults then no longer select the old process.
    pub fn supersede(&self, unit: &Rc<Unit>) -> bool {
        let Some(launch) = unit.launch.as_ref().filter(|_| world().has_power(&unit.host)) else {
            return false;
        };
        unit.process.replace(launch());
        unit.is_stopping.set(false);
        unit.has_met_disk_error.set(false);
        self.supervise(unit);
        true
    }

    pub fn restart_on_error(&self, name: &str) {
        self.restarted.borrow_mut().push(name.to_owned());
    }

    pub fn restarts_on_error(&self, unit: &Unit) -> bool {
        !unit.is_client() && self.restarted.borrow().iter().any(|name| unit.belongs_to(name))
    }

    /// Returns whether a unit starts again after the error that it has returned.
    pub fn restarts(&self, unit: &Unit) -> bool {
        unit.has_met_disk_error.get() || self.restarts_on_error(unit)
    }

    #[cfg(feature = "programs")]
    pub fn allows_worker_crashes(&self, unit: &Unit) -> bool {
        self.resilient.borrow().iter().any(|name| unit.belongs_to(name))
    }

    /// Returns the names for which the test has changed how errors count.
    pub(super) fn configured_names(&self) -> Vec<String> {
        [self.restarted.borrow().clone(), self.resilient.borrow().clone()].concat()
    }

    pub(super) fn current(&self) -> Vec<Rc<Unit>> {
        self.current.borrow().clone()
    }

    /// Returns every process that has ever run, with its unit.
    pub fn history(&self) -> BTreeMap<ProcessId, Rc<Unit>> {
        self.by_process.borrow().clone()
    }

    /// Returns the unit of a `sim.host` or a `sim.program`.
    pub fn of_host(&self, host: &str) -> Option<Rc<Unit>> {
        let is_main =
            |unit: &&Rc<Unit>| unit.host == host && unit.name == host && unit.launch.is_some();
        self.current.borrow().iter().find(is_main).cloned()
    }

    pub fn of(&self, process: ProcessId) -> Option<Rc<Unit>> {
        self.by_process.borrow().get(&process).cloned()
    }

    /// Returns the unit whose code is running, or `None` in the test itself.
    pub fn caller(&self) -> Option<Rc<Unit>> {
        self.of(world().current_process()?)
    }

    pub fn label(&self, process: ProcessId) -> String {
        self.of(process).map_or("the test".to_owned(), |unit| unit.label())
    }

    /// Returns the explanation of a call that the simulator refused. It takes priority over the
    /// error or panic that the refusal caused.
    pub fn refused_call(&self) -> Option<String> {
        self.current.borrow().iter().find_map(|unit| match unit.process().exit()? {
            Exit::Unsupported(why) => {
                Some(format!("{}: {why}", process_label(&unit.host, &unit.name)))
            }
            _ => None,
        })
    }

    fn supervise(&self, unit: &Rc<Unit>) {
        self.hint_at_kept_state(unit);
        let earlier = self.by_process.borrow_mut().insert(unit.process().id, unit.clone());
        assert!(earlier.is_none(), "a process belongs to one unit");
        world().spawn(SendWrapper::new(await_exit(unit.process())));
    }

    /// A failure after a restart may come from state that a real restart would have reset.
    fn hint_at_kept_state(&self, unit: &Unit) {
        let user_code = user_code();
        let has_predecessor = self.by_process.borrow().iter().any(|(id, earlier)| {
            let has_ended = earlier.process().id != *id || !earlier.process().is_alive();
            earlier.name == unit.name
                && !earlier.is_client()
                && has_ended
                && user_code.shares_memory(*id)
        });
        if has_predecessor && !unit.is_client() {
            report().hint(format!(
                "statics and C libraries such as SQLite keep their state when {} restarts; \
                 `Program::function` resets them",
                unit.name
            ));
        }
    }
}

async fn await_exit(process: Process) {
    let exit = process.exited().await;
    let unit = units().of(process.id).expect("it is supervised");
    let label = process_label(&unit.host, &unit.name);
    match exit {
        Exit::Returned(_) if unit.is_stopping.get() => {}
        // A simulated server can also stop by itself, for example when its disk fails.
        Exit::Returned(Err(error)) => {
            if unit.has_met_disk_error.get() && !units().restarts_on_error(&unit) {
                let label = unit.label();
                report().detail(format!(
                    "{label} exited after a disk error, and starts again: {error}"
                ));
            } else {
                report().note(format!("{} exited: {error}", unit.label()));
            }
            if units().restarts(&unit) {
                restarts::delay(&unit).await;
                if unit.process().id == process.id && !unit.is_stopping.get() {
                    units().relaunch(&unit);
                }
            }
        }
        Exit::Returned(Ok(())) if !unit.is_client() => {
            report().detail(format!("{} returned, which stops its tasks", unit.label()));
        }
        Exit::Crashed(message) => fail(format!("{label} panicked: {message}")),
        Exit::Unsupported(why) => fail(format!("{label}: {why}")),
        Exit::Returned(Ok(())) | Exit::Killed | Exit::PowerLost => {}
    }
}
