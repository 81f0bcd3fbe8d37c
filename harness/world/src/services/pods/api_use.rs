//! The requests of a pod to the apiservers.

use std::sync::Arc;
use std::time::Duration;

use harness_scenario::outcome::event_kind::API_REQUEST_FAILED;
use harness_scenario::platform::ApiRequest;
use mini_apiserver::rest_client::reflector::Reflector;
use mini_apiserver::rest_client::{Client, Error, Identity};
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::container::Container;
use crate::base::api_endpoint::ApiEndpoint;

/// The timeout of the apiserver, which the client has too.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The pause after a failure, as in a reflector.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The interval and the timeout of the check for `api-grace`.
const CHECK: Duration = Duration::from_secs(4);

/// The access of a pod to the apiservers.
#[derive(Clone)]
pub struct Api {
    /// The client for watches, which need a health check because they have no timeout.
    pub client: Client,
    /// The client for periodic requests. Each has its own connection, so that `api-count` spreads over
    /// the apiservers like independent clients.
    poller: Client,
    pub namespace: String,
}

impl Api {
    /// Starts the requests that the profile of a container asks for.
    pub fn start(container: &Arc<Container>, server: ApiEndpoint, namespace: String) -> Self {
        let (env, profile) = (&container.env, &container.profile);
        let user =
            Identity::User(format!("system:serviceaccount:{namespace}:{}", container.service));
        let poller =
            Client::new(env, &container.service, server.address, user).with_timeout(TIMEOUT);
        let client = poller.clone().for_release(env, server.release);
        let api = Api { client, poller, namespace };
        if profile.api_grace.is_some() {
            container.spawn(api.clone().check(container.clone()));
        }
        if let Some(request) = profile.api_request {
            (0..profile.api_count)
                .for_each(|n| container.spawn(api.clone().repeat(container.clone(), request, n)));
        }
        api
    }

    async fn check(self, container: Arc<Container>) {
        let client = self.poller.with_timeout(CHECK);
        loop {
            if client.get_as::<IgnoredAny>("/api/v1/namespaces/default").await.is_ok() {
                *container.api_answer.lock() = Some(Instant::now());
            }
            sleep(CHECK).await;
        }
    }

    async fn repeat(self, container: Arc<Container>, request: ApiRequest, n: u32) {
        loop {
            let next = Instant::now() + container.profile.api_interval;
            while let Err(error) = self.send(&container, request, n).await {
                container.report(API_REQUEST_FAILED, format_args!("cannot use the API: {error}"));
                sleep(RETRY_PAUSE).await;
            }
            sleep_until(next).await;
        }
    }

    async fn send(&self, container: &Container, request: ApiRequest, n: u32) -> Result<(), Error> {
        let (env, client) = (&container.env, &self.poller);
        let maps = format!("/api/v1/namespaces/{}/configmaps", self.namespace);
        let name = format!("{}-{n}", env.identity().process);
        let object = |metadata| {
            let text = "x".repeat(container.profile.api_size as usize);
            let data = json!({ "time": env.wall().0.to_string(), "text": text });
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data })
        };
        match request {
            ApiRequest::List => {
                client.get_as::<IgnoredAny>("/api/v1/pods?resourceVersion=0").await.map(drop)
            }
            ApiRequest::Watch => {
                let pods = Reflector::new(self.client.clone(), "/api/v1/pods", env.rng(&name));
                match pods.run(drop).await {}
            }
            ApiRequest::Create => {
                client.create(&maps, &object(json!({ "generateName": name }))).await.map(drop)
            }
            ApiRequest::Update => {
                let object = object(json!({ "name": name }));
                match client.patch_merge(&format!("{maps}/{name}"), &object).await {
                    Err(error) if error.is_not_found() => {
                        client.create(&maps, &object).await.map(drop)
                    }
                    other => other.map(drop),
                }
            }
        }
    }
}
