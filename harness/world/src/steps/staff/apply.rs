//! Writes an object of a manifest as `kubectl apply` does on the client, or as Helm 4 does on the server.

use std::collections::BTreeSet;

use apimachinery::Resource;
use apimachinery::schema::{Schema, Type};
use apimachinery::strategic::{Versions, three_way};
use harness_scenario::describe_object;
use harness_scenario::manifests::DeployTool;
use mini_apiserver::rest_client::Error;
use mini_apiserver::rest_client::accessors;
use serde_json::{Value, json};

use super::ClusterStaff;
use super::objects::{MERGE, REFUSALS, STRATEGIC, Written};
use crate::programs::idle_parts::has_server;

const SERVER_SIDE: &str = "application/apply-patch+yaml";

impl ClusterStaff {
    /// Applies objects, and creates the namespaces that they need. A refusal of the content is not repeated.
    pub(super) async fn apply_all(
        &self,
        tool: DeployTool,
        objects: &[Value],
    ) -> Result<Vec<Written>, String> {
        self.apply_unless(tool, objects, &REFUSALS).await
    }

    /// As [`ClusterStaff::apply_all`], with the status codes that are not repeated.
    pub(super) async fn apply_unless(
        &self,
        tool: DeployTool,
        objects: &[Value],
        refusals: &[u16],
    ) -> Result<Vec<Written>, String> {
        let is_refusal = |error: &Error| {
            // A server-side apply gets a conflict from another manager, and status 500 for a repeated key.
            let is_unmergeable = ["Apply failed with", "failed to create typed"]
                .iter()
                .any(|it| error.message().contains(it));
            is_unmergeable || error.code().is_some_and(|code| refusals.contains(&code))
        };
        let (mut namespaces, mut written) = (BTreeSet::from([""]), Vec::new());
        for object in objects.iter().filter(|object| has_server(self.manifests(), object)) {
            let name = accessors::namespace(object);
            if namespaces.insert(name) {
                let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
                self.create("/api/v1/namespaces", &namespace).await?;
            }
            let (path, mut applied) = (self.path_of(object), object.clone());
            if let Some(webhooks) = &self.context.images.webhooks
                && self.manifests().has_simulated_webhooks(object)
            {
                webhooks.inject_ca(&mut applied);
            }
            let send = |found| self.send_apply(tool, &path, &applied, found);
            let result = self.write(&path, is_refusal, send).await;
            written.extend(result.map_err(|why| format!("{}: {why}", describe_object(object)))?);
            self.context.last_applied.lock().insert(path, applied);
        }
        Ok(written)
    }

    async fn send_apply(
        &self,
        tool: DeployTool,
        path: &str,
        modified: &Value,
        current: Option<Value>,
    ) -> Result<Option<Value>, Error> {
        let response = match (tool, current) {
            (DeployTool::Helm, _) => {
                self.api.patch(&format!("{path}?fieldManager=helm"), SERVER_SIDE, modified).await
            }
            (DeployTool::Kubectl, None) => {
                let (collection, _) = path.rsplit_once('/').expect("it ends with a name");
                self.api.create(&format!("{collection}?fieldManager=kubectl"), modified).await
            }
            (DeployTool::Kubectl, Some(current)) => {
                let original =
                    &self.context.last_applied.lock().get(path).cloned().unwrap_or_default();
                let versions = Versions { original, modified, current: &current };
                let (media_type, patch) = match Resource::builtin_of(modified) {
                    Some(resource) => {
                        (STRATEGIC, three_way(&resource.schema, &resource.ty, versions))
                    }
                    None => (MERGE, three_way(&Schema::builtin(), &Type::Any, versions)),
                };
                self.api.patch(&format!("{path}?fieldManager=kubectl"), media_type, &patch).await
            }
        };
        response.map(Some)
    }
}
