//! Runs a chart's upgrade hooks as Helm 4 does: one at a time, by weight, name and kind.
//!
//! Install hooks are created with the other objects, before a run can fork. Only one that fails runs in Helm's order.

pub(super) use apimachinery::manifest::helm::{has_policy, runs_at, select};
use apimachinery::{items, manifest};
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;
use tokio::time::sleep;

use super::changes::UPGRADE;
use super::director::{ROLLOUT, TICK};
use super::stage::Stage;
use crate::operator::setup::installer::{self, DEFINITION, describe};
use crate::operator::setup::workloads;
use crate::operator::state::conditions::describe_condition;
use crate::search::Violation;

/// The check that an install hook fails.
const INSTALL_HOOK: &str = "install-hook";

/// Returns the objects that belong to a release, which its hooks do not.
pub(super) fn exclude(objects: &[Value]) -> impl Iterator<Item = &Value> {
    objects.iter().filter(|object| manifest::hooks(object).is_none())
}

/// Returns whether Helm waits for a hook to finish.
pub(super) fn is_task(hook: &Value) -> bool {
    matches!(text(hook, "/kind"), "Job" | "Pod") && workloads::pod_spec(hook).is_some()
}

/// The hooks of a phase, such as `pre-upgrade`.
pub(super) struct Sequence {
    phase: &'static str,
    hooks: Vec<Value>,
    /// The number of hooks that have succeeded.
    done: usize,
}

impl Sequence {
    pub fn new(stage: &Stage, phase: &'static str) -> Self {
        Sequence { phase, hooks: select(&stage.upgrade, phase), done: 0 }
    }

    /// Runs the hooks until one fails. Another call continues with that one.
    pub async fn run(&mut self, stage: &Stage) -> Result<(), Violation> {
        while let Some(hook) = self.hooks.get(self.done) {
            run_with_retries(stage, hook).await.map_err(|why| violation(self.phase, hook, why))?;
            self.done += 1;
        }
        // A later hook can need an earlier one, such as its service account.
        for hook in self.hooks.iter().rev().filter(|it| has_policy(it, "hook-succeeded")) {
            delete(stage, hook).await.map_err(|why| violation(self.phase, hook, why))?;
        }
        Ok(())
    }
}

/// Waits for the install hooks of a phase. One that fails runs again, because it may have needed an earlier one.
pub(super) async fn await_installed(stage: &Stage, phase: &str) -> Result<(), Violation> {
    for hook in select(&stage.installed, phase) {
        let Err(first_error) = wait(stage, &hook).await else { continue };
        let failed = |why| violation(phase, &hook, why);
        delete(stage, &hook).await.map_err(failed)?;
        run_with_retries(stage, &hook).await.map_err(failed)?;
        stage.warn([format!(
            "the {phase} hook {} succeeds only after the objects that start with it: {first_error}",
            describe(&hook)
        )]);
    }
    Ok(())
}

fn violation(phase: &str, hook: &Value, why: String) -> Violation {
    let check = if phase.ends_with("-install") { INSTALL_HOOK } else { UPGRADE };
    Violation::new(check, format!("the {phase} hook {} failed", describe(hook)), vec![why])
}

/// A user repeats an upgrade that an outage has interrupted, so each injected fault allows one retry.
async fn run_with_retries(stage: &Stage, hook: &Value) -> Result<(), String> {
    // The test leaves the hooks that Helm would have deleted after their end.
    let has_failed = matches!(find_outcome(stage, hook), Some(Err(_)));
    if has_policy(hook, "before-hook-creation")
        || has_policy(hook, "hook-succeeded")
        || (has_failed && has_policy(hook, "hook-failed"))
    {
        delete(stage, hook).await?;
    }
    let mut retries = 0;
    loop {
        let result = execute(stage, hook).await;
        if result.is_ok() || retries >= stage.count_faults() {
            return result;
        }
        retries += 1;
        sleep(stage.injector.end().saturating_sub(stage.world.now())).await;
        delete(stage, hook).await?;
    }
}

/// Creates a hook, and waits for it if it is a Job or a Pod.
async fn execute(stage: &Stage, hook: &Value) -> Result<(), String> {
    let (api, no_restart) = stage.installer().await;
    let warnings =
        installer::install(&api, std::slice::from_ref(hook), stage.pods.is_some(), true).await?;
    drop(no_restart);
    stage.warn(warnings);
    let Some(pod) = workloads::pod_spec(hook).filter(|_| is_task(hook)) else { return Ok(()) };
    for image in items(&pod["containers"]).map(|it| text(it, "/image")) {
        if !stage.pods.iter().flat_map(|it| it.runtime.selectors()).any(|it| it.matches(image)) {
            let warning = format!(
                "the hook {} does nothing: its image `{image}` has no binary",
                describe(hook)
            );
            stage.warnings.lock().push(warning);
        }
    }
    // The mirror can still have an earlier hook of this name.
    if stage.case.nodes > 0 {
        sleep(TICK).await;
    }
    wait(stage, hook).await
}

/// Waits for a hook if it is a Job or a Pod.
async fn wait(stage: &Stage, hook: &Value) -> Result<(), String> {
    if stage.case.nodes == 0 || !is_task(hook) {
        return Ok(());
    }
    let end = stage.world.now() + ROLLOUT;
    while stage.world.now() < end {
        if let Some(result) = find_outcome(stage, hook) {
            return result;
        }
        sleep(TICK).await;
    }
    let unready = workloads::find_unready([hook], &stage.mirror.lock().objects);
    let why = unready.map_or_default(|it| format!("; {it}"));
    Err(format!("it did not finish within Helm's timeout of 5 min{why}"))
}

/// Reads the changes, because a Job with a TTL can be gone already.
fn find_outcome(stage: &Stage, hook: &Value) -> Option<Result<(), String>> {
    let kind = text(hook, "/kind").to_lowercase();
    let collection = format!("{kind}s/{}/", installer::namespace(hook));
    let mirror = stage.mirror.lock();
    let changes = mirror.changes.iter().filter(|change| change.key.starts_with(&collection));
    // The installer lets the apiserver generate a name.
    let names = ["/metadata/name", "/metadata/generateName"];
    let last = names.into_iter().find_map(|name| {
        let wanted = hook.pointer(name)?;
        changes.clone().rfind(|change| change.object().value().pointer(name) == Some(wanted))
    });
    outcome(last?.object().value())
}

/// Returns how a Job or a Pod has ended.
fn outcome(object: &Value) -> Option<Result<(), String>> {
    let mut conditions = items(&object["status"]["conditions"]).filter(|it| it["status"] == "True");
    match text(object, "/status/phase") {
        "Succeeded" => Some(Ok(())),
        "Failed" => Some(Err("its phase is Failed".to_owned())),
        _ => conditions.find_map(|it| match text(it, "/type") {
            "Complete" => Some(Ok(())),
            "Failed" => Some(Err(describe_condition(it))),
            _ => None,
        }),
    }
}

/// Deletes a hook, and waits until it is gone. Helm never deletes a CRD in this way.
async fn delete(stage: &Stage, hook: &Value) -> Result<(), String> {
    if hook["kind"] == DEFINITION {
        return Ok(());
    }
    let end = stage.world.now() + ROLLOUT;
    while stage.world.now() < end {
        let (api, no_restart) = stage.installer().await;
        installer::remove(&api, hook).await?;
        if installer::fetch(&api, hook).await?.is_none() {
            return Ok(());
        }
        drop(no_restart);
        sleep(TICK).await;
    }
    Err("its deletion did not finish within Helm's timeout of 5 min".to_owned())
}

/// Helm 4.2 created these hooks in this order.
#[test]
fn hooks_are_ordered_by_weight_name_and_kind() {
    let all = [
        ("ConfigMap", "b", "0"),
        ("ServiceAccount", "b", "0"),
        ("ConfigMap", "a", "0"),
        ("ConfigMap", "z", "-1"),
    ];
    let objects = all.map(|(kind, name, weight)| {
        let annotations = serde_json::json!({ "helm.sh/hook": "test, pre-upgrade", "helm.sh/hook-weight": weight });
        serde_json::json!({ "kind": kind, "metadata": { "name": name, "annotations": annotations } })
    });
    let names = Vec::from_iter(select(&objects, "pre-upgrade").iter().map(describe));
    assert_eq!(names, ["ConfigMap z", "ConfigMap a", "ServiceAccount b", "ConfigMap b"]);
    assert!(select(&objects, "post-upgrade").is_empty());
}
