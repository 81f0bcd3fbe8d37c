//! Patches and deletes objects, and installs the manifests of a scenario.

use std::sync::OnceLock;

use apimachinery::manifest;
use apimachinery::selector::Selector as Labels;
use futures_util::future::try_join_all;
use harness_scenario::manifests::{DeployTool, Manifests};
use harness_scenario::outcome::event_kind::DRAIN_BLOCKED;
use harness_scenario::{Action, ObjectAction, Selection};
use mini_apiserver::common::controller::pod_status;
use mini_apiserver::rest_client::Error;
use mini_apiserver::rest_client::accessors::{self, items};
use serde_json::{Value, json};

use super::ClusterStaff;
use crate::base::retry::{RETRY_LIMIT, retry};
use crate::base::wording::{info_with_detail, log_no_effect};
use crate::cluster::cloud::pods_on;

pub(super) const STRATEGIC: &str = "application/strategic-merge-patch+json";
pub(super) const MERGE: &str = "application/merge-patch+json";
/// The status codes with which the apiserver refuses the content of a write.
pub(super) const REFUSALS: [u16; 4] = [400, 413, 415, 422];

/// The result of a write: whether it changed its object, and the object afterwards.
pub(super) type Written = (bool, Value);

impl ClusterStaff {
    pub(super) fn manifests(&self) -> &Manifests {
        &self.context.scenario.manifests
    }

    pub(super) async fn change_objects(
        &self,
        action: &ObjectAction,
        because: &str,
    ) -> Result<(), String> {
        let keyword = Action::Object(action.clone()).keyword();
        let verb = match action {
            ObjectAction::Apply(_) => "applies",
            ObjectAction::Release(_) => "releases",
            ObjectAction::Patch(..) => "patches",
            ObjectAction::Delete(_) | ObjectAction::Withdraw(_) => "deletes",
        };
        let what = action.describe_effect();
        tracing::info!(kind = format!("step.{keyword}"), because, "{verb} {what}");
        let mut written = Vec::new();
        match action {
            ObjectAction::Apply(text) => {
                written =
                    self.apply_all(DeployTool::Kubectl, &self.manifests().objects_of(text)).await?
            }
            ObjectAction::Release(text) => return Box::pin(self.release(text)).await,
            ObjectAction::Patch(selection, patch) => {
                let documents = manifest::documents(patch).map_err(|wrong| wrong.message)?;
                let patch = documents
                    .into_iter()
                    .map(|it| it.1)
                    .find(|it| !it.is_null())
                    .unwrap_or_default();
                let (paths, is_custom) = self.select(selection).await?;
                let media_type = match patch {
                    Value::Array(_) => "application/json-patch+json",
                    _ if is_custom => MERGE,
                    _ => STRATEGIC,
                };
                for path in paths {
                    written.extend(self.patch(&path, media_type, &patch).await?);
                }
            }
            ObjectAction::Delete(selection) => {
                written = self.delete_all(self.select(selection).await?.0).await?
            }
            ObjectAction::Withdraw(text) => {
                let objects = self.manifests().objects_of(text);
                written = self
                    .delete_all(objects.iter().rev().map(|it| self.path_of(it)).collect())
                    .await?;
            }
        }
        self.conclude(keyword, written).await
    }

    /// Waits for the rollouts that writes have begun, or logs that they have changed nothing.
    pub(super) async fn conclude(
        &self,
        keyword: &str,
        mut written: Vec<Written>,
    ) -> Result<(), String> {
        let why = match written.is_empty() {
            true => "no such object exists",
            false => "its objects already have these values",
        };
        written.retain(|(has_changed, _)| *has_changed);
        if written.is_empty() {
            log_no_effect(keyword, why);
        }
        self.await_rollouts(written.iter().map(|(_, object)| object)).await
    }

    /// Returns the path of an object whose resource is known.
    pub(super) fn path_of(&self, object: &Value) -> String {
        let resource = self.manifests().resource_of(object).expect("the file was checked");
        format!("{}/{}", resource.path(accessors::namespace(object)), accessors::name(object))
    }

    /// Returns the paths of the selected objects, and whether they are custom resources.
    async fn select(&self, selection: &Selection) -> Result<(Vec<String>, bool), String> {
        let (manifests, (word, name)) = (self.manifests(), selection.parts());
        let resource =
            manifests.resource(word).ok_or_else(|| format!("the resource `{word}` is unknown"))?;
        let mut installed = manifests.objects.iter();
        let installed =
            installed.find(|it| it["kind"] == resource.kind && Some(accessors::name(it)) == name);
        let namespace = selection.namespace.as_deref().or(installed.map(accessors::namespace));
        let collection = resource.path(namespace.unwrap_or(&manifests.namespace));
        let names = match name {
            Some(name) => vec![name.to_owned()],
            None => {
                let labels = selection.selector.as_deref().unwrap_or_default();
                let labels: String = labels.bytes().map(|byte| format!("%{byte:02X}")).collect();
                let path = format!("{collection}?labelSelector={labels}");
                let list = retry(RETRY_LIMIT, || self.api.list(&path)).await?;
                items(&list, "/items").iter().map(|it| accessors::name(it).to_owned()).collect()
            }
        };
        match names.iter().find(|name| name.is_empty() || name.contains(['/', '?', ' ', '%', '#']))
        {
            Some(name) => Err(format!("`{name}` is not the name of an object")),
            None => Ok((
                names.iter().map(|name| format!("{collection}/{name}")).collect(),
                resource.is_custom,
            )),
        }
    }

    pub(super) async fn delete_all(&self, paths: Vec<String>) -> Result<Vec<Written>, String> {
        let mut written = Vec::new();
        for path in paths {
            written.extend(self.delete(&path).await?.then_some((true, Value::Null)));
        }
        Ok(written)
    }

    /// Reads an object, if it exists.
    pub(super) async fn find(&self, path: &str) -> Result<Option<Value>, Error> {
        match self.api.get(path).await {
            Err(error) if error.is_not_found() => Ok(None),
            other => other.map(Some),
        }
    }

    /// Patches an object, if it exists. A refusal of the content is not repeated.
    pub(super) async fn patch(
        &self,
        path: &str,
        media_type: &'static str,
        patch: &Value,
    ) -> Result<Option<Written>, String> {
        let url = &format!("{path}?fieldManager=kubectl");
        let send = |found: Option<Value>| async move {
            match found {
                Some(_) => self.api.patch(url, media_type, patch).await.map(Some),
                None => Ok(None),
            }
        };
        self.write(path, |error| error.code().is_some_and(|code| REFUSALS.contains(&code)), send)
            .await
    }

    /// Reads an object and passes it to `send`, until that succeeds or is refused. `send` returns the new object.
    pub(super) async fn write<F: Future<Output = Result<Option<Value>, Error>>>(
        &self,
        path: &str,
        is_refusal: impl Fn(&Error) -> bool,
        send: impl Fn(Option<Value>) -> F,
    ) -> Result<Option<Written>, String> {
        // Only the first answer decides: a later one may show this step's own change.
        let before = OnceLock::new();
        let content = |object: &Value| {
            let mut object = object.clone();
            object["status"].take();
            object["metadata"]["resourceVersion"].take();
            object["metadata"]["managedFields"].take();
            object
        };
        retry(RETRY_LIMIT, || async {
            let found = self.find(path).await?;
            let before = before.get_or_init(|| found.as_ref().map(content));
            self.note_write(path, false);
            let response = send(found).await;
            if let (Ok(Some(object)), Some(directory)) = (&response, &self.context.images.directory)
            {
                directory.called_ports.note(object);
            }
            match response {
                Err(error) if is_refusal(&error) => Ok(Err(error.message())),
                other => other.map(|after| Ok(after.map(|it| (*before != Some(content(&it)), it)))),
            }
        })
        .await?
    }

    /// Quotes the latest probe failure of a pod that is not ready. Only its Events have the error.
    async fn failing_probe(&self) -> Option<String> {
        let pods = self.api.list("/api/v1/pods").await.ok()?;
        let events = self.api.list("/api/v1/events").await.ok()?;
        let mut unready = items(&pods, "/items").iter().filter(|it| !accessors::is_ready(it));
        unready.find_map(|pod| {
            let event = items(&events, "/items").iter().rfind(|it| {
                it["reason"] == "Unhealthy" && it["involvedObject"]["uid"] == pod["metadata"]["uid"]
            })?;
            Some(format!("; pod {}: {}", accessors::name(pod), accessors::text(event, "/message")))
        })
    }

    /// Installs the manifests of the scenario, and waits until their pods are ready.
    pub(super) async fn install_manifests(&self) -> Result<(), String> {
        // A webhook that is registered before it serves would reject the first pods, including its own.
        let (webhooks, others): (Vec<_>, Vec<_>) = self
            .manifests()
            .objects
            .iter()
            .cloned()
            .partition(|it| self.manifests().has_simulated_webhooks(it));
        let failed = |why: String| format!("the cluster does not start: {why}");
        let installed = async {
            let written = self.apply_all(self.manifests().tool, &others).await?;
            self.await_rollouts(written.iter().map(|(_, object)| object)).await
        };
        if let Err(why) = installed.await {
            let probe = self.failing_probe().await.unwrap_or_default();
            return Err(failed(why + &probe));
        }
        // A pod without a readiness probe is ready before it serves.
        let (workloads, platform) =
            (self.manifests().workloads.iter(), &self.context.scenario.platform);
        let start_times = workloads.map(|workload| platform.profile(&workload.service).start_time);
        crate::base::retry::wait(start_times.max().unwrap_or_default()).await;
        self.apply_all(self.manifests().tool, &webhooks).await.map(drop).map_err(failed)
    }

    /// Returns the name of the disruption budget that covers a pod.
    async fn budget_of(&self, pod: &Value) -> Option<String> {
        let path = format!(
            "/apis/policy/v1/namespaces/{}/poddisruptionbudgets",
            accessors::namespace(pod)
        );
        let list = self.api.list(&path).await.ok()?;
        let covers = |it: &&Value| {
            Labels::of_labels(&it["spec"]["selector"]).matches_labels(&pod["metadata"]["labels"])
        };
        items(&list, "/items").iter().find(covers).map(|it| accessors::name(it).to_owned())
    }

    /// Evicts the pods of a node as `kubectl drain` does, within their disruption budgets. Returns whether there were any.
    pub(super) async fn evict_within_budgets(&self, node: &str) -> Result<bool, String> {
        let path = pods_on(node);
        let list = retry(RETRY_LIMIT, || self.api.list(&path)).await?;
        let can_move =
            |pod: &&Value| accessors::controller(pod).is_none_or(|it| it["kind"] != "DaemonSet");
        let evict = |pod: &Value| {
            let (path, uid) = (pod_status::path(pod), accessors::uid(pod).to_owned());
            let metadata =
                json!({ "name": accessors::name(pod), "namespace": accessors::namespace(pod) });
            let eviction =
                json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata });
            let name = accessors::key(pod);
            async move {
                let is_logged = OnceLock::new();
                retry(RETRY_LIMIT, || async {
                    let found = self.find(&path).await.map_err(|error| error.to_string())?;
                    let Some(pod) = found.filter(|pod| accessors::uid(pod) == uid) else {
                        return Ok(());
                    };
                    if !accessors::is_terminating(&pod) {
                        self.note_write(&path, true);
                        let evicted = self.api.create(&format!("{path}/eviction"), &eviction).await;
                        let is_blocked = evicted.as_ref().is_err_and(|it| it.code() == Some(429));
                        if is_blocked
                            && is_logged.get().is_none()
                            && let Some(budget) = self.budget_of(&pod).await
                        {
                            is_logged.get_or_init(|| ());
                            let summary = format!("waits to evict {name}");
                            let why = format!("the disruption budget {budget} does not allow it");
                            info_with_detail!(summary, why, kind = DRAIN_BLOCKED, budget);
                        }
                        evicted
                            .map_err(|error| format!("cannot evict {name}: {}", error.message()))?;
                    }
                    Err(format!("{name} does not end"))
                })
                .await
            }
        };
        let evicted =
            try_join_all(items(&list, "/items").iter().filter(can_move).map(evict)).await?;
        Ok(!evicted.is_empty())
    }
}
