//! What a step does, and how a scenario file writes it.
//!
//! * `kind` is the table of all actions, with their keywords and keys.
//! * `fault`, `change`, `object` and `etcdctl` hold the arguments of each group of actions.
//! * `target` and `programs` select the machines and processes that an action applies to.
//! * `notation` converts arguments back to TOML, for analyses that generate steps.

pub(crate) mod change;
pub(crate) mod etcdctl;
pub(crate) mod fault;
pub(crate) mod kind;
mod notation;
pub(crate) mod object;
pub(crate) mod programs;
pub(crate) mod target;

use std::time::Duration;

use toml::{Table, Value};

use crate::action::change::ChangeAction;
use crate::action::etcdctl::EtcdctlAction;
use crate::action::fault::{FaultAction, FaultEffect};
use crate::action::kind::ActionKind as Kind;
use crate::action::notation::{Parts, length, number, text};
use crate::action::object::ObjectAction;
use crate::action::target::Target;

/// An operation of an operator, or a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Deploys a version of a service. Creates the service if it does not exist.
    Deploy {
        /// The service.
        service: String,
        /// The version: the tag of the image.
        version: String,
        /// The number of pods of a new service.
        replicas: u32,
    },
    /// Rolls a service back to its previous version.
    Rollback {
        /// The service.
        service: String,
    },
    /// Scales a service.
    Scale {
        /// The service.
        service: String,
        /// The number of pods.
        replicas: u32,
    },
    /// Deletes the proxies of the mesh one by one. Their daemon set replaces them.
    RestartMesh {
        /// The time from the first to the last new proxy, if no proxy is slow to start.
        within: Duration,
    },
    /// Restarts the apiservers one by one.
    RestartApiservers,
    /// Reports the symptom and changes nothing.
    Report,
    /// Deletes all Services without endpoints.
    DeleteEmptyServices,
    /// Upgrades the etcd members one by one.
    EtcdUpgrade {
        /// The new version.
        version: String,
    },
    /// Adds etcd members one by one.
    EtcdGrow {
        /// The final number of members.
        members: u32,
    },
    /// Restarts etcd members one by one: those that the apiservers list, or all without a bank.
    EtcdRollingRestart,
    /// Injects a fault, or ends faults.
    Fault(FaultAction),
    /// Runs `etcdctl`.
    Etcdctl(EtcdctlAction),
    /// Changes settings, webhooks, machines or the load.
    Change(ChangeAction),
    /// Applies, patches or deletes objects of Kubernetes.
    Object(ObjectAction),
}

impl Action {
    /// Returns its name in events and results.
    pub fn name(&self) -> &'static str {
        self.parts().0.event_name()
    }

    /// Returns its name in scenario files.
    pub fn keyword(&self) -> &'static str {
        self.parts().0.keyword()
    }

    /// Returns the service that it changes, if there is one.
    pub fn service(&self) -> Option<&str> {
        match self {
            Action::Deploy { service, .. }
            | Action::Rollback { service }
            | Action::Scale { service, .. } => Some(service),
            Action::Change(change) => change.service(),
            Action::RestartMesh { .. }
            | Action::RestartApiservers
            | Action::Report
            | Action::DeleteEmptyServices
            | Action::EtcdUpgrade { .. }
            | Action::EtcdGrow { .. }
            | Action::EtcdRollingRestart
            | Action::Fault(_)
            | Action::Etcdctl(_)
            | Action::Object(_) => None,
        }
    }

    /// Returns the manifest whose objects it creates or updates.
    pub fn applied_manifest(&self) -> Option<&str> {
        match self {
            Action::Object(ObjectAction::Apply(text) | ObjectAction::Release(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns its effect if it injects or ends faults.
    pub fn fault_effect(&self) -> Option<FaultEffect> {
        if let Action::Fault(fault) = self { Some(fault.effect()) } else { None }
    }

    /// Returns the keys of a step that has this action.
    pub fn to_table(&self) -> Table {
        let (kind, values) = self.parts();
        let arguments =
            kind.keys().iter().zip(values).filter_map(|(key, value)| Some((*key, value?)));
        let all = [("action", Value::from(kind.keyword()))].into_iter().chain(arguments);
        all.map(|(key, value)| (key.to_owned(), value)).collect()
    }

    fn parts(&self) -> Parts {
        match self {
            Action::Deploy { service, version, replicas } => {
                (Kind::Deploy, vec![text(service), text(version), number(*replicas)])
            }
            Action::Rollback { service } => (Kind::Rollback, vec![text(service)]),
            Action::Scale { service, replicas } => {
                (Kind::Scale, vec![text(service), number(*replicas)])
            }
            Action::RestartMesh { within } => (Kind::RestartMesh, vec![length(*within)]),
            Action::RestartApiservers => (Kind::RestartApiservers, vec![]),
            Action::Report => (Kind::Report, vec![]),
            Action::DeleteEmptyServices => (Kind::DeleteEmptyServices, vec![]),
            Action::EtcdUpgrade { version } => (Kind::EtcdUpgrade, vec![text(version)]),
            Action::EtcdGrow { members } => (Kind::EtcdGrow, vec![number(*members)]),
            Action::EtcdRollingRestart => (Kind::EtcdRollingRestart, vec![]),
            Action::Fault(fault) => fault.parts(),
            Action::Etcdctl(command) => command.parts(),
            Action::Change(change) => change.parts(),
            Action::Object(action) => action.parts(),
        }
    }

    /// Returns the arguments other than targets that can have placeholders.
    pub(crate) fn texts_mut(&mut self) -> Vec<&mut String> {
        self.arguments_mut().0
    }

    /// Returns the targets, to replace them.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.arguments_mut().1
    }

    fn arguments_mut(&mut self) -> (Vec<&mut String>, Vec<&mut Target>) {
        match self {
            Action::Deploy { service, version, .. } => (vec![service, version], vec![]),
            Action::Rollback { service } | Action::Scale { service, .. } => (vec![service], vec![]),
            Action::Fault(fault) => (vec![], fault.targets_mut()),
            Action::Etcdctl(command) => (vec![], command.target_mut().into_iter().collect()),
            Action::Change(change) => change.arguments_mut(),
            Action::Object(action) => (action.texts_mut(), vec![]),
            Action::RestartMesh { .. }
            | Action::RestartApiservers
            | Action::Report
            | Action::DeleteEmptyServices
            | Action::EtcdUpgrade { .. }
            | Action::EtcdGrow { .. }
            | Action::EtcdRollingRestart => (vec![], vec![]),
        }
    }
}
