//! Passes the calls of a real apiserver for `pods/exec`, `pods/log` and `pods/portforward` to our kubelets.
//!
//! A real kubelet has TLS, and the names of the pod and the container in the path. Ours has neither, and expects the
//! uid and the image in the query. The streams have the same protocols.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use harness_env::Env;
use harness_http::Limits;
use http::{Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use mini_apiserver::kubelet::server;
use mini_apiserver::rest_client::accessors::{items, text, uid};
use mini_apiserver::tls::{self, Acceptor};
use serde_json::Value;

use super::front::{Body, Failure, Front, exchange, full, handshake};

/// The port of a master to which its connections to any kubelet lead.
pub(super) const PORT: u16 = 10251;

/// Serves until it is dropped.
pub(super) async fn serve(env: Env, front: Arc<Front>, acceptor: Acceptor) {
    let listener = env.listen_port(PORT).await.expect("a machine has one apiserver");
    let tasks = env.tasks();
    let answer = move |request| {
        let (env, front) = (env.clone(), front.clone());
        async move {
            forward(&env, &front, request).await.or_else(|error| {
                Response::builder().status(StatusCode::BAD_GATEWAY).body(full(error.to_string()))
            })
        }
    };
    tls::serve(&tasks, listener, acceptor, Limits::default(), answer).await;
}

async fn forward(
    env: &Env,
    front: &Front,
    request: Request<Incoming>,
) -> Result<Response<Body>, Failure> {
    let mut head = request.into_parts().0;
    let [_, _, namespace, name, ..] = Vec::from_iter(head.uri.path().split('/'))[..] else {
        return Err(format!("a simulated kubelet has no page {}", head.uri.path()).into());
    };
    let pod = front.get(&format!("/api/v1/namespaces/{namespace}/pods/{name}")).await?;
    let pod: Value = serde_json::from_slice(&pod)?;
    head.uri = translate(&head.uri, &pod).parse()?;
    // For a stream, the header `Host` is still that of the apiserver's client.
    let node = front.get(&format!("/api/v1/nodes/{}", text(&pod, "/spec/nodeName"))).await?;
    let node: Value = serde_json::from_slice(&node)?;
    let address = items(&node, "/status/addresses").iter().find(|it| it["type"] == "InternalIP");
    let ip = text(address.ok_or("the node of the pod has no address")?, "/address").parse()?;
    let stream = match env.connect(SocketAddr::new(ip, server::PORT)).await {
        // The kubelet of a node without programs has no server, and its containers write nothing.
        Err(_) if head.uri.path() == "/log" => return Ok(Response::new(full(""))),
        stream => stream.map_err(|error| {
            format!("the node of the pod runs no programs, or is down: {error}")
        })?,
    };
    exchange(&front.executor, &mut handshake(&front.executor, stream).await?, head, Bytes::new())
        .await
}

/// Returns the path and the query of a call for our kubelet.
fn translate(uri: &Uri, pod: &Value) -> String {
    let mut parts = uri.path().split('/').skip(1);
    let (action, container) = (parts.next().unwrap_or_default(), parts.nth(2));
    let mut query = form_urlencoded::Serializer::new(String::new());
    for (name, value) in form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()) {
        let renamed =
            [("input", "stdin"), ("output", "stdout"), ("error", "stderr"), ("port", "ports")];
        query.append_pair(renamed.iter().find(|it| it.0 == name).map_or(&name, |it| it.1), &value);
    }
    query.append_pair("uid", uid(pod)).extend_pairs(container.map(|name| ("container", name)));
    let lists = ["/spec/containers", "/spec/initContainers", "/spec/ephemeralContainers"];
    let containers = lists.into_iter().flat_map(|list| items(pod, list));
    let named = containers.filter(|it| container.is_none_or(|name| it["name"] == name));
    query.extend_pairs(named.map(|it| ("image", text(it, "/image"))));
    let action = if action == "containerLogs" { "log".to_owned() } else { action.to_lowercase() };
    format!("/{action}?{}", query.finish())
}

#[test]
fn calls_get_the_uid_and_the_images_of_their_pod() {
    let containers =
        serde_json::json!([{ "name": "a", "image": "x:1" }, { "name": "b", "image": "y" }]);
    let pod =
        serde_json::json!({ "metadata": { "uid": "u" }, "spec": { "containers": containers } });
    for (real, ours) in [
        ("/exec/n/p/b?command=ls&output=1", "/exec?command=ls&stdout=1&uid=u&container=b&image=y"),
        ("/containerLogs/n/p/a?follow=true", "/log?follow=true&uid=u&container=a&image=x%3A1"),
        ("/portForward/n/p?port=80", "/portforward?ports=80&uid=u&image=x%3A1&image=y"),
    ] {
        assert_eq!(translate(&real.parse().expect("a path"), &pod), ours);
    }
}
