//! [rabbitmq/cluster-operator#782](https://github.com/rabbitmq/cluster-operator/issues/782): to enlarge a
//! volume, the operator deletes the StatefulSet and then changes the claim. If it ends in between, the new
//! StatefulSet has the wanted size already, and the claim never grows.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec};
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::watcher::Config;
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::databases::{Database, api, control};
use crate::delete;

/// Enlarges the claims only after it has deleted a set with another size.
pub async fn faulty(client: Client) {
    control(client, Config::default(), |database, client| reconcile(database, client, false)).await;
}

/// Compares the claims themselves with the wanted size.
pub async fn fixed(client: Client) {
    control(client, Config::default(), |database, client| reconcile(database, client, true)).await;
}

async fn reconcile(
    database: Arc<Database>,
    client: Arc<Client>,
    checks_claims: bool,
) -> kube::Result<Action> {
    let sets = api::<StatefulSet>(&client);
    // The templates of claims cannot change, so a set with another size has to be replaced.
    let is_outdated = |set: &StatefulSet| {
        let mut templates =
            set.spec.iter().flat_map(|spec| spec.volume_claim_templates.iter().flatten());
        templates.any(|template| size(template) != Some(&database.spec.storage))
    };
    let outdated = sets.get_opt(&database.name_any()).await?.filter(is_outdated);
    if let Some(set) = &outdated {
        delete(&sets, set).await?;
    }
    if outdated.is_some() || checks_claims {
        enlarge_claims(&database, &client).await?;
    }
    database.apply_set(&client).await?;
    Ok(Action::await_change())
}

fn size(claim: &PersistentVolumeClaim) -> Option<&String> {
    let PersistentVolumeClaimSpec { resources, .. } = claim.spec.as_ref()?;
    Some(&resources.as_ref()?.requests.as_ref()?.get("storage")?.0)
}

async fn enlarge_claims(database: &Database, client: &Client) -> kube::Result<()> {
    let (claims, wanted) = (api::<PersistentVolumeClaim>(client), &database.spec.storage);
    let larger =
        Patch::Merge(json!({ "spec": { "resources": { "requests": { "storage": wanted } } } }));
    for number in 0..database.spec.replicas {
        let name = format!("data-{}-{number}", database.name_any());
        if claims.get_opt(&name).await?.is_some_and(|claim| size(&claim) != Some(wanted)) {
            claims.patch(&name, &PatchParams::default(), &larger).await?;
        }
    }
    Ok(())
}
