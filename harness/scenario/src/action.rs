//! The action of a step, and its notation in scenario files.
//!
//! [`NAMES`] lists every action once. `resolve` reads an action from a step, and `parts` is the
//! inverse: analyses that generate steps write them with [`Action::to_table`], and a step may only
//! have the keys that `parts` returns.

use std::time::Duration;

use toml::{Table, Value};

use super::SystemKind::{self, Bank, Etcd};
use super::arguments::{Arguments, EVENT_NAMES, Parts, event_name, length, number, text};
use super::change_action::ChangeAction;
use super::error::{Problem, not_among, problem};
use super::etcdctl_action::EtcdctlAction;
use super::factor::Factor;
use super::fault_action::FaultAction;
use super::file;
use super::inventory::Inventory;
use super::target::Target;
use super::values::Named;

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
}

/// Every action, and the systems that have it.
const NAMES: &[(&str, &[SystemKind])] = &[
    ("deploy", &[Bank]),
    ("rollback", &[Bank]),
    ("scale", &[Bank]),
    ("restart-mesh", &[Bank]),
    ("restart-apiservers", &[Bank]),
    ("report", &[Bank]),
    ("delete-empty-services", &[Bank]),
    ("etcd-upgrade", &[Bank, Etcd]),
    ("etcd-grow", &[Bank, Etcd]),
    ("etcd-rolling-restart", &[Bank, Etcd]),
    ("power-off", &[Bank, Etcd]),
    ("power-on", &[Bank, Etcd]),
    ("kill", &[Bank, Etcd]),
    ("pause", &[Bank, Etcd]),
    ("partition", &[Bank, Etcd]),
    ("slow-link", &[Bank, Etcd]),
    ("packet-loss", &[Bank, Etcd]),
    ("drop-connections", &[Bank, Etcd]),
    ("slow-disk", &[Bank, Etcd]),
    ("disk-full", &[Bank, Etcd]),
    ("disk-error", &[Bank, Etcd]),
    ("clock-skew", &[Bank, Etcd]),
    ("heal", &[Bank, Etcd]),
    ("configure", &[Bank]),
    ("configure-control-plane", &[Bank]),
    ("remove", &[Bank]),
    ("install-webhook", &[Bank]),
    ("remove-webhook", &[Bank]),
    ("drain", &[Bank]),
    ("uncordon", &[Bank]),
    ("upgrade-masters", &[Bank]),
    ("upgrade-nodes", &[Bank]),
    ("etcd-defrag", &[Bank]),
    ("surge", &[Bank]),
    ("chaos", &[Etcd]),
    ("etcd-replace", &[Etcd]),
    ("remove-silent-members", &[Etcd]),
    ("replace-silent-members", &[Etcd]),
    ("put", &[Etcd]),
    ("get", &[Etcd]),
    ("audit", &[Etcd]),
];

impl Action {
    /// Returns its name in events and results.
    pub fn name(&self) -> &'static str {
        event_name(self.parts().0)
    }

    /// Returns its name in scenario files.
    pub fn keyword(&self) -> &'static str {
        self.parts().0
    }

    /// Returns the service that it changes, if there is one.
    pub fn service(&self) -> Option<&str> {
        match self {
            Action::Deploy { service, .. }
            | Action::Rollback { service }
            | Action::Scale { service, .. } => Some(service),
            Action::Change(change) => change.service(),
            _ => None,
        }
    }

    /// Returns the keys of a step that has this action.
    pub fn to_table(&self) -> Table {
        let (name, arguments) = self.parts();
        let arguments = arguments.into_iter().filter_map(|(key, value)| Some((key, value?)));
        let all = [("action", Value::from(name))].into_iter().chain(arguments);
        all.map(|(key, value)| (key.to_owned(), value)).collect()
    }

    fn parts(&self) -> Parts {
        match self {
            Action::Deploy { service, version, replicas } => {
                let (service, version) = (text(service), text(version));
                let replicas = number(*replicas);
                ("deploy", vec![("service", service), ("version", version), ("replicas", replicas)])
            }
            Action::Rollback { service } => ("rollback", vec![("service", text(service))]),
            Action::Scale { service, replicas } => {
                ("scale", vec![("service", text(service)), ("replicas", number(*replicas))])
            }
            Action::RestartMesh { within } => ("restart-mesh", vec![("within", length(*within))]),
            Action::RestartApiservers => ("restart-apiservers", vec![]),
            Action::Report => ("report", vec![]),
            Action::DeleteEmptyServices => ("delete-empty-services", vec![]),
            Action::EtcdUpgrade { version } => ("etcd-upgrade", vec![("version", text(version))]),
            Action::EtcdGrow { members } => ("etcd-grow", vec![("members", number(*members))]),
            Action::EtcdRollingRestart => ("etcd-rolling-restart", vec![]),
            Action::Fault(fault) => fault.parts(),
            Action::Etcdctl(command) => command.parts(),
            Action::Change(change) => change.parts(),
        }
    }

    /// Returns the targets, to replace them.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            Action::Fault(fault) => fault.targets_mut(),
            Action::Etcdctl(command) => command.target_mut().into_iter().collect(),
            Action::Change(ChangeAction::Drain(on) | ChangeAction::Uncordon(on)) => vec![on],
            _ => Vec::new(),
        }
    }

    /// Returns the action of a step. The system of the scenario must have it.
    pub(super) fn resolve(
        step: &file::Step,
        factors: &Named<Factor>,
        inventory: &Inventory,
    ) -> Result<Self, Problem> {
        let written = step.action.get_ref().as_str();
        let name =
            EVENT_NAMES.iter().find(|(_, old)| *old == written).map_or(written, |(new, _)| new);
        let here = NAMES.iter().filter(|(_, systems)| systems.contains(&inventory.system));
        let names = here.map(|(name, _)| *name);
        if !names.clone().any(|known| known == name) {
            return Err(not_among(step.action.span(), "the action", written, names));
        }
        let args = Arguments { step, factors, inventory };
        let action = match name {
            "deploy" => Action::Deploy {
                service: args.text("service", &step.service)?,
                version: args.text("version", &step.version)?,
                replicas: step.replicas.as_ref().map_or(2, |n| *n.get_ref()),
            },
            "rollback" => Action::Rollback { service: args.text("service", &step.service)? },
            "scale" => Action::Scale {
                service: args.text("service", &step.service)?,
                replicas: *args.required("replicas", &step.replicas)?.get_ref(),
            },
            "restart-mesh" => {
                Action::RestartMesh { within: args.duration("within", &step.within)? }
            }
            "restart-apiservers" => Action::RestartApiservers,
            "report" => Action::Report,
            "delete-empty-services" => Action::DeleteEmptyServices,
            "etcd-upgrade" => Action::EtcdUpgrade { version: args.text("version", &step.version)? },
            "etcd-grow" => {
                Action::EtcdGrow { members: *args.required("members", &step.members)?.get_ref() }
            }
            "etcd-rolling-restart" => Action::EtcdRollingRestart,
            _ => match (FaultAction::resolve(name, &args)?, ChangeAction::resolve(name, &args)?) {
                (Some(fault), _) => Action::Fault(fault),
                (_, Some(change)) => Action::Change(change),
                _ => Action::Etcdctl(EtcdctlAction::resolve(name, &args)?),
            },
        };
        let (_, known) = action.parts();
        let other = step.given().find(|(key, _)| known.iter().all(|(known, _)| known != key));
        match other {
            Some((key, span)) => Err(problem(span, format!("`{written}` takes no `{key}`"))),
            None => Ok(action),
        }
    }
}
