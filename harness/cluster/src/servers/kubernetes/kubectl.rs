//! The test's own Kubernetes client.

use std::fmt;
use std::time::Duration;

use apimachinery::manifest;
use mini_apiserver::rest_client::{self, Client, Identity, accessors};
use serde_json::Value;
use tokio::time::sleep;

use super::cluster::kubernetes;
use super::dns;
use super::layout::{POLL_INTERVAL, apiserver};
use super::policies;
use crate::hosts::names::names;
use crate::hosts::user_code::user_code;
use crate::model::error::{Error, Result};
use crate::state::report::report;
use crate::state::world;

/// Longer than the apiserver's own timeout of one minute.
const TIMEOUT: Duration = Duration::from_secs(70);
/// The kind of a new CustomResourceDefinition takes a moment to appear in discovery.
const DISCOVERY_ATTEMPTS: u32 = 20;
/// The kinds whose names select pods in a fault.
const TARGET_KINDS: [&str; 7] =
    ["DaemonSet", "Deployment", "Job", "Pod", "ReplicaSet", "Service", "StatefulSet"];

/// A simple Kubernetes client that works with every modelled release. See [`Sim::kubectl`](crate::Sim::kubectl).
pub struct Kubectl {
    client: Client,
}

impl fmt::Debug for Kubectl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Kubectl").finish_non_exhaustive()
    }
}

impl Kubectl {
    #[track_caller]
    pub(crate) fn new() -> Self {
        kubernetes();
        let user = Identity::User("admin".to_owned());
        let client = Client::new(&user_code().env(), "kubectl", apiserver(world()), user);
        Kubectl { client: client.with_timeout(TIMEOUT) }
    }

    /// Creates the objects of a YAML or JSON manifest, in order. An existing object gets a JSON
    /// merge patch.
    ///
    /// # Errors
    /// The manifest is invalid or empty, or a request fails.
    pub async fn apply(&self, manifest: &str) -> Result {
        let objects = manifest::objects(&manifest::normalize(manifest))
            .map_err(|it| format!("manifest line {}: {}", it.line, it.message))?;
        if objects.is_empty() {
            return Err("the manifest has no objects".into());
        }
        for (line, object) in objects {
            let label =
                format!("{} {}", accessors::text(&object, "/kind"), accessors::name(&object));
            let applied = self.apply_object(&object).await;
            applied.map_err(|error| error.context(format!("manifest line {line}: {label}")))?;
            report().note(format!("apply {label}"));
        }
        Ok(())
    }

    /// Reads an object or a list. A relative path, such as `"pods"` or `"services/shop"`, starts
    /// at `/api/v1/namespaces/default/`.
    ///
    /// # Errors
    /// The request fails.
    pub async fn get(&self, path: &str) -> Result<Value> {
        let path = absolute(path);
        self.client.get(&path).await.map_err(|error| failed(error, &format!(" (GET {path})")))
    }

    /// Deletes an object. The path works as in [`get`](Self::get).
    ///
    /// # Errors
    /// The request fails.
    pub async fn delete(&self, path: &str) -> Result {
        let full = absolute(path);
        self.client
            .delete(&full)
            .await
            .map_err(|error| failed(error, &format!(" (DELETE {full})")))?;
        report().note(format!("delete {path}"));
        Ok(())
    }

    pub(super) async fn apply_object(&self, object: &Value) -> Result {
        let collection = self.collection(object).await?;
        // Like kubectl, it rejects unknown fields.
        let strict = format!("{collection}?fieldValidation=Strict");
        let written = match self.client.create(&strict, object).await {
            Err(error) if error.is_already_exists() => {
                self.client
                    .patch_merge(&format!("{collection}/{}", accessors::name(object)), object)
                    .await
            }
            created => created,
        };
        written.map_err(|error| failed(error, ""))?;
        let kind = accessors::text(object, "/kind");
        if TARGET_KINDS.contains(&kind) {
            kubernetes().applied.borrow_mut().insert(accessors::name(object).to_owned());
        } else if kind == "NetworkPolicy" {
            policies::add(object);
        }
        if kind == "Service" && !names().is_published(&dns::name(object)) {
            // The name is valid even before the Service has Endpoints.
            names().publish(dns::name(object), Vec::new());
        }
        Ok(())
    }

    /// Finds the path of an object's collection through discovery.
    async fn collection(&self, object: &Value) -> Result<String> {
        let version = accessors::text(object, "/apiVersion");
        let group = format!("/{}/{version}", if version.contains('/') { "apis" } else { "api" });
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or("default");
        for _ in 0..DISCOVERY_ATTEMPTS {
            let list = match self.client.get(&group).await {
                Err(error) if error.is_not_found() => Value::Null,
                list => list.map_err(|error| failed(error, ""))?,
            };
            for resource in accessors::items(&list, "/resources") {
                let plural = accessors::text(resource, "/name");
                if resource["kind"] == object["kind"] && !plural.contains('/') {
                    return Ok(match resource["namespaced"].as_bool() {
                        Some(true) => format!("{group}/namespaces/{namespace}/{plural}"),
                        _ => format!("{group}/{plural}"),
                    });
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(format!("the apiserver has no kind {} in {version}", object["kind"]).into())
    }
}

fn failed(error: rest_client::Error, suffix: &str) -> Error {
    Error::from(format!("{error}{suffix}")).with_http_status(error.code())
}

fn absolute(path: &str) -> String {
    if path.starts_with('/') {
        path.to_owned()
    } else {
        format!("/api/v1/namespaces/default/{path}")
    }
}
