//! The actions on services whose workloads come from manifests, and the wait for a rollout.

use apimachinery::selector::Selector;
use harness_scenario::manifests::{InstalledWorkload, main_container, settings_annotation};
use harness_scenario::platform::Keys;
use harness_scenario::{Action, ChangeAction};
use mini_apiserver::common::controller::claims;
use mini_apiserver::kubelet::repository;
use mini_apiserver::rest_client::accessors::{self, items, number, text};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::ClusterStaff;
use super::execute::{DEPLOY_MAX, POLL};
use super::objects::{STRATEGIC, Written};
use crate::base::retry::{RETRY_LIMIT, given_up, retry};
use crate::services::pods::attachments::FAILED_ATTACH;

impl ClusterStaff {
    /// Executes an action on a service of the manifests, and waits for its rollout.
    pub(super) async fn change_workloads(
        &self,
        service: &str,
        action: &Action,
    ) -> Result<(), String> {
        let mut written = Vec::new();
        for workload in self.manifests().hosts(service) {
            written.extend(self.change_workload(workload, service, action).await?);
        }
        self.conclude(action.keyword(), written).await
    }

    async fn change_workload(
        &self,
        workload: &InstalledWorkload,
        service: &str,
        action: &Action,
    ) -> Result<Option<Written>, String> {
        let path = workload.path();
        let mut found = retry(RETRY_LIMIT, || self.find(&path)).await?;
        let is_created = found.is_none() && matches!(action, Action::Deploy { .. });
        if is_created {
            let own = self.manifests().objects.iter().filter(|it| self.path_of(it) == path);
            found = self
                .apply_all(self.manifests().tool, &Vec::from_iter(own.cloned()))
                .await?
                .pop()
                .map(|(_, object)| object);
        }
        let Some(object) = found else { return Ok(None) };
        let template = &object["spec"]["template"];
        let patch = match action {
            Action::Scale { replicas, .. } => json!({ "spec": { "replicas": replicas } }),
            Action::Deploy { version, .. } => {
                let main = text(main_container(template, &workload.name), "/name");
                let name = if workload.service == service { main } else { service };
                let with_version = |list: &str| {
                    let old =
                        template["spec"][list].as_array()?.iter().find(|it| it["name"] == name)?;
                    let image = format!("{}:{version}", repository(text(old, "/image")));
                    Some(json!({ list: [{ "name": name, "image": image }] }))
                };
                let spec = with_version("containers").or_else(|| with_version("initContainers"));
                json!({ "spec": { "template": { "spec": spec.unwrap_or(json!({})) } } })
            }
            Action::Change(ChangeAction::Configure(_, keys)) => {
                let annotation = settings_annotation(service);
                let old =
                    template["metadata"]["annotations"][&annotation].as_str().unwrap_or_default();
                let mut all: Keys = serde_json::from_str(old).unwrap_or_default();
                all.extend(keys.clone());
                let annotations = json!({ annotation: json!(all).to_string() });
                json!({ "spec": { "template": { "metadata": { "annotations": annotations } } } })
            }
            Action::Rollback { .. } => match self.earlier_template(&object).await? {
                Some(template) => json!({ "spec": { "template": template } }),
                None => json!({}),
            },
            _ => return Ok(self.delete(&path).await?.then_some((true, Value::Null))),
        };
        let written = self.patch(&path, STRATEGIC, &patch).await?;
        Ok(written.map(|(has_changed, object)| (has_changed || is_created, object)))
    }

    /// Returns the patch of a template that `kubectl rollout undo` would send.
    async fn earlier_template(&self, workload: &Value) -> Result<Option<Value>, String> {
        let resource =
            if workload["kind"] == "Deployment" { "replicasets" } else { "controllerrevisions" };
        let path =
            format!("/apis/apps/v1/namespaces/{}/{resource}", accessors::namespace(workload));
        let list = retry(RETRY_LIMIT, || self.api.list(&path)).await?;
        let own = items(&list, "/items").iter();
        let mut own: Vec<_> =
            own.filter(|it| accessors::controller_uid(it) == accessors::uid(workload)).collect();
        own.sort_by_key(|it| {
            let annotation =
                it["metadata"]["annotations"]["deployment.kubernetes.io/revision"].as_str();
            annotation.and_then(|revision| revision.parse().ok()).or(it["revision"].as_i64())
        });
        Ok(own.into_iter().rev().nth(1).map(|earlier| {
            let mut template = earlier.get("data").unwrap_or(earlier)["spec"]["template"].clone();
            if let Some(labels) = template["metadata"]["labels"].as_object_mut() {
                labels.remove("pod-template-hash");
            }
            template["$patch"] = "replace".into();
            template
        }))
    }

    /// Waits until those of the objects that are workloads have only ready pods of their latest template.
    ///
    /// # Errors
    /// The reason why one has not, after [`DEPLOY_MAX`].
    pub(super) async fn await_rollouts<'o>(
        &self,
        objects: impl Iterator<Item = &'o Value> + Send,
    ) -> Result<(), String> {
        let is_workload =
            |it: &&Value| ["Deployment", "StatefulSet", "DaemonSet"].contains(&text(it, "/kind"));
        let workloads = objects.filter(|it| it["apiVersion"] == "apps/v1").filter(is_workload);
        let (paths, began) = (Vec::from_iter(workloads.map(|it| self.path_of(it))), Instant::now());
        for path in paths {
            loop {
                let why = match self.find(&path).await {
                    Ok(found) if found.as_ref().is_none_or(is_rolled_out) => break,
                    _ if began.elapsed() < DEPLOY_MAX => {
                        sleep(POLL).await;
                        continue;
                    }
                    Ok(found) => self.explain_rollout(&found.unwrap_or_default()).await,
                    Err(error) => error.to_string(),
                };
                return Err(given_up(DEPLOY_MAX, why));
            }
        }
        Ok(())
    }

    /// Says what the first pod of a workload that is not ready waits for.
    async fn explain_rollout(&self, workload: &Value) -> String {
        let path = format!("/api/v1/namespaces/{}/pods", accessors::namespace(workload));
        let (list, selector) = (
            self.api.list(&path).await.unwrap_or_default(),
            Selector::of_labels(&workload["spec"]["selector"]),
        );
        let mut pods = items(&list, "/items").iter();
        let pod = pods.find(|it| {
            selector.matches_labels(&it["metadata"]["labels"]) && !accessors::is_ready(it)
        });
        let waiting = |status: &Value| {
            let state =
                status["state"].get("waiting").filter(|it| it["reason"] != "PodInitializing")?;
            let (name, reason) = (text(status, "/name"), text(state, "/reason"));
            Some(
                format!("its container {name} is in {reason} {}", text(state, "/message"))
                    .trim_end()
                    .to_owned(),
            )
        };
        let object = pod.unwrap_or(workload);
        let statuses = ["/status/initContainerStatuses", "/status/containerStatuses"]
            .map(|it| items(object, it));
        let condition = |kind: &str| {
            let mut all = items(object, "/status/conditions").iter();
            all.find(|it| it["type"] == kind)?["message"].as_str().map(str::to_owned)
        };
        let why = self.failed_attachment(object).await;
        let why = why.or_else(|| statuses.into_iter().flatten().find_map(waiting));
        let why = why.or_else(|| {
            ["PodScheduled", "Ready", "ReplicaFailure"].into_iter().find_map(condition)
        });
        let name = harness_scenario::describe_object(workload);
        format!("{name} does not become ready: {}", why.unwrap_or("it lacks pods".to_owned()))
    }

    /// Says which volume keeps a pod from getting its sandbox. Only its Events have the error.
    async fn failed_attachment(&self, pod: &Value) -> Option<String> {
        let has_sandbox = pod["status"]["podIP"].is_string();
        if has_sandbox || claims::of(pod).next().is_none() {
            return None;
        }
        let path = format!("/api/v1/namespaces/{}/events", accessors::namespace(pod));
        let events = self.api.list(&path).await.ok()?;
        let event = items(&events, "/items").iter().rfind(|event| {
            event["reason"] == FAILED_ATTACH
                && event["involvedObject"]["uid"] == accessors::uid(pod)
        })?;
        let name = accessors::name(pod);
        Some(format!("pod {name} waits for a ReadWriteOnce volume: {}", text(event, "/message")))
    }
}

fn is_rolled_out(workload: &Value) -> bool {
    let count = |field: &str| number(workload, field).unwrap_or(0);
    let [wanted, present, ready, updated] = match workload["kind"] == "DaemonSet" {
        true => [
            "desiredNumberScheduled",
            "currentNumberScheduled",
            "numberReady",
            "updatedNumberScheduled",
        ]
        .map(|field| count(&format!("/status/{field}"))),
        false => [
            "/spec/replicas",
            "/status/replicas",
            "/status/readyReplicas",
            "/status/updatedReplicas",
        ]
        .map(count),
    };
    let keeps_old_pods = workload["spec"]["updateStrategy"]["type"] == "OnDelete"
        || workload["spec"]["paused"] == true
        || count("/spec/updateStrategy/rollingUpdate/partition") > 0;
    count("/status/observedGeneration") >= count("/metadata/generation")
        && (present, ready) == (wanted, wanted)
        && (updated == wanted || keeps_old_pods)
}
