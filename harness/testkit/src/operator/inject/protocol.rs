//! The API of Kubernetes for the gateway: moments are named by objects, and a watch has an event on each line.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use apimachinery::items;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use harness_env::Lock;
use harness_env::host::BoxFuture;
use http::{HeaderValue, Method, Response, StatusCode, header, request, response};
use mini_apiserver::rest_client::accessors::text;
use serde::Deserialize;
use serde_json::{Value, json};

use super::interference::OtherClients;
use super::rejection;
use super::requests::{decode, has_precondition, object_of_event, object_of_request, resource_of};
use crate::operator::state::given::Given;
use crate::search::{
    ApiRequest, Body, Described, Exchange, Injector, Message, Protocol, Request, full,
};

const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

/// The apiserver of the cluster.
pub(crate) struct Kubernetes {
    /// The name of the program's service account.
    pub user: Option<HeaderValue>,
    /// Whether the programs have tokens of their own, as pods do.
    pub has_tokens: bool,
    pub others: OtherClients,
    pub users: Arc<Lock<Users>>,
}

/// What the gateway has seen of the requests of users.
#[derive(Default)]
pub(crate) struct Users {
    pub writes: usize,
    /// The values that they have written.
    pub given: Given,
    /// The resources, with their groups, for which a request was answered with status 404.
    pub not_found: BTreeSet<String>,
}

impl Protocol for Kubernetes {
    fn reads_bodies(&self) -> bool {
        true
    }

    fn describe(&self, head: &mut request::Parts, body: &[u8]) -> Described {
        self.adapt(&mut head.headers);
        let body = if body.is_empty() { Value::Null } else { decode(body) };
        let is_watch = has_parameter(head, "watch", |value| matches!(value, "true" | "True" | "1"));
        let api = ApiRequest {
            uri: head.uri.path_and_query().map_or_default(ToString::to_string),
            group: resource_of(head.uri.path()).0.to_owned(),
            has_precondition: has_precondition(&body),
            ..ApiRequest::default()
        };
        let (resource, api) = (qualified_resource(head), Some(Box::new(api)));
        Described {
            verb: if is_watch { "WATCH" } else { head.method.as_str() }.to_owned(),
            object: object_of_request(&head.method, head.uri.path(), &body),
            request: Request { is_write: is_write(head), status: None, resource, api },
            is_stream: is_watch,
        }
    }

    fn server(&self, head: &mut request::Parts, injector: &Injector) -> SocketAddr {
        let server = injector.apiserver(
            !is_write(head) && has_parameter(head, "resourceVersion", |it| !it.is_empty()),
        );
        // The server with the stale cache cannot reach etcd, which it needs to verify a token.
        if server != injector.cluster().apiserver()
            && let Some(account) = head.headers.get(header::AUTHORIZATION).and_then(subject)
        {
            head.headers.remove(header::AUTHORIZATION);
            head.headers.entry("impersonate-user").or_insert(account);
        }
        server
    }

    fn read_answer(
        &self,
        request: &mut Request,
        head: &request::Parts,
        sent: &[u8],
        answer: &response::Parts,
        body: &[u8],
    ) {
        let Some(api) = &mut request.api else { return };
        api.warnings = answer.headers.get_all(header::WARNING).iter().filter_map(warning).collect();
        if answer.status == StatusCode::UNPROCESSABLE_ENTITY {
            let status = decode(body);
            api.rejection = Some(text(&status, "/message").to_owned());
            api.rejected_fields = self.rejected_fields(head, &decode(sent), &status);
        }
        let is_denied = answer.status == StatusCode::FORBIDDEN;
        if !(is_denied || request.is_write && answer.status.is_success()) {
            return;
        }
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        if is_denied {
            // Quotas, webhooks and namespaces that are being deleted give this status too.
            let message = text(&body, "/message");
            let is_of_rbac =
                message.contains("\" cannot ") || message.contains("attempting to grant RBAC");
            api.denial = is_of_rbac.then(|| message.to_owned());
            return;
        }
        read_write(api, &head.method, &request.resource, &body);
    }

    fn error(&self, _: &request::Parts, code: StatusCode) -> Response<Body> {
        let (reason, message) = match code.as_u16() {
            401 => ("Unauthorized", "Unauthorized"),
            403 => ("Forbidden", "forbidden: the request is not allowed at the moment"),
            429 => ("TooManyRequests", "Too many requests, please try again later."),
            503 => ("ServiceUnavailable", "the server is currently unable to handle the request"),
            504 => ("Timeout", "Timeout: request did not complete within the allotted timeout"),
            _ => ("", "etcdserver: request timed out"),
        };
        let mut response = Response::new(full(status(code.as_u16(), reason, message).to_string()));
        *response.status_mut() = code;
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response
    }

    fn message_length(&self, data: &[u8]) -> Option<usize> {
        data.iter().position(|byte| *byte == b'\n').map(|end| end + 1)
    }

    fn describe_message(&self, collection: &str, _: usize, line: &[u8]) -> Option<Message> {
        let Event { verb, object: Object { metadata } } = serde_json::from_slice(line).ok()?;
        matches!(verb.as_str(), "ADDED" | "MODIFIED" | "DELETED").then(|| Message {
            verb,
            object: object_of_event(collection, metadata.namespace.as_deref(), &metadata.name),
            is_terminating: metadata.deletion_timestamp.is_some(),
        })
    }

    fn interfere<'a>(&'a self, exchange: Exchange<'a>) -> BoxFuture<'a, ()> {
        Box::pin(self.others.interfere(exchange))
    }

    fn observe_user(
        &self,
        head: &request::Parts,
        body: &[u8],
        status: StatusCode,
        answer: &[u8],
        is_disturbed: bool,
    ) -> bool {
        let mut users = self.users.lock();
        if status == StatusCode::NOT_FOUND {
            users.not_found.insert(qualified_resource(head));
        }
        if is_write(head) && status.is_success() {
            users.writes += 1;
            users.given.add("", &decode(body));
        }
        // A webhook can deny a request because a fault has spoilt its own reads.
        (status.is_server_error() || (status.is_client_error() && is_disturbed))
            && String::from_utf8_lossy(answer).contains("webhook")
    }

    fn expiry(&self) -> Option<Bytes> {
        let status = status(410, "Expired", "too old resource version");
        Some(format!("{}\n", json!({ "type": "ERROR", "object": status })).into())
    }
}

impl Kubernetes {
    fn rejected_fields(&self, head: &request::Parts, body: &Value, status: &Value) -> Vec<String> {
        let object = object_of_request(&head.method, head.uri.path(), body);
        let content_type = head.headers.get(header::CONTENT_TYPE).and_then(|it| it.to_str().ok());
        match self.others.mirror.lock().objects.get(object.trim_end_matches("/status")) {
            Some(stored) if matches!(head.method, Method::PUT | Method::PATCH) => {
                rejection::changed_fields(stored, content_type.unwrap_or_default(), body, status)
            }
            _ => Vec::new(),
        }
    }

    /// Makes the program its service account, and asks for answers that the gateway can read.
    fn adapt(&self, headers: &mut http::HeaderMap) {
        if !self.has_tokens {
            headers.remove(header::AUTHORIZATION);
        } else if !headers.contains_key(header::AUTHORIZATION) {
            // The plain port of the apiserver would take it for an administrator.
            headers.insert("impersonate-user", HeaderValue::from_static("system:anonymous"));
        }
        // A pod can use any name of the apiserver, which takes some for those of a web page.
        for name in [header::HOST, header::ORIGIN].iter().filter(|_| self.has_tokens) {
            headers.remove(name);
        }
        headers.remove(header::ACCEPT_ENCODING);
        if let Some(user) = &self.user {
            headers.entry("impersonate-user").or_insert(user.clone());
        }
        let accepted = headers
            .get(header::ACCEPT)
            .and_then(|it| it.to_str().ok())
            .filter(|it| it.contains(PROTOBUF));
        if let Some(Ok(json)) = accepted.map(|it| it.replace(PROTOBUF, "application/json").parse())
        {
            headers.insert(header::ACCEPT, json);
        }
    }
}

/// The parts of a watch event that name its moment.
#[derive(Deserialize)]
struct Event {
    #[serde(rename = "type")]
    verb: String,
    object: Object,
}

#[derive(Deserialize)]
struct Object {
    metadata: Metadata,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: String,
    namespace: Option<String>,
    deletion_timestamp: Option<String>,
}

/// Returns the user that a token of a service account names.
fn subject(authorization: &HeaderValue) -> Option<HeaderValue> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(authorization.to_str().ok()?.split('.').nth(1)?);
    serde_json::from_slice::<Value>(&claims.ok()?).ok()?["sub"].as_str()?.parse().ok()
}

/// Returns the text of a header such as `299 - "text"`.
fn warning(header: &HeaderValue) -> Option<String> {
    let header = String::from_utf8_lossy(header.as_bytes());
    serde_json::from_str(&header[header.find('"')?..]).ok()
}

/// Records what the answer to a successful write says.
fn read_write(api: &mut ApiRequest, method: &Method, resource: &str, body: &Value) {
    api.revision = text(body, "/metadata/resourceVersion").parse().ok();
    if method == Method::DELETE {
        // The answer is the object, a list of objects or a Status with the uid in `details`.
        let objects = items(&body["items"]).chain([body]);
        let uids = objects
            .flat_map(|it| [&it["metadata"]["uid"], &it["details"]["uid"]].map(Value::as_str));
        api.deleted = uids.flatten().map(str::to_owned).collect();
    } else if resource == "leases.coordination.k8s.io" {
        api.holder = Some(text(body, "/spec/holderIdentity").to_owned());
    } else {
        api.is_child =
            items(&body["metadata"]["ownerReferences"]).any(|it| it["controller"] == true);
    }
    // The removal of the last finalizer also removes the object, so no new version shows that write.
    let (metadata, has_none) = (&body["metadata"], |list| items(list).next().is_none());
    api.is_release = method != Method::DELETE
        && metadata["deletionTimestamp"].is_string()
        && metadata["deletionGracePeriodSeconds"].as_i64().unwrap_or(0) == 0
        && has_none(&metadata["finalizers"])
        && has_none(&body["spec"]["finalizers"]);
}

/// Returns the resource of a request as messages name it, for example `deployments.apps`; empty for discovery.
fn qualified_resource(head: &request::Parts) -> String {
    match resource_of(head.uri.path()) {
        ("", resource) | (_, resource @ "") => resource.to_owned(),
        (group, resource) => format!("{resource}.{group}"),
    }
}

/// Returns whether a request can change an object. A review is a question, although its method is POST.
fn is_write(head: &request::Parts) -> bool {
    let is_review =
        resource_of(head.uri.path()).0.starts_with("auth") && head.uri.path().ends_with("reviews");
    !matches!(head.method, Method::GET | Method::HEAD)
        && !is_review
        && !has_parameter(head, "dryRun", |_| true)
}

/// Returns whether the query of a request has a parameter whose value is accepted.
fn has_parameter(head: &request::Parts, name: &str, accepts: fn(&str) -> bool) -> bool {
    let query = head.uri.query().unwrap_or_default();
    let mut parameters = query.split('&').filter_map(|part| part.split_once('='));
    parameters.any(|(found, value)| found == name && accepts(value))
}

fn status(code: u16, reason: &str, message: &str) -> Value {
    let mut status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "code": code,
    });
    if !reason.is_empty() {
        status["reason"] = reason.into();
    }
    status
}

#[test]
fn answers_of_leases_and_deletions_are_recorded() {
    let lease = json!({ "spec": { "holderIdentity": "a" } });
    let object = json!({ "metadata": { "uid": "1" } });
    let status = json!({ "metadata": {}, "details": { "uid": "2" } });
    let list = json!({ "items": [object, object] });
    for (method, resource, body, holder, deleted) in [
        (Method::PUT, "leases.coordination.k8s.io", &lease, Some("a"), vec![]),
        (Method::DELETE, "pods", &object, None, vec!["1"]),
        (Method::DELETE, "configmaps", &status, None, vec!["2"]),
        (Method::DELETE, "pods", &list, None, vec!["1", "1"]),
        (Method::PUT, "pods", &object, None, vec![]),
    ] {
        let mut api = ApiRequest::default();
        read_write(&mut api, &method, resource, body);
        assert_eq!(api.holder.as_deref(), holder, "{method} {resource}");
        assert_eq!(api.deleted, deleted, "{method} {resource}");
    }
}

#[test]
fn write_releases_a_deleted_object_if_nothing_else_holds_it() {
    let released = |method, body: Value| {
        let mut api = ApiRequest::default();
        read_write(&mut api, &method, "pods", &body);
        api.is_release
    };
    let deleted = |key: &str, value: Value| json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z", key: value } });
    assert!(released(Method::PATCH, deleted("finalizers", json!([]))));
    assert!(released(Method::PUT, deleted("deletionGracePeriodSeconds", json!(0))));
    assert!(!released(Method::DELETE, deleted("finalizers", json!([]))));
    assert!(!released(Method::PATCH, deleted("finalizers", json!(["other"]))));
    assert!(!released(Method::PATCH, deleted("deletionGracePeriodSeconds", json!(30))));
    assert!(!released(Method::PATCH, json!({ "metadata": { "finalizers": [] } })));
    let mut namespace = deleted("finalizers", json!([]));
    namespace["spec"] = json!({ "finalizers": ["kubernetes"] });
    assert!(!released(Method::PATCH, namespace));
}
