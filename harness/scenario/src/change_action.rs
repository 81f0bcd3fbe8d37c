//! Planned changes of a bank: settings, webhooks, machines and load.

use std::time::Duration;

use toml::{Table, Value};

use super::arguments::{Arguments, Parts, length, text};
use super::error::{Problem, not_among, problem};
use super::known_names;
use super::platform::{ControlPlane, Keys, Profile, Schema, Webhook, keys};
use super::target::Target;
use super::values::{between, duration};

/// The time for which an upgrade takes each machine away, unless the step has `duration`.
const REPLACEMENT_TIME: Duration = Duration::from_secs(60);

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
            _ => None,
        }
    }

    pub(super) fn parts(&self) -> Parts {
        let service = ("service", self.service().and_then(text));
        let set = |keys: &Keys| {
            let table: Table =
                keys.iter().map(|(key, to)| (key.clone(), to.as_str().into())).collect();
            ("set", (!table.is_empty()).then_some(Value::Table(table)))
        };
        let upgrade = |to: &Option<String>, each: &Duration| {
            vec![("version", to.as_deref().and_then(text)), ("duration", length(*each))]
        };
        match self {
            Self::Configure(_, keys) => ("configure", vec![service, set(keys)]),
            Self::ConfigureControlPlane(keys) => ("configure-control-plane", vec![set(keys)]),
            Self::Remove(_) => ("remove", vec![service]),
            Self::InstallWebhook(_, keys) => ("install-webhook", vec![service, set(keys)]),
            Self::RemoveWebhook(_) => ("remove-webhook", vec![service]),
            Self::Drain(on) => ("drain", vec![("on", text(on.text()))]),
            Self::Uncordon(on) => ("uncordon", vec![("on", text(on.text()))]),
            Self::UpgradeMasters(to, each) => ("upgrade-masters", upgrade(to, each)),
            Self::UpgradeNodes(to, each) => ("upgrade-nodes", upgrade(to, each)),
            Self::EtcdDefrag => ("etcd-defrag", vec![]),
            Self::Surge { journey, millirate, duration } => {
                let rate = ("rate", Some((f64::from(*millirate) / 1e3).into()));
                ("surge", vec![("journey", text(journey)), rate, ("duration", length(*duration))])
            }
        }
    }

    /// Returns the change called `name`, if there is one.
    pub(super) fn resolve(name: &str, args: &Arguments) -> Result<Option<Self>, Problem> {
        let step = args.step;
        let service = || args.text("service", &step.service);
        let each = || step.duration.as_ref().map_or(Ok(REPLACEMENT_TIME), duration);
        Ok(Some(match name {
            "configure" => Self::Configure(service()?, set::<Profile>(args)?),
            "configure-control-plane" => Self::ConfigureControlPlane(set::<ControlPlane>(args)?),
            "remove" => Self::Remove(service()?),
            "install-webhook" if step.set.is_none() => {
                Self::InstallWebhook(service()?, Keys::new())
            }
            "install-webhook" => Self::InstallWebhook(service()?, set::<Webhook>(args)?),
            "remove-webhook" => Self::RemoveWebhook(service()?),
            "drain" => Self::Drain(args.target("on", &step.on)?),
            "uncordon" => Self::Uncordon(args.target("on", &step.on)?),
            "upgrade-masters" => Self::UpgradeMasters(release(args)?, each()?),
            "upgrade-nodes" => Self::UpgradeNodes(release(args)?, each()?),
            "etcd-defrag" => Self::EtcdDefrag,
            "surge" => {
                let rate = between(args.required("rate", &step.rate)?, "rate", 0.001, 10_000.0)?;
                Self::Surge {
                    journey: args.text("journey", &step.journey)?,
                    millirate: (rate * 1e3).round() as u32,
                    duration: args.duration("duration", &step.duration)?,
                }
            }
            _ => return Ok(None),
        }))
    }
}

fn set<S: Schema>(args: &Arguments) -> Result<Keys, Problem> {
    let written = args.required("set", &args.step.set)?;
    let keys = keys::read::<S>(written.get_ref())?;
    match ["role", "deployed"].into_iter().find(|key| keys.contains_key(*key)) {
        Some(key) => {
            Err(problem(written.get_ref()[key].span(), format!("no step can change `{key}`")))
        }
        None if keys.is_empty() => Err(problem(written.span(), "`set` needs at least one key")),
        None => Ok(keys),
    }
}

fn release(args: &Arguments) -> Result<Option<String>, Problem> {
    let Some(written) = &args.step.version else { return Ok(None) };
    let (version, known) =
        (written.get_ref(), known_names::levels("kubernetes").unwrap_or_default());
    match known.contains(&version.as_str()) {
        true => Ok(Some(version.clone())),
        false => {
            Err(not_among(written.span(), "the version of Kubernetes", version, known.to_vec()))
        }
    }
}
