//! HTTP endpoints: `/health`, `/version` and `/metrics` (etcd 3.4 etcdserver/api/etcdhttp).

use std::time::Duration;

use anatomy_proto::etcdserverpb::AlarmType;
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use tonic::body::Body;

use super::serve::Offer;
use crate::raft::NONE;
use crate::server::shared::Shared;

/// Returns the response to an HTTP request, or `None` for a gRPC call.
pub(super) async fn answer<B>(
    shared: &Shared,
    offer: Offer,
    request: &Request<B>,
) -> Option<Response<Body>> {
    let is_grpc = |value: &HeaderValue| value.as_bytes().starts_with(b"application/grpc");
    let has_calls = matches!(offer, Offer::All | Offer::Calls);
    if has_calls && request.headers().get(CONTENT_TYPE).is_some_and(is_grpc) {
        return None;
    }
    let path = request.uri().path();
    let is_served = match path {
        "/health" | "/metrics" => offer != Offer::Calls,
        "/version" => matches!(offer, Offer::All | Offer::Pages),
        _ => false,
    };
    if !is_served {
        return Some(not_found(path));
    }
    if request.method() != Method::GET && path != "/metrics" {
        let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n".into());
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
        return Some(response);
    }
    Some(match path {
        "/health" => health(shared, request.uri().query().unwrap_or_default()).await,
        "/version" => version(shared),
        _ => text(StatusCode::OK, shared.metrics_page()),
    })
}

/// Names the APIs that etcd has and we lack, because their clients report a plain 404 obscurely.
fn not_found(path: &str) -> Response<Body> {
    let hint = match path.split('/').nth(1) {
        Some("v3" | "v3alpha" | "v3beta") => ": mini-etcd has no JSON gateway; use a gRPC client",
        Some("v2") => ": mini-etcd has no v2 API; use a v3 gRPC client",
        _ => "",
    };
    text(StatusCode::NOT_FOUND, format!("404 page not found{hint}\n"))
}

/// Returns whether the member is healthy: it has no alarm, knows a leader, and completes a
/// linearizable read within a second (`checkHealth`). Each `exclude=ALARM` in the query ignores an alarm.
async fn health(shared: &Shared, query: &str) -> Response<Body> {
    let is_excluded = |alarm: AlarmType| {
        query.split('&').any(|pair| pair.strip_prefix("exclude=") == Some(alarm.as_str_name()))
    };
    let has_alarm = (shared.state().alarms.iter())
        .any(|(_, alarm)| !AlarmType::try_from(*alarm).is_ok_and(is_excluded));
    let read = tokio::time::timeout(Duration::from_secs(1), shared.linearize());
    let healthy = !has_alarm && shared.leader.get().id != NONE && matches!(read.await, Ok(Ok(())));
    let status = if healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    json(status, format!(r#"{{"health":"{healthy}"}}"#))
}

fn version(shared: &Shared) -> Response<Body> {
    let profile = shared.config.profile;
    let (version, cluster) = (profile.version(), profile.cluster_version());
    json(StatusCode::OK, format!(r#"{{"etcdserver":"{version}","etcdcluster":"{cluster}"}}"#))
}

fn json(status: StatusCode, body: String) -> Response<Body> {
    page(status, HeaderValue::from_static("application/json"), body)
}

fn text(status: StatusCode, body: String) -> Response<Body> {
    page(status, HeaderValue::from_static("text/plain; charset=utf-8"), body)
}

fn page(status: StatusCode, kind: HeaderValue, body: String) -> Response<Body> {
    let mut response = Response::new(Body::new(http_body_util::Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
