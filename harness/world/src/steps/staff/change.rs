//! Changes of settings and webhooks.

use std::sync::OnceLock;

use harness_scenario::platform::{ControlPlane, Keys, Profile, Schema, Webhook};
use harness_scenario::{Action, ChangeAction, describe_duration};
use mini_apiserver::rest_client::Error;
use serde_json::{Value, json};

use super::ClusterStaff;
use super::maintenance::MACHINE_PAUSE;
use crate::base::retry::{RETRY_LIMIT, retry};
use crate::base::wording::{join_names, log_no_effect};
use crate::cluster::etcd::costs;
use crate::services::pods::{template, webhook};

const CLASSES: &str = "/apis/scheduling.k8s.io/v1/priorityclasses";
/// The annotation with the pod template that the last `configure` replaced. A later `deploy` removes it.
pub(super) const TEMPLATE_BEFORE: &str = "bank/template-before";

/// The result of a change that did not fail: the reason why it had no effect, if it had none.
pub(super) type Changed = Result<Option<String>, String>;

impl ClusterStaff {
    pub(super) async fn change(&self, change: &ChangeAction) -> Result<(), String> {
        let keyword = Action::Change(change.clone()).keyword();
        let context = &self.context;
        let idle = match change {
            ChangeAction::Configure(service, keys) => self.configure(service, keys).await?,
            ChangeAction::ConfigureControlPlane(keys) => self.configure_control_plane(keys).await?,
            ChangeAction::Remove(service) => {
                let existed = self.delete(&self.workload_path(service)).await?;
                context.deployed.lock().remove(service);
                (!existed).then(|| format!("{service} is not deployed"))
            }
            ChangeAction::InstallWebhook(service, keys) => {
                self.install_webhook(service, keys).await?
            }
            ChangeAction::RemoveWebhook(service) => {
                let existed = self.delete(&format!("{}/{service}", webhook::PATH)).await?;
                (!existed).then(|| format!("{service} is not installed"))
            }
            ChangeAction::Drain(on) => self.drain_all(&self.workers(on)).await?,
            ChangeAction::Uncordon(on) => self.uncordon_all(&self.workers(on)).await?,
            ChangeAction::UpgradeMasters(to, each) => {
                return self.upgrade_masters(to.as_deref(), *each).await;
            }
            ChangeAction::UpgradeNodes(to, each) => {
                return self.upgrade_nodes(to.as_deref(), *each).await;
            }
            ChangeAction::EtcdDefrag => return self.defragment_etcd().await,
            ChangeAction::Surge { journey, millirate, duration } => {
                let rate = f64::from(*millirate) / 1e3;
                context.external.surge(context.world, &context.topology, journey, rate, *duration);
                tokio::time::sleep(*duration).await;
                duration.is_zero().then(|| "its time is zero".to_owned())
            }
        };
        if let Some(why) = idle {
            log_no_effect(keyword, &why);
        }
        Ok(())
    }

    pub(super) fn describe(&self, change: &ChangeAction) -> String {
        let list = |keys: &Keys| {
            join_names(&Vec::from_iter(keys.iter().map(|(key, to)| format!("{key} = {to}"))))
        };
        let upgrade = |what, to: &Option<String>| match to {
            Some(to) => format!("begins to upgrade the {what} to {to}, one by one"),
            None => format!("begins to upgrade the {what}, one by one"),
        };
        match change {
            ChangeAction::Configure(service, keys) => {
                format!("rolls out {} to {service}", list(keys))
            }
            ChangeAction::ConfigureControlPlane(keys) => {
                format!("gives the control plane {}", list(keys))
            }
            ChangeAction::Remove(service) => format!("asks the API to remove {service}"),
            ChangeAction::InstallWebhook(service, _) => format!("installs the webhook {service}"),
            ChangeAction::RemoveWebhook(service) => format!("removes the webhook {service}"),
            ChangeAction::Drain(on) => format!("drains {}", join_names(&self.workers(on))),
            ChangeAction::Uncordon(on) => format!("uncordons {}", join_names(&self.workers(on))),
            ChangeAction::UpgradeMasters(to, _) => upgrade("masters", to),
            ChangeAction::UpgradeNodes(to, _) => upgrade("workers", to),
            ChangeAction::EtcdDefrag => {
                "compacts and defragments etcd, and disarms its alarms".to_owned()
            }
            ChangeAction::Surge { journey, millirate, duration } => {
                let (rate, time) =
                    (f64::from(*millirate) / 1e3, describe_duration(duration.as_secs_f64()));
                format!("sends {rate} more requests a second to {journey} for {time}")
            }
        }
    }

    /// Deletes an object, and returns whether it may have existed: an attempt that failed can have deleted it.
    pub(super) async fn delete(&self, path: &str) -> Result<bool, String> {
        let existed = OnceLock::new();
        retry(RETRY_LIMIT, || async {
            self.note_write(path, true);
            let result = self.api.delete(path).await;
            let is_missing = result.as_ref().is_err_and(Error::is_not_found);
            let existed = *existed.get_or_init(|| !is_missing);
            if is_missing { Ok(existed) } else { result.map(|_| true) }
        })
        .await
    }

    async fn configure(&self, service: &str, keys: &Keys) -> Changed {
        self.create_priority_class(keys).await?;
        // Only the first answer decides: a later one may show this step's own change.
        let (path, was_same) = (self.workload_path(service), OnceLock::new());
        retry(RETRY_LIMIT, || async {
            let Some(mut workload) = self.find(&path).await? else {
                return Ok(Ok(Some(format!("{service} is not deployed"))));
            };
            let old = template::read(&workload["spec"]["template"]);
            let new: Keys = old.clone().into_iter().chain(keys.clone()).collect();
            if let Some(key) = Profile::of(&new).excessive_request() {
                return Ok(Err(format!("the {key} of {service} would be above its limit")));
            }
            let is_same = Profile::of(&old) == Profile::of(&new);
            let was_same = *was_same.get_or_init(|| is_same);
            if !is_same {
                workload["metadata"]["annotations"][TEMPLATE_BEFORE] =
                    workload["spec"]["template"].to_string().into();
                template::write(&mut workload, &new);
                self.api.update(&path, &workload).await?;
            }
            template::record_rollout(&workload);
            Ok::<_, Error>(Ok(was_same.then(|| format!("{service} has these values already"))))
        })
        .await?
    }

    /// Gives a workload the pod template `before`, and keeps the present one for the next rollback.
    pub(super) async fn restore_template(
        &self,
        path: &str,
        mut workload: Value,
        before: &str,
    ) -> Result<(), Error> {
        let before: Value = serde_json::from_str(before).expect("`configure` wrote it");
        if workload["spec"]["template"] != before {
            let present = std::mem::replace(&mut workload["spec"]["template"], before);
            workload["metadata"]["annotations"][TEMPLATE_BEFORE] = present.to_string().into();
            self.api.update(path, &workload).await?;
        }
        template::record_rollout(&workload);
        Ok(())
    }

    async fn configure_control_plane(&self, keys: &Keys) -> Changed {
        let machines = &self.context.machines;
        let (old, new) = machines.control_plane.configure(keys);
        if old == new {
            return Ok(Some("the control plane has these values already".to_owned()));
        }
        if (old.etcd_quota, costs(&old)) != (new.etcd_quota, costs(&new)) {
            machines.etcd.reconfigure(&self.env).await?;
        }
        let has_new_default = old.default_priority != new.default_priority;
        let mut of_apiservers = keys.clone();
        of_apiservers.retain(|key, _| !key.starts_with("etcd-") && key != "default-priority");
        let mut restarted = old.clone();
        for (key, value) in &of_apiservers {
            restarted.set(key, value)?;
        }
        if restarted != old {
            machines.control_plane.restart_apiservers_with(new.start_time + MACHINE_PAUSE).await?;
        }
        if has_new_default {
            self.delete(&format!("{CLASSES}/default")).await?;
            self.create_default_priority(&new).await?;
        }
        Ok(None)
    }

    /// Creates the PriorityClass that the keys of a service name.
    pub(super) async fn create_priority_class(&self, keys: &Keys) -> Result<(), String> {
        let Some(value) = Profile::of(keys).priority else { return Ok(()) };
        self.create(CLASSES, &priority_class(&template::priority_class(value), value)).await
    }

    pub(super) async fn create_default_priority(
        &self,
        settings: &ControlPlane,
    ) -> Result<(), String> {
        let Some(value) = settings.default_priority else { return Ok(()) };
        let mut class = priority_class("default", value);
        class["globalDefault"] = true.into();
        self.create(CLASSES, &class).await
    }

    async fn install_webhook(&self, service: &str, keys: &Keys) -> Changed {
        let webhooks = self.context.images.webhooks.as_ref().expect("the service has this role");
        let object = webhooks.registration(service, &Webhook::of(keys));
        let (path, first) = (format!("{}/{service}", webhook::PATH), OnceLock::new());
        let installed = retry(RETRY_LIMIT, || async {
            let found = self.find(&path).await?.unwrap_or_default();
            first.get_or_init(|| found["webhooks"].clone());
            match found {
                Value::Null => self.api.create(webhook::PATH, &object).await,
                _ => self.api.patch_merge(&path, &object).await,
            }
        })
        .await?;
        Ok((first.get() == Some(&installed["webhooks"]))
            .then(|| format!("{service} is installed already")))
    }
}

fn priority_class(name: &str, value: u32) -> Value {
    json!({
        "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass",
        "metadata": { "name": name }, "value": value,
    })
}
