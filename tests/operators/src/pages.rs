//! An operator with a custom resource: it publishes the title of each page in another namespace.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::finalizer::{Error, Event, finalizer};
use kube::runtime::watcher::Config;
use kube::{Api, Client, CustomResource, KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{apply, orphans};

/// What a user wants to publish.
#[derive(Clone, CustomResource, Debug, Deserialize, KubeSchema, Serialize)]
#[kube(group = "example.com", version = "v1", kind = "Page", namespaced, status = "PageStatus")]
pub struct PageSpec {
    /// The title.
    pub title: String,
    /// The language, which the apiserver sets if it is missing.
    #[schemars(default = "english")]
    #[x_kube(validation = Rule::new("self == oldSelf").message("the language cannot change"))]
    pub language: String,
}

/// What the operator has done.
#[derive(Clone, Debug, Deserialize, JsonSchema, Serialize)]
pub struct PageStatus {
    /// The title that is published.
    pub title: String,
}

fn english() -> String {
    "en".to_owned()
}

/// Runs the operator.
pub async fn run(client: Client) {
    let pages = Api::<Page>::default_namespaced(client.clone());
    let orphans = orphans::delete_late_children(pages.clone(), client.clone());
    let controller = Controller::new(pages, Config::default())
        .run(reconcile, |_, _, _| Action::requeue(Duration::from_secs(5)), Arc::new(client))
        .for_each(async |_| {});
    tokio::join!(controller, orphans);
}

async fn reconcile(page: Arc<Page>, client: Arc<Client>) -> Result<Action, Error<kube::Error>> {
    let pages = Api::<Page>::default_namespaced((*client).clone());
    let published = Api::<ConfigMap>::namespaced((*client).clone(), "kube-public");
    finalizer(&pages, "example.com/published", page, |event| async {
        match event {
            Event::Apply(page) => {
                let name = page.name_any();
                let PageSpec { title, language } = &page.spec;
                let data = json!({ "title": title, "language": language });
                let map = json!({ "metadata": orphans::metadata(&*page), "data": data });
                apply(&published, &name, map).await?;
                let status = Patch::Merge(json!({ "status": { "title": title } }));
                pages.patch_status(&name, &PatchParams::default(), &status).await?;
            }
            Event::Cleanup(page) => {
                match published.delete(&page.name_any(), &Default::default()).await {
                    Err(kube::Error::Api(status)) if status.is_not_found() => {}
                    result => drop(result?),
                }
            }
        }
        Ok::<_, kube::Error>(Action::await_change())
    })
    .await
}
