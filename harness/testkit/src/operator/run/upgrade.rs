//! The workload step that replaces the old version of the operator with the new one.

use std::sync::atomic::Ordering;

use apimachinery::manifest::hooks;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;
use tokio::time::sleep;

use super::changes::UPGRADE;
use super::director::{ROLLOUT, TAKEOVER, TICK};
use super::stage::Stage;
use crate::operator::setup::api::Api;
use crate::operator::setup::installer::{self, is_same_object};
use crate::operator::setup::workloads;
use crate::search::Violation;
use crate::service::{ClientSettings, HttpService};

/// The kinds whose deletion would take the user's data with it.
const KEPT: [&str; 3] = ["CustomResourceDefinition", "Namespace", "PersistentVolumeClaim"];

/// Upgrades the operator, and waits until the new version has had the time to become the leader.
pub(super) async fn execute(stage: &Stage) -> Result<(), Violation> {
    let Stage { case, world, replicas, .. } = stage;
    stage.history.lock().add_upgrade(world.now());
    replace_manifests(stage).await.map_err(|why| {
        Violation::new(UPGRADE, "the new manifests cannot be applied over the old ones", vec![why])
    })?;
    stage.is_upgraded.store(true, Ordering::Relaxed);
    if stage.pods.is_some() {
        let end = world.now() + ROLLOUT;
        while world.now() < end
            && workloads::find_unready(&stage.upgrade, &stage.mirror.lock().objects).is_some()
        {
            sleep(TICK).await;
        }
    } else {
        for replica in 0..case.replicas.into() {
            match case.hosting.is_real() {
                true => _ = replicas.terminate(replica),
                false => replicas.kill(replica),
            }
        }
    }
    sleep(TAKEOVER).await;
    Ok(())
}

/// Applies the new manifests, and deletes the objects that only the old ones have.
async fn replace_manifests(stage: &Stage) -> Result<(), String> {
    let (server, _no_restart) = stage.injector.apiserver_for_user().await;
    let api = Api(HttpService::new(&stage.env, server, &ClientSettings::default(), None));
    let is_replaced = |old: &Value| stage.upgrade.iter().any(|new| is_same_object(old, new));
    let old = || stage.installed.iter().filter(|it| !KEPT.contains(&text(it, "/kind")));
    // The template of a Job is immutable, so a hook has to be created again.
    for hook in old().filter(|it| hooks(it).is_some() && is_replaced(it)) {
        installer::remove(&api, hook).await?;
    }
    let warnings =
        installer::install_with(&api, &stage.upgrade, stage.pods.is_some(), true).await?;
    stage.warnings.lock().extend(warnings);
    for object in old().filter(|it| hooks(it).is_none() && !is_replaced(it)) {
        installer::remove(&api, object).await?;
    }
    Ok(())
}
