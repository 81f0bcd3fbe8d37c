//! The workload step that replaces the old version of the operator with the new one, as `helm upgrade` does.
//!
//! Where Helm fails unless it gets a flag, the test warns and continues as with that flag. The user's pipeline may have
//! the flag, or use another tool.

use std::sync::atomic::Ordering;

use apimachinery::manifest;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;
use tokio::time::sleep;

use super::changes::UPGRADE;
use super::director::{ROLLOUT, TAKEOVER, TICK};
use super::hooks::{self, Sequence};
use super::stage::Stage;
use crate::operator::setup::installer::{self, DEFINITION, describe, is_same_object};
use crate::operator::setup::manifests::Manifests;
use crate::operator::setup::workloads;
use crate::search::Violation;

/// The kinds whose deletion would take the user's data with it.
const KEPT: [&str; 3] = [DEFINITION, "Namespace", "PersistentVolumeClaim"];

/// Upgrades the operator, and waits until the new version has had the time to become the leader.
pub(super) async fn execute(stage: &Stage) -> Result<(), Violation> {
    let Stage { case, world, replicas, .. } = stage;
    stage.history.lock().add_upgrade(world.now());
    check_ownership(stage).await.map_err(cannot_apply)?;
    Sequence::new(stage, "pre-upgrade").run(stage).await?;
    replace_manifests(stage).await.map_err(cannot_apply)?;
    stage.is_upgraded.store(true, Ordering::Relaxed);
    if stage.pods.is_none() {
        for replica in 0..case.replicas.into() {
            match case.hosting.is_real() {
                true => _ = replicas.terminate(replica),
                false => replicas.kill(replica),
            }
        }
    }
    // Without `--wait`, Helm runs these hooks while the rollout is still in progress.
    let mut last_hooks = Sequence::new(stage, "post-upgrade");
    let early = last_hooks.run(stage).await;
    let end = world.now() + ROLLOUT;
    while stage.pods.is_some()
        && world.now() < end
        && workloads::find_unready(hooks::exclude(&stage.upgrade), &stage.mirror.lock().objects)
            .is_some()
    {
        sleep(TICK).await;
    }
    sleep(TAKEOVER).await;
    if let Err(Violation { title, details, .. }) = early {
        last_hooks.run(stage).await?;
        stage.warn([format!(
            "Helm fails without --wait: during the rollout, {title}: {}",
            details.concat()
        )]);
    }
    Ok(())
}

fn cannot_apply(why: String) -> Violation {
    Violation::new(UPGRADE, "the new manifests cannot be applied over the old ones", vec![why])
}

fn is_install_only(manifests: &Manifests, object: &Value) -> bool {
    object["kind"] == DEFINITION
        && manifests.install_only.iter().any(|it| object["metadata"]["name"] == *it)
}

/// Returns whether Helm counts an object as part of the old release.
fn is_in_old_release(stage: &Stage, object: &Value) -> bool {
    hooks::exclude(&stage.installed).any(|old| is_same_object(old, object))
        && !stage.case.old.as_ref().is_some_and(|old| is_install_only(&old.installed, object))
}

/// Warns about new objects that exist already. Helm checks this before it runs a hook.
async fn check_ownership(stage: &Stage) -> Result<(), String> {
    let (api, _no_restart) = stage.installer().await;
    let chart = &stage.case.installed;
    let namespace = stage.case.namespace()?;
    for object in hooks::exclude(&stage.upgrade) {
        // The Secret of a Certificate is not in the chart.
        let is_added = chart.objects.iter().any(|own| describe(own) == describe(object))
            && !is_install_only(chart, object)
            && !is_in_old_release(stage, object);
        // The test leaves some hooks that Helm would have deleted or never created.
        let is_gone = stage.installed.iter().any(|old| {
            is_same_object(old, object)
                && manifest::hooks(old).is_some()
                && (hooks::has_policy(old, "hook-succeeded") || !manifest::is_installed(old))
        });
        if is_added
            && !is_gone
            && installer::fetch(&api, object)
                .await?
                .is_some_and(|stored| !is_adoptable(&stored, &namespace))
        {
            stage.warn([format!(
                "Helm fails on {} without --take-ownership: it exists, but the old release does not own it",
                describe(object)
            )]);
        }
    }
    Ok(())
}

/// Returns whether an object is marked for a release in a namespace. The test does not know the release's name.
fn is_adoptable(stored: &Value, namespace: &str) -> bool {
    let annotations = &stored["metadata"]["annotations"];
    stored["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "Helm"
        && annotations["meta.helm.sh/release-name"].is_string()
        && annotations["meta.helm.sh/release-namespace"] == namespace
}

/// Describes what Helm does to an object of the old release that is now `hook`. The comparison leaves out all manifests.
///
/// Helm deletes it in two ways: as an object that `is_dropped` from the release, which the stored object's resource
/// policy prevents, and by the hook's delete policy, which ignores that annotation.
fn warn_of_new_hook(hook: &Value, is_dropped: bool) -> Option<String> {
    let runs_before = hooks::runs_at(hook, "pre-upgrade");
    let runs_after = hooks::runs_at(hook, "post-upgrade");
    let obeys_policy = (runs_before || runs_after) && hook["kind"] != DEFINITION;
    let is_temporary = obeys_policy && hooks::has_policy(hook, "hook-succeeded");
    let is_deleted_by_policy =
        is_temporary || (obeys_policy && hooks::has_policy(hook, "before-hook-creation"));
    if hooks::is_task(hook) || !(is_dropped || is_deleted_by_policy) {
        return None;
    }
    let is_recreated = !is_temporary && (runs_after || !is_dropped);
    let verb = if is_recreated { "deletes and recreates" } else { "deletes" };
    let loss = match (KEPT.contains(&text(hook, "/kind")), is_deleted_by_policy) {
        (false, _) => "",
        (true, true) => ", and its data is lost",
        (true, false) => ", and its data is lost (the test keeps it)",
    };
    let advice = if is_deleted_by_policy {
        "a hook's delete policy ignores helm.sh/resource-policy, so keep it an ordinary object"
    } else if runs_before {
        "annotate the hook in the new chart with helm.sh/resource-policy: keep"
    } else {
        "annotate the existing object with helm.sh/resource-policy: keep, in the old chart or in the cluster"
    };
    Some(format!("Helm {verb} {}, because it has become a hook{loss}; {advice}", describe(hook)))
}

/// Applies the new manifests, and deletes the objects that only the old ones have.
async fn replace_manifests(stage: &Stage) -> Result<(), String> {
    let (api, _no_restart) = stage.installer().await;
    let case = &stage.case;
    let mut objects = Vec::from_iter(hooks::exclude(&stage.upgrade).cloned());
    objects.retain(|it| !is_install_only(&case.installed, it));
    let mut warnings = installer::install(&api, &objects, stage.pods.is_some(), true).await?;
    for object in &case.installed.objects {
        if is_install_only(&case.installed, object) && !case.first_manifests().contains(object) {
            warnings.push(format!(
                "the upgrade does not apply the new {}, because Helm never upgrades a chart's crds directory",
                describe(object)
            ));
        }
    }
    let mut new_hooks = case.hooks.clone();
    installer::set_namespace(&mut new_hooks, &case.namespace()?);
    for object in hooks::exclude(&stage.installed) {
        if hooks::exclude(&stage.upgrade).any(|new| is_same_object(object, new))
            || !is_in_old_release(stage, object)
        {
            continue;
        }
        // Helm reads the policy from the cluster, so a hook or the operator can still add it.
        let stored = installer::fetch(&api, object).await?;
        let is_dropped = stored.is_some_and(|stored| {
            stored["metadata"]["annotations"]["helm.sh/resource-policy"] != "keep"
        });
        let has_data = KEPT.contains(&text(object, "/kind"));
        if is_dropped && !has_data {
            installer::remove(&api, object).await?;
        }
        if let Some(hook) = new_hooks.iter().find(|hook| is_same_object(object, hook)) {
            warnings.extend(warn_of_new_hook(hook, is_dropped));
        } else if is_dropped && has_data {
            warnings.push(format!(
                "the new manifests lack {}; the test keeps it, but Helm would delete it with its data",
                describe(object)
            ));
        }
    }
    stage.warn(warnings);
    Ok(())
}

#[test]
fn object_of_a_release_in_another_namespace_is_foreign() {
    let annotations = serde_json::json!({ "meta.helm.sh/release-name": "a", "meta.helm.sh/release-namespace": "shop" });
    let labels = serde_json::json!({ "app.kubernetes.io/managed-by": "Helm" });
    let stored =
        serde_json::json!({ "metadata": { "labels": labels, "annotations": annotations } });
    assert!(is_adoptable(&stored, "shop"));
    assert!(!is_adoptable(&stored, "blog"));
}

#[test]
fn warning_of_a_new_hook_names_its_fate_and_a_remedy_that_works() {
    const DEFAULT: &str = "before-hook-creation";
    const CLAIM: &str = "PersistentVolumeClaim";
    for (kind, phases, policy, is_dropped, parts) in [
        ("Secret", "pre-install", DEFAULT, true, &["deletes Secret db,", "in the old chart"][..]),
        ("Secret", "test", "hook-succeeded", true, &["deletes Secret db,", "in the old chart"]),
        ("Secret", "pre-install", DEFAULT, false, &[]),
        ("Secret", "post-upgrade", DEFAULT, true, &["recreates", "ordinary object"]),
        ("Secret", "post-upgrade", DEFAULT, false, &["recreates", "ordinary object"]),
        ("Secret", "post-upgrade", "hook-failed", true, &["recreates", "in the old chart"]),
        ("Secret", "post-upgrade", "hook-succeeded", true, &["deletes Secret", "ordinary object"]),
        ("Secret", "pre-upgrade", DEFAULT, true, &["deletes Secret", "ordinary object"]),
        ("Secret", "pre-upgrade", DEFAULT, false, &["recreates", "ordinary object"]),
        ("Secret", "pre-upgrade", "hook-failed", true, &["deletes Secret", "in the new chart"]),
        ("Secret", "pre-upgrade", "hook-failed", false, &[]),
        (
            CLAIM,
            "pre-install",
            DEFAULT,
            true,
            &["a hook, and its data is lost (the test keeps it)"],
        ),
        (CLAIM, "pre-upgrade", DEFAULT, false, &["recreates", "its data is lost;"]),
        (DEFINITION, "pre-upgrade", DEFAULT, false, &[]),
        ("Pod", "pre-install", DEFAULT, true, &[]),
    ] {
        let annotations =
            serde_json::json!({ "helm.sh/hook": phases, "helm.sh/hook-delete-policy": policy });
        let metadata = serde_json::json!({ "name": "db", "annotations": annotations });
        let hook = serde_json::json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": {} });
        let warning = warn_of_new_hook(&hook, is_dropped).unwrap_or_default();
        assert_eq!(warning.is_empty(), parts.is_empty(), "{hook}: {warning}");
        assert!(parts.iter().all(|part| warning.contains(part)), "{hook}: {warning}");
    }
}
