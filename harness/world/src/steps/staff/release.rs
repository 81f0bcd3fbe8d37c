//! Replaces the installed manifests with others.
//!
//! Objects are written by the scenario's tool, which reports each rejection and continues. Hooks and the deletion of
//! old objects follow `helm upgrade --wait`, which deletes them before the new pods are ready.

use std::time::Duration;

use harness_scenario::manifests::release::{is_deleted_at, is_same_object, outlives_release};
use harness_scenario::outcome::event_kind::OBJECT_REJECTED;
use harness_scenario::{Action, ObjectAction, describe_object};
use mini_apiserver::rest_client::accessors::{items, text};
use serde_json::Value;
#[cfg(test)]
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::ClusterStaff;
use super::objects::Written;
use crate::base::retry::{RETRY_LIMIT, given_up, retry};
use crate::base::wording::info_with_detail;

/// Helm's default `--timeout`.
const HOOK_TIMEOUT: Duration = Duration::from_mins(5);
const HOOK_POLL: Duration = Duration::from_secs(1);
/// Unlike an engineer, a pipeline does not wait until a quota or a policy allows an object.
const REJECTIONS: [u16; 5] = [400, 403, 413, 415, 422];

impl ClusterStaff {
    pub(super) async fn release(&self, manifest: &str) -> Result<(), String> {
        let release = self.manifests().release_of(manifest);
        let mut written = self.run_hooks(&release.before).await?;
        let mut first_rejection = None;
        for object in &release.objects {
            match self.update(object).await {
                Ok(changes) => written.extend(changes),
                Err(why) => first_rejection = first_rejection.or(Some(why)),
            }
        }
        if let Some(why) = first_rejection {
            return Err(why);
        }
        let kept = [&release.before[..], &release.objects, &release.after].concat();
        let mut old = self.released_objects();
        old.retain(|object| {
            !outlives_release(object) && !kept.iter().any(|new| is_same_object(object, new))
        });
        written.extend(
            self.delete_all(old.iter().rev().map(|object| self.path_of(object)).collect()).await?,
        );
        if release.after.is_empty() {
            return self.conclude("release", written).await;
        }
        self.await_rollouts(written.iter().map(|(_, object)| object)).await?;
        self.run_hooks(&release.after).await.map(drop)
    }

    /// Returns the objects that the installation or any release can have created.
    fn released_objects(&self) -> Vec<Value> {
        let mut objects = self.manifests().objects.clone();
        for step in self.context.scenario.steps() {
            if let Action::Object(ObjectAction::Release(manifest)) = &step.action {
                let mut new = self.manifests().objects_of(manifest);
                new.retain(|object| !objects.iter().any(|known| is_same_object(known, object)));
                objects.extend(new);
            }
        }
        objects
    }

    async fn update(&self, object: &Value) -> Result<Vec<Written>, String> {
        // A real cluster has long deleted a finished Job with a TTL, and Argo CD recreates its hooks.
        let is_transient = object["spec"]["ttlSecondsAfterFinished"].is_number()
            || object["metadata"]["annotations"]["argocd.argoproj.io/hook"].is_string();
        if object["kind"] == "Job" && is_transient {
            self.delete_and_wait(object).await?;
        }
        let applied = self
            .apply_unless(self.manifests().tool, std::slice::from_ref(object), &REJECTIONS)
            .await;
        applied.map_err(|why| reject(object, &why))
    }

    /// Creates the hooks of a phase one at a time.
    async fn run_hooks(&self, hooks: &[Value]) -> Result<Vec<Written>, String> {
        for hook in hooks {
            // The installation leaves the hooks that Helm would have deleted after their success.
            let mut installed =
                self.manifests().objects.iter().filter(|old| is_same_object(old, hook));
            if is_deleted_at(hook, "before-hook-creation")
                || installed.any(|old| is_deleted_at(old, "hook-succeeded"))
            {
                self.delete_and_wait(hook).await?;
            }
            let path = self.path_of(hook);
            let exists = retry(RETRY_LIMIT, || self.find(&path)).await?.is_some();
            if exists && hook["kind"] != "CustomResourceDefinition" {
                let why = "already exists, and its delete policy lacks before-hook-creation";
                return Err(reject(hook, &format!("{}: {why}", describe_object(hook))));
            }
            self.update(hook).await?;
            let ended =
                self.await_object(hook, "finish", |found| found.is_none_or(has_ended)).await?;
            if ended.is_some_and(|object| has_failed(&object)) {
                return Err(format!("the hook {} failed", describe_object(hook)));
            }
        }
        // A later hook can need an earlier one, such as its service account.
        for hook in hooks.iter().rev().filter(|hook| is_deleted_at(hook, "hook-succeeded")) {
            self.delete_and_wait(hook).await?;
        }
        Ok(vec![(true, Value::Null); hooks.len()])
    }

    async fn delete_and_wait(&self, object: &Value) -> Result<(), String> {
        self.delete(&self.path_of(object)).await?;
        self.await_object(object, "disappear", |found| found.is_none()).await.map(drop)
    }

    /// Returns the stored object, if there is one, once it meets a condition.
    async fn await_object(
        &self,
        object: &Value,
        goal: &str,
        condition: fn(Option<&Value>) -> bool,
    ) -> Result<Option<Value>, String> {
        let path = self.path_of(object);
        let began = Instant::now();
        loop {
            let found = retry(RETRY_LIMIT, || self.find(&path)).await?;
            if condition(found.as_ref()) {
                return Ok(found);
            }
            if began.elapsed() > HOOK_TIMEOUT {
                return Err(given_up(
                    HOOK_TIMEOUT,
                    format!("{} does not {goal}", describe_object(object)),
                ));
            }
            sleep(HOOK_POLL).await;
        }
    }
}

/// Puts a rejection on the timeline, and returns the step's error. `why` starts with the object.
fn reject(object: &Value, why: &str) -> String {
    let why = without_values(why);
    let summary = "the apiserver rejects an object";
    info_with_detail!(summary, why, kind = OBJECT_REJECTED, object = describe_object(object));
    format!("the apiserver rejects {why}")
}

/// Removes the values that the apiserver quotes. One can be a whole pod template with its passwords, and the message
/// ends up in a pull request.
fn without_values(message: &str) -> String {
    let mut kept = String::new();
    let mut rest = message;
    while let Some((before, value)) = rest.split_once("Invalid value: ") {
        kept += before;
        let mut values = serde_json::Deserializer::from_str(value).into_iter::<Value>();
        let length = if matches!(values.next(), Some(Ok(_))) { values.byte_offset() } else { 0 };
        rest = value[length..].trim_start_matches(": ");
    }
    kept + rest
}

/// Helm waits only for Jobs and Pods. A simulated Pod never exits, so its start counts.
fn has_ended(hook: &Value) -> bool {
    match text(hook, "/kind") {
        "Job" => has_condition(hook, "Complete") || has_failed(hook),
        "Pod" => !["", "Pending"].contains(&text(hook, "/status/phase")),
        _ => true,
    }
}

fn has_failed(hook: &Value) -> bool {
    has_condition(hook, "Failed") || text(hook, "/status/phase") == "Failed"
}

fn has_condition(object: &Value, kind: &str) -> bool {
    let mut conditions = items(object, "/status/conditions").iter();
    conditions.any(|condition| condition["type"] == kind && condition["status"] == "True")
}

#[test]
fn rejection_quotes_no_value() {
    for value in [
        json!({ "env": [{ "name": "KEY", "value": "hush" }] }),
        json!(["--key", "Invalid value: hush"]),
        json!("hush: \"é\""),
        json!(7),
    ] {
        let message = format!(
            "[a: Invalid value: {value}: is immutable, b: Invalid value: {value}: is wrong]"
        );
        assert_eq!(without_values(&message), "[a: is immutable, b: is wrong]");
    }
}
