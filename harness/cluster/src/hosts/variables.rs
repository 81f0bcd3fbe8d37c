//! The environment variables of hosts and pods.

use std::cell::RefCell;
use std::rc::Rc;

use harness_sim::fork;

use super::services::services;
use super::target::Target;
use super::unit::Unit;
use crate::model::naming::TEST_HOST;
use crate::model::pod::Pod;
use crate::state::directory::directory;
use crate::state::report::{fail, fail_as_inconclusive};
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
        let mut variables = unit.pod.as_ref().map_or_default(|pod| pod.variables.clone());
        for Assignment { owner, name, value } in self.assignments.borrow().iter() {
            if unit.belongs_to(owner) {
                variables.insert(name.clone(), value.clone());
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

    /// Fails a run without a process of its own, if the caller lists variables and has some that the list lacks.
    pub(super) fn refuse_listing(&self, unit: Option<&Unit>) {
        let Some(unit) = unit else { return };
        let mut names = Vec::from_iter(self.of(unit).into_iter().map(|(name, _)| name));
        names.sort_by_key(|name| name.contains("_SERVICE_") || name.contains("_PORT"));
        if let Some(name) = names.first() {
            fail_as_inconclusive(&format!(
                "{} has called `std::env::vars`, as the config and figment crates do, but `run` and `sweep` cannot \
                 list its own variables there, such as {name}. Use `search`, with `.schedule(\"no faults\")` for \
                 a single run, or `Program::function`",
                unit.label()
            ));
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
