//! Planned changes of a bank: settings, webhooks, machines and load.

use std::time::Duration;

use toml::{Table, Value};

use crate::action::kind::ActionKind as Kind;
use crate::action::notation::{Parts, length, text};
use crate::action::target::Target;
use crate::platform::Keys;

/// A planned change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeAction {
    /// Rolls out other keys of a service.
    Configure(String, Keys),
    /// Changes keys of the control plane.
    ConfigureControlPlane(Keys),
    /// Deletes the pods of a service with their owner.
    Remove(String),
    /// Registers a service as an admission webhook.
    InstallWebhook(String, Keys),
    /// Deletes that registration.
    RemoveWebhook(String),
    /// Cordons workers and deletes their pods.
    Drain(Target),
    /// Lets workers take pods again.
    Uncordon(Target),
    /// Replaces the masters one by one, optionally with another release. Each is away for the duration.
    UpgradeMasters(Option<String>, Duration),
    /// The same for the workers, each after a drain.
    UpgradeNodes(Option<String>, Duration),
    /// Compacts and defragments etcd, and disarms its alarms.
    EtcdDefrag,
    /// Adds requests to a journey.
    Surge {
        /// The journey.
        journey: String,
        /// The additional requests in 1,000 seconds.
        millirate: u32,
        /// How long they arrive.
        duration: Duration,
    },
}

impl ChangeAction {
    /// Returns the service that it changes.
    pub(super) fn service(&self) -> Option<&str> {
        match self {
            Self::Configure(service, _)
            | Self::Remove(service)
            | Self::InstallWebhook(service, _)
            | Self::RemoveWebhook(service) => Some(service),
            Self::Drain(_)
            | Self::Uncordon(_)
            | Self::ConfigureControlPlane(_)
            | Self::UpgradeMasters(..)
            | Self::UpgradeNodes(..)
            | Self::EtcdDefrag
            | Self::Surge { .. } => None,
        }
    }

    /// Returns the texts that can have placeholders, and the targets.
    pub(super) fn arguments_mut(&mut self) -> (Vec<&mut String>, Vec<&mut Target>) {
        match self {
            Self::Configure(service, _) | Self::Remove(service) => (vec![service], vec![]),
            Self::Drain(on) | Self::Uncordon(on) => (vec![], vec![on]),
            Self::InstallWebhook(..)
            | Self::RemoveWebhook(_)
            | Self::ConfigureControlPlane(_)
            | Self::UpgradeMasters(..)
            | Self::UpgradeNodes(..)
            | Self::EtcdDefrag
            | Self::Surge { .. } => (vec![], vec![]),
        }
    }

    pub(super) fn parts(&self) -> Parts {
        let set = |keys: &Keys| {
            let table: Table =
                keys.iter().map(|(key, to)| (key.clone(), to.as_str().into())).collect();
            (!table.is_empty()).then_some(Value::Table(table))
        };
        let upgrade = |to: &Option<String>, each: &Duration| {
            vec![to.as_deref().and_then(text), length(*each)]
        };
        match self {
            Self::Configure(service, keys) => (Kind::Configure, vec![text(service), set(keys)]),
            Self::ConfigureControlPlane(keys) => (Kind::ConfigureControlPlane, vec![set(keys)]),
            Self::Remove(service) => (Kind::Remove, vec![text(service)]),
            Self::InstallWebhook(service, keys) => {
                (Kind::InstallWebhook, vec![text(service), set(keys)])
            }
            Self::RemoveWebhook(service) => (Kind::RemoveWebhook, vec![text(service)]),
            Self::Drain(on) => (Kind::Drain, vec![text(on.text())]),
            Self::Uncordon(on) => (Kind::Uncordon, vec![text(on.text())]),
            Self::UpgradeMasters(to, each) => (Kind::UpgradeMasters, upgrade(to, each)),
            Self::UpgradeNodes(to, each) => (Kind::UpgradeNodes, upgrade(to, each)),
            Self::EtcdDefrag => (Kind::EtcdDefrag, vec![]),
            Self::Surge { journey, millirate, duration } => {
                let rate = Some((f64::from(*millirate) / 1e3).into());
                (Kind::Surge, vec![text(journey), rate, length(*duration)])
            }
        }
    }
}
