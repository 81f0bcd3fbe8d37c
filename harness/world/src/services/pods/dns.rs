//! A DNS server that knows the Services from the API, like the plugin `kubernetes` of CoreDNS.
//!
//! `GET /NAME/N` stands for the `N` queries of one look-up, and costs as much.

use std::sync::Arc;

use futures_util::FutureExt;
use http::StatusCode;
use mini_apiserver::rest_client::accessors;
use mini_apiserver::rest_client::informer::Informer;

use super::api_use::Api;
use super::container::Container;
use crate::base::http::{Answer, IncomingRequest, listen};

/// Serves until dropped.
pub async fn run(container: Arc<Container>, api: Api, port: u16) -> Result<(), String> {
    let tasks = container.env.tasks();
    let services = Informer::start(&container.env, &tasks, &api.client, "/api/v1/services");
    let listener = listen(&container.env, port).await?;
    let server = container.clone();
    let answer = move |query: IncomingRequest| {
        let (container, services, namespace) =
            (container.clone(), services.clone(), api.namespace.clone());
        async move {
            let (name, count) = parse(&query.path);
            let (name, namespace) = name.split_once('.').unwrap_or((name, &namespace));
            let is_served = container.work(count).await.is_ok();
            let status = match services.store.get(&accessors::join(namespace, name)) {
                Some(_) if is_served => StatusCode::OK,
                None if is_served && services.synced().now_or_never().is_some() => {
                    StatusCode::NOT_FOUND
                }
                _ => StatusCode::SERVICE_UNAVAILABLE,
            };
            Answer::text(status, "")
        }
    };
    server.serve(&tasks, listener, answer, |path| parse(path).1).await;
    Ok(())
}

fn parse(path: &str) -> (&str, u32) {
    let (name, count) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
    (name, count.parse().unwrap_or(1))
}
