//! The requests of the test itself: as the installer, as a user, or as another client.

use std::fmt;

use apimachinery::items;
use apimachinery::patch::without_nulls;
use harness_env::Env;
use harness_sim::World;
use http::request::Builder;
use http::{HeaderMap, Method, Request, header};
use serde_json::{Map, Value};

use crate::service::HttpService;

/// A client with all permissions.
#[derive(Clone)]
pub(crate) struct Api(pub HttpService);

/// The failure of a request.
#[derive(Debug)]
pub(crate) struct Refusal {
    /// The status of the answer, if there was one.
    pub status: Option<u16>,
    pub message: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

type Answer = Result<Value, Refusal>;

impl Api {
    pub async fn get(&self, path: &str) -> Answer {
        self.send(Method::GET, path, "json", &Value::Null).await
    }

    pub async fn create(&self, collection: &str, object: &Value) -> Answer {
        self.send(Method::POST, collection, "json", object).await
    }

    /// Creates an object as the sender of a request with these headers.
    pub async fn create_as(&self, sender: &HeaderMap, collection: &str, object: &Value) -> Answer {
        let identity = sender.iter().filter(|(name, _)| {
            *name == header::AUTHORIZATION || name.as_str().starts_with("impersonate-")
        });
        let request = identity.fold(Request::builder(), |it, (name, value)| it.header(name, value));
        self.finish(request.method(Method::POST), collection, "json", object).await
    }

    pub async fn delete(&self, path: &str) -> Answer {
        self.send(Method::DELETE, path, "json", &Value::Null).await
    }

    /// Sends a JSON patch if `patch` is a list, and a merge patch otherwise.
    pub async fn patch(&self, path: &str, patch: &Value) -> Answer {
        let format = if patch.is_array() { "json-patch+json" } else { "merge-patch+json" };
        self.send(Method::PATCH, path, format, patch).await
    }

    /// Sends one server-side apply. Without `force`, changing a field that another client has set is a conflict.
    pub async fn apply_once(&self, path: &str, object: &Value, force: bool) -> Answer {
        let url = format!("{path}?fieldManager=kubectl&force={force}&fieldValidation=Strict");
        self.send(Method::PATCH, &url, "apply-patch+yaml", object).await
    }

    /// Creates or changes an object as `kubectl apply --server-side --force-conflicts` does.
    pub async fn apply(&self, path: &str, object: &Value) -> Answer {
        let answer = self.apply_once(path, object, true).await;
        // The schema rejects a null with 422, and a webhook that trips over one causes 500.
        if !matches!(answer, Err(Refusal { status: Some(422 | 500), .. })) {
            return answer;
        }
        // Plain `kubectl apply` accepts a custom resource with empty YAML keys or emptied maps.
        let plain = without_nulls(object);
        let stored = self.get(path).await.unwrap_or_default();
        let mut managers = items(&stored["metadata"]["managedFields"]);
        let own =
            managers.find(|entry| entry["manager"] == "kubectl" && entry["operation"] == "Apply");
        match own.and_then(|entry| clearing_patch(&plain, &entry["fieldsV1"])) {
            Some(patch) => _ = self.patch(path, &patch).await?,
            None if plain == *object => return answer,
            None => {}
        }
        self.apply_once(path, &plain, true).await
    }

    async fn send(&self, method: Method, path: &str, format: &str, body: &Value) -> Answer {
        self.finish(Request::builder().method(method), path, format, body).await
    }

    async fn finish(&self, request: Builder, path: &str, format: &str, body: &Value) -> Answer {
        let failed = |error: &dyn fmt::Display| Refusal {
            status: None,
            message: format!("{path}: {error}"),
        };
        let request = request.uri(crate::search::one_word(path));
        let request = request.header(header::CONTENT_TYPE, format!("application/{format}"));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = request.body(body).map_err(|error| failed(&error))?;
        let response = self.0.send(request).await.map_err(|error| failed(&error))?;
        let answer = apimachinery::json_text::decode(response.body());
        if response.status().is_success() {
            return answer.map_err(|error| failed(&error));
        }
        let message = answer.ok().and_then(|status| status["message"].as_str().map(str::to_owned));
        let message = message.unwrap_or_else(|| format!("{path}: status {}", response.status()));
        Err(Refusal { status: Some(response.status().as_u16()), message })
    }
}

/// Starts a process that does nothing, and returns its environment.
pub(crate) async fn start_idle(world: World, machine: &str, name: &str) -> Env {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    world.start(machine, name, |env| async move {
        let _ = sender.send(env);
        std::future::pending().await
    });
    receiver.await.expect("the process runs until the end")
}

/// Returns a merge patch that empties the maps and lists which are empty in `applied`, but not in the earlier apply
/// that set the fields `owned`. A server-side apply would turn them into nulls.
fn clearing_patch(applied: &Value, owned: &Value) -> Option<Value> {
    let mut parts = owned.as_object()?.keys().filter(|key| *key != ".");
    let patch: Map<String, Value> = match applied {
        Value::Array(list) if list.is_empty() => return parts.next().map(|_| applied.clone()),
        Value::Object(fields) if fields.is_empty() => parts
            .filter_map(|key| Some((key.strip_prefix("f:")?.to_owned(), Value::Null)))
            .collect(),
        Value::Object(fields) => fields
            .iter()
            .filter_map(|(name, value)| {
                Some((name.clone(), clearing_patch(value, &owned[format!("f:{name}")])?))
            })
            .collect(),
        _ => return None,
    };
    (!patch.is_empty()).then_some(Value::Object(patch))
}

#[test]
fn only_entries_of_an_earlier_apply_are_cleared() {
    use serde_json::json;

    let owned = json!({"f:spec": {"f:labels": {".": {}, "f:a": {}}, "f:ports": {"v:80": {}}, "f:size": {}}});
    for (applied, expected) in [
        (json!({"labels": {}, "size": 1}), Some(json!({"labels": {"a": null}}))),
        (json!({"ports": []}), Some(json!({"ports": []}))),
        (json!({}), Some(json!({"labels": null, "ports": null, "size": null}))),
        (json!({"labels": {"b": "c"}, "other": {}}), None),
    ] {
        let patch = clearing_patch(&json!({"spec": applied}), &owned);
        assert_eq!(patch.map(|patch| patch["spec"].clone()), expected);
    }
}
