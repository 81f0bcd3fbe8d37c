//! The API of Kubernetes for the gateway: moments are named by objects, and a watch has an event on each line.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header, request};
use serde_json::{Value, json};

use super::requests::{has_precondition, object_of_event, object_of_request, take_sender};
use crate::search::{self, Body, Described, Injector, Protocol, full};

/// The annotation that a conflict changes.
pub(crate) const ANNOTATION: &str = "anatomy/changed-by-another-client";

/// The apiserver of the cluster.
pub(crate) struct Kubernetes;

impl Protocol for Kubernetes {
    fn reads_bodies(&self) -> bool {
        true
    }

    fn describe(&self, head: &mut request::Parts, body: &[u8]) -> Described {
        let body = serde_json::from_slice(body).unwrap_or(Value::Null);
        let is_watch = has_parameter(head, "watch", |value| matches!(value, "true" | "1"));
        Described {
            sender: take_sender(&mut head.headers),
            verb: if is_watch { "WATCH" } else { head.method.as_str() }.to_owned(),
            object: object_of_request(&head.method, head.uri.path(), &body),
            request: search::Request {
                is_write: is_write(head),
                has_precondition: has_precondition(&body),
                ..search::Request::default()
            },
            is_stream: is_watch,
        }
    }

    fn server(&self, head: &request::Parts, injector: &Injector) -> SocketAddr {
        injector.apiserver(
            !is_write(head) && has_parameter(head, "resourceVersion", |it| !it.is_empty()),
        )
    }

    /// The answer of an apiserver whose etcd does not answer in time.
    fn error(&self, _: &request::Parts) -> Response<Body> {
        let mut response =
            Response::new(full(status(500, "etcdserver: request timed out").to_string()));
        *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
        let json = header::HeaderValue::from_static("application/json");
        response.headers_mut().insert(header::CONTENT_TYPE, json);
        response
    }

    fn message_length(&self, data: &[u8]) -> Option<usize> {
        data.iter().position(|byte| *byte == b'\n').map(|end| end + 1)
    }

    fn describe_message(
        &self,
        collection: &str,
        _: usize,
        line: &[u8],
    ) -> Option<(String, String)> {
        let event: Value = serde_json::from_slice(line).ok()?;
        let verb =
            event["type"].as_str().filter(|it| matches!(*it, "ADDED" | "MODIFIED" | "DELETED"))?;
        Some((verb.to_owned(), object_of_event(collection, &event)))
    }

    fn conflict(&self, head: &request::Parts, now: Duration) -> Option<Request<Body>> {
        let patch =
            json!({ "metadata": { "annotations": { ANNOTATION: now.as_nanos().to_string() } } });
        Request::patch(head.uri.path().trim_end_matches("/status"))
            .header(header::HOST, "apiserver")
            .header(header::CONTENT_TYPE, "application/merge-patch+json")
            .body(full(patch.to_string()))
            .ok()
    }

    fn expiry(&self) -> Option<Bytes> {
        let mut status = status(410, "too old resource version");
        status["reason"] = "Expired".into();
        Some(format!("{}\n", json!({ "type": "ERROR", "object": status })).into())
    }
}

fn is_write(head: &request::Parts) -> bool {
    !matches!(head.method, Method::GET | Method::HEAD)
}

/// Returns whether the query of a request has a parameter whose value is accepted.
fn has_parameter(head: &request::Parts, name: &str, accepts: fn(&str) -> bool) -> bool {
    let query = head.uri.query().unwrap_or_default();
    let mut parameters = query.split('&').filter_map(|part| part.split_once('='));
    parameters.any(|(found, value)| found == name && accepts(value))
}

fn status(code: u16, message: &str) -> Value {
    json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "code": code,
    })
}
