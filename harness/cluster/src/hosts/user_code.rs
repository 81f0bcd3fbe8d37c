//! Tells the processes with the user's code from the simulated servers.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use harness_env::Env;
use harness_sim::{Process, ProcessId};

use crate::state::{self, world};

#[derive(Default)]
pub(crate) struct UserCode {
    /// Owns the test's sockets.
    pub(super) test_process: OnceCell<Process>,
    pub(super) test_env: OnceCell<Env>,
    /// Every process that has started a user's function. The test is not among them.
    envs: RefCell<BTreeMap<ProcessId, Env>>,
    /// The subset whose function has driven a real program.
    drivers: RefCell<BTreeSet<ProcessId>>,
    /// Whether any of them has waited for `SIGTERM` through the C library.
    pub has_signal_handler: Cell<bool>,
    /// Whether a real program has printed more than the events keep.
    pub has_lost_lines: Cell<bool>,
}

pub(crate) fn user_code() -> Rc<UserCode> {
    state::get()
}

impl UserCode {
    /// Records the running process.
    pub(super) fn add_caller(&self, env: &Env) {
        let process = world().current_process().expect("a process is running");
        let earlier = self.envs.borrow_mut().insert(process, env.clone());
        assert!(earlier.is_none(), "a process has one main function");
    }

    #[cfg(feature = "programs")]
    pub fn add_driver(&self, process: ProcessId) {
        self.drivers.borrow_mut().insert(process);
    }

    pub fn runs_in(&self, process: ProcessId) -> bool {
        self.envs.borrow().contains_key(&process)
    }

    pub(super) fn drives_program(&self, process: ProcessId) -> bool {
        self.drivers.borrow().contains(&process)
    }

    /// Returns whether a process shares its statics with the test.
    pub(super) fn shares_memory(&self, process: ProcessId) -> bool {
        self.runs_in(process) && !self.drives_program(process)
    }

    pub fn test(&self) -> Option<ProcessId> {
        self.test_process.get().map(|process| process.id)
    }

    /// Returns whether a process is the test, or runs one of its functions.
    pub fn includes(&self, process: ProcessId) -> bool {
        self.runs_in(process) || self.test() == Some(process)
    }

    pub(super) fn env_of(&self, process: ProcessId) -> Option<Env> {
        self.envs.borrow().get(&process).cloned()
    }

    /// Returns the environment of the calling function, or else of the test.
    pub fn env(&self) -> Env {
        let own = world().current_process().and_then(|process| self.env_of(process));
        own.unwrap_or_else(|| self.test_env.get().expect("the test has started").clone())
    }
}
