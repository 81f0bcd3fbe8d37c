//! An operator that generates a password for each database, and publishes its size. Its faulty versions reach the right
//! end state, but do damage on the way.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::watcher::Config;
use kube::{Client, ResourceExt};
use serde_json::{Value, from_value, json};

use crate::apply;
use crate::databases::{Database, api, control};

/// What the operator does if it cannot read the Secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OnError {
    /// It tries again later, which is correct.
    Retry,
    /// It reports the error in an Event and tries again, which needs another permission.
    Report,
    /// It takes the Secret for missing, and generates the password again.
    Generate,
    /// It publishes an empty size until the next attempt.
    Empty,
}

/// Runs the operator.
pub async fn run(client: Client, on_error: OnError) {
    control(client, Config::default(), |database, client| reconcile(database, client, on_error))
        .await;
}

async fn reconcile(
    database: Arc<Database>,
    client: Arc<Client>,
    on_error: OnError,
) -> kube::Result<Action> {
    let (secrets, maps, name) =
        (api::<Secret>(&client), api::<ConfigMap>(&client), database.name_any());
    let publish = |size: &str| apply(&maps, &name, json!({ "data": { "size": size } }));
    let password = format!("p{:x}", RandomState::new().hash_one(()));
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": { "password": password },
    });
    match (secrets.get_opt(&name).await, on_error) {
        (Ok(Some(_)), _) => {}
        (Ok(None), _) => {
            drop(secrets.create(&Default::default(), &from_value(secret).expect("a Secret")).await?)
        }
        (Err(_), OnError::Generate) => {
            secrets
                .patch(&name, &PatchParams::apply("example").force(), &Patch::Apply(secret))
                .await?;
        }
        (Err(error), OnError::Empty) => return publish("").await.and(Err(error)),
        (Err(error), OnError::Report) => {
            return report(&client, &database, &error).await.and(Err(error));
        }
        (Err(error), OnError::Retry) => return Err(error),
    }
    publish(&database.spec.storage).await?;
    database.report(&client, json!({ "id": name })).await?;
    Ok(Action::await_change())
}

async fn report(client: &Client, database: &Database, error: &kube::Error) -> kube::Result<()> {
    let (name, now) = (database.name_any(), Timestamp::now());
    let event = json!({
        "metadata": { "name": format!("{name}.{:x}", now.as_nanosecond()) },
        "eventTime": format!("{now:.6}"), "type": "Warning", "action": "Read", "reason": "Failed",
        "reportingController": "example.com/credentials", "reportingInstance": "operator",
        "regarding": { "kind": "Database", "namespace": database.namespace(), "name": name },
        "note": error.to_string(),
    });
    api::<Event>(client)
        .create(&Default::default(), &from_value(event).expect("an Event"))
        .await
        .map(drop)
}

/// Answers the review of a database for a validating webhook: it needs a replica.
pub fn review(review: &Value) -> Value {
    let request = &review["request"];
    let is_allowed = request["object"]["spec"]["replicas"] != 0;
    let response = json!({ "uid": request["uid"], "allowed": is_allowed, "status": { "message": "no replicas" } });
    json!({ "apiVersion": review["apiVersion"], "kind": "AdmissionReview", "response": response })
}
