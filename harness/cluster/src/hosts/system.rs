//! Answers what unchanged code asks of the operating system: names, routes, variables and mounts.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::ffi::{CStr, CString};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use harness_sim::ProcessId;
use harness_sim::posix::{FileCall, FileRead, Lookup, System, Variable};

use super::names::names;
use super::services::services;
use super::units::units;
use super::user_code::user_code;
use super::variables::Variables;
use crate::model::pod::Mount;
use crate::state::directory::{Directory, directory};
use crate::state::report::{fail, report};
use crate::state::{self, world};

/// These would point clients at the developer's real proxy or cluster. Case is ignored.
const HIDDEN_VARIABLES: [&str; 7] = [
    "ALL_PROXY",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
    "KUBECONFIG",
    "KUBERNETES_SERVICE_HOST",
    "KUBERNETES_SERVICE_PORT",
];

/// Returns whether code in a simulation may see this variable of the process.
pub fn is_inherited(name: &str) -> bool {
    !HIDDEN_VARIABLES.iter().any(|hidden| hidden.eq_ignore_ascii_case(name))
}

/// What the faults, which are in a higher layer, need to learn about unchanged code.
pub(crate) trait Observer {
    fn on_file_change(&self, call: FileCall<'_>, path: &Path, follows_another: bool);
    fn on_file_sync(&self, path: &Path);
    fn on_file_read(&self, path: &Path, read: FileRead);
    /// Returns whether a lasting fault or chaos is active.
    fn has_faults(&self) -> bool;
}

/// Answers [`System::date_of_file`], once the run has a real program.
pub(crate) struct ProgramDates(pub Box<DateOfFile>);

type DateOfFile = dyn Fn([u64; 2], bool) -> Option<i64>;

/// It outlives the run's state, because destructors still make calls.
pub(super) struct SimSystem {
    test_process: ProcessId,
    directory: Arc<Directory>,
    all_mounts: Rc<RefCell<Vec<Mount>>>,
    /// Keeps the values that `getenv` has returned.
    values: RefCell<BTreeSet<Rc<CStr>>>,
    /// Describes the first use of a socket by another host.
    sharing: OnceCell<String>,
    observer: Rc<dyn Observer>,
}

impl SimSystem {
    pub fn new(test_process: ProcessId, observer: Rc<dyn Observer>) -> Self {
        SimSystem {
            test_process,
            directory: directory(),
            all_mounts: units().mounts.clone(),
            values: RefCell::default(),
            sharing: OnceCell::new(),
            observer,
        }
    }

    fn keep(&self, value: String) -> Rc<CStr> {
        let value = Rc::<CStr>::from(CString::new(value).unwrap_or_default());
        let mut values = self.values.borrow_mut();
        values.insert(value.clone());
        values.get(&value).expect("it was inserted").clone()
    }
}

impl System for SimSystem {
    fn director(&self) -> ProcessId {
        self.test_process
    }

    fn resolve(&self, name: &str, may_be_real: bool) -> Lookup {
        if !state::is_active() {
            return Lookup::Unknown;
        }
        let env = user_code().env();
        let lookup = names().look_up(&env, name);
        if matches!(lookup, Lookup::Unknown) && !may_be_real {
            names().report_unknown(&env, name);
        }
        lookup
    }

    fn route(
        &self,
        from: IpAddr,
        to: SocketAddr,
        is_udp: bool,
        former: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        state::is_active().then(services)?.route(from, to, is_udp, former)
    }

    fn hostname(&self) -> Option<String> {
        Some(state::is_active().then(units)?.caller()?.pod.as_ref()?.hostname.clone())
    }

    fn variable(&self, name: &str) -> Variable {
        let variables = state::find::<Variables>();
        match variables.and_then(|variables| variables.get(units().caller().as_deref(), name)) {
            Some(value) => Variable::Set(self.keep(value)),
            None if !is_inherited(name) => Variable::Unset,
            None => Variable::Inherited,
        }
    }

    fn mounted(&self, path: &Path) -> Option<PathBuf> {
        if self.directory.contains(path) {
            None
        } else if state::is_active() {
            Mount::translate(&units().caller()?.pod.as_ref()?.mounts, path)
        } else {
            // The caller is unknown after the run, and a pod's destructor must not touch the real path.
            Mount::translate(&self.all_mounts.borrow(), path)
        }
    }

    fn refuse(&self, message: String) {
        fail(format!("the test: {message}"));
    }

    fn warn(&self, message: String) {
        if state::is_active() {
            report().warn(message);
        }
    }

    fn hint(&self, message: String) {
        if state::is_active() {
            report().hint(message);
        }
    }

    fn on_signal_handler(&self) {
        if state::is_active() && world().current_process().is_some() {
            user_code().has_signal_handler.set(true);
        }
    }

    fn on_shared_socket(&self, user: ProcessId, owner: ProcessId) {
        let Some(code) = state::is_active().then(user_code) else { return };
        // A fault that starts at a real program's call wakes a suite's gateway, but such a program has only its own sockets.
        let Some(user_env) = code.env_of(user).filter(|_| !code.drives_program(user)) else {
            return;
        };
        let owner_env = if owner == self.test_process {
            code.test_env.get().cloned()
        } else {
            code.env_of(owner)
        };
        let is_foreign = owner_env.is_none_or(|env| env.ip() != user_env.ip());
        if !is_foreign {
            return;
        }
        // The response wakes the borrower in turn, so only the first report has the right direction.
        let text = self.sharing.get_or_init(|| {
            let [user, owner] = [user, owner].map(|process| units().label(process));
            format!(
                "{user} sends data through a socket of {owner}, so it bypasses {user}'s network faults; \
                 look for a static or shared client"
            )
        });
        report().warn(text.clone());
        if self.observer.has_faults() {
            report().add_gap(text.clone());
        }
    }

    fn on_file_change(&self, call: FileCall<'_>, path: &Path, follows_another: bool) {
        if state::is_active() {
            self.observer.on_file_change(call, path, follows_another);
        }
    }

    fn on_file_sync(&self, path: &Path) {
        if state::is_active() {
            self.observer.on_file_sync(path);
        }
    }

    fn on_file_read(&self, path: &Path, read: FileRead) {
        if state::is_active() {
            self.observer.on_file_read(path, read);
        }
    }

    fn date_of_file(&self, file: [u64; 2], is_creation: bool) -> Option<i64> {
        state::find::<ProgramDates>()?.0(file, is_creation)
    }

    fn on_variable_listing(&self) {
        if let Some(variables) = state::find::<Variables>() {
            variables.refuse_listing(units().caller().as_deref());
        }
    }
}
