//! The requests of the test itself: as the installer, as a user, or as another client.

use std::fmt;

use apimachinery::patch::without_cleared;
use harness_env::Env;
use harness_sim::World;
use http::request::Builder;
use http::{HeaderMap, Method, Request, header};
use serde_json::Value;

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

    /// Creates or changes an object as `kubectl apply --server-side --force-conflicts` does.
    pub async fn apply(&self, path: &str, object: &Value) -> Answer {
        self.apply_with(path, object, true).await
    }

    /// As [`Api::apply`]. Without `force`, changing a field that another client has set is a conflict.
    pub async fn apply_with(&self, path: &str, object: &Value, force: bool) -> Answer {
        let url = format!("{path}?fieldManager=kubectl&force={force}&fieldValidation=Strict");
        let answer = self.send(Method::PATCH, &url, "apply-patch+yaml", object).await;
        if !matches!(answer, Err(Refusal { status: Some(422), .. })) {
            return answer;
        }
        // Plain `kubectl apply` accepts a custom resource with empty YAML keys or emptied maps.
        let plain = without_cleared(object, &self.get(path).await.unwrap_or_default());
        if plain == *object {
            return answer;
        }
        self.send(Method::PATCH, &url, "apply-patch+yaml", &plain).await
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
