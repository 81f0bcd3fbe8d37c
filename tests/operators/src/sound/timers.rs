//! Operators that act without an event.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher::Config;
use serde_json::json;

use crate::databases::api;
use crate::{apply, child_name, control};

const QUARTER_HOUR: Duration = Duration::from_mins(15);

/// Writes the time and the number of its beats every 22 s.
pub async fn heartbeat(client: Client) {
    for beat in 0..u64::MAX {
        let data =
            json!({ "lastSyncTime": Timestamp::now().to_string(), "beats": format!("{beat}") });
        let _ = apply(&api(&client), "pulse", json!({ "data": data })).await;
        tokio::time::sleep(Duration::from_secs(22)).await;
    }
}

/// Marks a parent as settled when it is a quarter of an hour old.
pub async fn settle(client: Client) {
    control(client, "settle", |parent, client| async move {
        let created =
            parent.metadata.creation_timestamp.as_ref().map_or(Timestamp::MIN, |time| time.0);
        let left = (created + QUARTER_HOUR).duration_since(Timestamp::now());
        let state = if left.is_positive() { "new" } else { "settled" };
        apply(&api(&client), &child_name(&parent, "state"), json!({ "data": { "state": state } }))
            .await?;
        Ok::<_, kube::Error>(if left.is_positive() {
            Action::requeue(left.unsigned_abs())
        } else {
            Action::await_change()
        })
    })
    .await;
}

/// Creates a child, and waits for `pause` after an error. It stops at a signal, as most operators do.
pub async fn patient(client: Client, pause: Duration) {
    let reconcile = |parent: Arc<ConfigMap>, client: Arc<Client>| async move {
        apply(&api(&client), &child_name(&parent, "child"), json!({}))
            .await
            .map(|_| Action::await_change())
    };
    Controller::new(api::<ConfigMap>(&client), Config::default().labels("operator=patient"))
        .shutdown_on_signal()
        .run(reconcile, |_, _, _| Action::requeue(pause), client.into())
        .for_each(async |_| {})
        .await;
}
