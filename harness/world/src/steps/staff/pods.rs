//! Lists pods, with the fields that an engineer reads.
//!
//! The `Pod` of the apiserver is read from a whole `serde_json::Value`, which is slow for a list that is polled.

use std::collections::BTreeMap;

use mini_apiserver::rest_client::Error;
use serde::Deserialize;

use super::ClusterStaff;

/// A pod. A missing field is empty.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Pod {
    pub metadata: Metadata,
    pub spec: Spec,
    pub status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub name: String,
    pub creation_timestamp: Option<String>,
    pub labels: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Spec {
    pub node_name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub phase: String,
    #[serde(rename = "podIP")]
    pub pod_ip: Option<String>,
}

impl Pod {
    pub fn is_running(&self) -> bool {
        self.status.phase == "Running"
    }

    pub fn node(&self) -> &str {
        self.spec.node_name.as_deref().unwrap_or_default()
    }
}

impl ClusterStaff {
    /// Returns all pods, from the cache of the apiserver.
    ///
    /// # Errors
    /// No apiserver answers.
    pub(super) async fn list_pods(&self) -> Result<Vec<Pod>, Error> {
        #[derive(Deserialize)]
        struct List {
            /// Kubernetes 1.7 writes an empty list as `null`.
            items: Option<Vec<Pod>>,
        }
        let list: List = self.api.get_as("/api/v1/pods?resourceVersion=0").await?;
        Ok(list.items.unwrap_or_default())
    }
}
