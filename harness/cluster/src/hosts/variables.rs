//! The environment variables of hosts and pods.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use harness_sim::fork;

use super::services::services;
use super::target::{Target, target_names};
use super::unit::Unit;
use crate::model::naming::TEST_HOST;
use crate::model::pod::Pod;
use crate::state::directory::directory;
use crate::state::report::{fail, report};
use crate::state::{self, config, world};

#[derive(Default)]
pub(crate) struct Variables {
    /// A later assignment overrides an earlier one.
    assignments: RefCell<Vec<Assignment>>,
}

pub(crate) fn variables() -> Rc<Variables> {
    state::get()
}

/// A call of [`Sim::set_var`](crate::Sim::set_var).
struct Assignment {
    owner: String,
    name: String,
    value: String,
    /// Whether its owner has been able to see it.
    is_seen: Cell<bool>,
}

impl Variables {
    #[track_caller]
    pub fn set(&self, owner: &str, name: &str, value: String) {
        assert!(!value.contains('\0'), "the value of {name} contains a NUL byte");
        assert!(config().simulates_os, "`set_var` needs `simulate_os(true)`");
        self.assignments.borrow_mut().push(Assignment {
            owner: owner.to_owned(),
            name: name.to_owned(),
            value,
            is_seen: false.into(),
        });
        for unit in Target::from(owner).units() {
            self.list(&unit);
        }
    }

    /// Lets `std::env::vars` include a unit's variables, if the run has its own process.
    pub(super) fn list(&self, unit: &Unit) {
        if fork::is_run_process() {
            let mut variables = self.of(unit);
            // It decides where real programs are found.
            variables.retain(|(name, _)| name != "PATH");
            if !variables.is_empty() {
                world().list_variables(unit.process().id, &variables);
            }
        }
    }

    /// Returns all variables that a manifest or the test gives a host or pod.
    pub fn of(&self, unit: &Unit) -> Vec<(String, String)> {
        let mut variables = unit.pod.as_ref().map(|pod| pod.variables.clone()).unwrap_or_default();
        for Assignment { owner, name, value, is_seen } in self.assignments.borrow().iter() {
            if unit.belongs_to(owner) {
                variables.insert(name.clone(), value.clone());
                is_seen.set(true);
            }
        }
        Vec::from_iter(variables)
    }

    /// `unit` is `None` for the test itself.
    pub(super) fn get(&self, unit: Option<&Unit>, name: &str) -> Option<String> {
        let is_owner = |owner: &str| unit.map_or(owner == TEST_HOST, |unit| unit.belongs_to(owner));
        let assignments = self.assignments.borrow();
        if let Some(found) =
            assignments.iter().rfind(|set| set.name == name && is_owner(&set.owner))
        {
            found.is_seen.set(true);
            return Some(found.value.clone());
        }
        let pod = unit.and_then(|unit| unit.pod.as_ref());
        match (pod.and_then(|pod| pod.variables.get(name)), name) {
            (Some(value), _) => Some(value.clone()),
            (None, "HOSTNAME") => Some(pod.map_or(&unit?.host, |pod| &pod.hostname).clone()),
            (None, "KUBECONFIG") => write_kubeconfig(pod),
            (None, _) => None,
        }
    }

    pub(super) fn owners(&self) -> Vec<String> {
        self.assignments.borrow().iter().map(|assignment| assignment.owner.clone()).collect()
    }

    pub fn warn_of_unread(&self) {
        let assignments = self.assignments.borrow();
        for Assignment { owner, name, .. } in assignments.iter() {
            let mut same =
                assignments.iter().filter(|other| (&other.owner, &other.name) == (owner, name));
            if !same.any(|assignment| assignment.is_seen.get()) && target_names().contains(owner) {
                report().warn(format!(
                    "{owner} has not read {name}. `std::env::vars`, which config and figment use, lists it only \
                     for hosts under `search`, and in a `Program::function`"
                ));
            }
        }
    }
}

/// Returns the path of the caller's kubeconfig, if the simulation has Kubernetes.
fn write_kubeconfig(pod: Option<&Pod>) -> Option<String> {
    let kubeconfig = services().kubeconfig(pod)?;
    let written = directory().create("kubeconfigs").and_then(|directory| {
        let path = directory.join(kubeconfig.file_name);
        std::fs::write(&path, kubeconfig.text).map(|()| path.to_string_lossy().into_owned())
    });
    written.map_err(|error| fail(format!("cannot write a kubeconfig: {error}"))).ok()
}
