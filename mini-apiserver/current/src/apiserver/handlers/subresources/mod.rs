//! Subresources with a behaviour of their own, and kinds that are never stored.
//!
//! `status` and the like are parts of an object: [`write`](super::write) handles them.

mod binding;
mod containers;
mod eviction;
mod review;
mod scale;
mod token;

use std::sync::Arc;

use apimachinery::{Resource, Schema, Status, decode};
use harness_env::host::BoxFuture;
use serde_json::{Value, json};

use crate::apiserver::request::Verb;
use crate::apiserver::request::body::{self, Expected};
use crate::apiserver::request::call::Call;
use crate::apiserver::request::decoded::{Validation, check_namespace};
use crate::apiserver::request::form::Shape;
use crate::apiserver::request::respond::{self, Response};
use crate::apiserver::server::Server;
use crate::apiserver::storage::stored::Stored;

/// Answers a request for such a subresource or kind; `None` for others.
pub async fn handle(
    server: &Arc<Server>,
    call: &Call,
    verb: Verb,
) -> Option<Result<Response, Status>> {
    let target = &call.target;
    let mut found = Vec::new();
    let warnings = &mut found;
    let response: BoxFuture<'_, Result<Response, Status>> =
        match (target.resource.plural.as_str(), target.subresource.as_str()) {
            (_, "") if !target.resource.has_verb("get") => match target.resource.plural.as_str() {
                "bindings" => Box::pin(binding::create(server, call, warnings)),
                _ => Box::pin(review::create(server, call)),
            },
            (_, "scale") => Box::pin(scale::handle(server, call, verb, warnings)),
            ("pods", "binding") => Box::pin(binding::create(server, call, warnings)),
            ("pods", "eviction") => Box::pin(eviction::create(server, call, warnings)),
            ("pods", "log") => Box::pin(containers::log(server, call)),
            (_, "exec" | "attach" | "portforward" | "proxy") => {
                Box::pin(containers::connect(server, call))
            }
            ("serviceaccounts", "token") => Box::pin(token::create(server, call, warnings)),
            _ => return None,
        };
    let response = response.await;
    Some(response.map(|response| respond::with_warnings(response, &found)))
}

/// Reads a document whose kind differs from that of the resource.
fn read(
    server: &Server,
    call: &Call,
    version: &str,
    kind: &str,
    warnings: &mut Vec<String>,
) -> Result<Value, Status> {
    let validation =
        Validation::of(call, if kind == "Scale" { "UpdateOptions" } else { "CreateOptions" })?;
    let schema = Schema::builtin();
    let package = match version.split_once('/') {
        Some((group, version)) => format!("{}.{version}", group.split('.').next().unwrap_or(group)),
        None => format!("core.{version}"),
    };
    let ty = schema.find(&format!("{package}.{kind}")).expect("a built-in type");
    let expected = Expected::builtin(version, kind, ty);
    let mut faults = Vec::new();
    let mut document = body::parse(call, &expected, &mut faults)?;
    if kind == "Eviction" && document["apiVersion"] == "policy/v1beta1" {
        document["apiVersion"] = version.into();
    }
    body::check_kind(&document, &expected, &server.catalog())?;
    decode::conform(&schema, &expected.ty, &mut document, &mut faults)
        .map_err(|error| expected.refuse(&error))?;
    *warnings = validation.judge(&expected, faults)?;
    check_namespace(call, &document)?;
    Ok(document)
}

/// Checks that the document of an action names the pod in the URL.
fn check_pod(call: &Call, document: &Value, kind: &str) -> Result<(), Status> {
    if call.target.name.is_empty() || document["metadata"]["name"] == call.target.name {
        return Ok(());
    }
    Err(Status::bad_request(format!("name in URL does not match name in {kind} object")))
}

/// Returns the response with a document that is not stored, in the form that the client accepts.
fn created(call: &Call, resource: &Resource, document: Value) -> Result<Response, Status> {
    call.form.check_single(resource)?;
    Ok(match call.form.shape {
        Shape::Object => respond::value(201, &document),
        _ => respond::object(201, resource, call.form, &Stored::converted(document, 0)),
    })
}

/// Returns the response to an action that creates no object.
fn done() -> Response {
    let mut status = respond::success(Value::Null);
    status["code"] = 201.into();
    respond::value(201, &status)
}

/// Sets a condition of a pod.
fn set_condition(pod: &mut Value, mut condition: Value, now: &str) {
    condition["status"] = "True".into();
    condition["lastProbeTime"] = Value::Null;
    condition["lastTransitionTime"] = now.into();
    let conditions = &mut pod["status"]["conditions"];
    let Some(known) = conditions.as_array_mut() else {
        *conditions = json!([condition]);
        return;
    };
    let Some(old) = known.iter_mut().find(|old| old["type"] == condition["type"]) else {
        return known.push(condition);
    };
    if old["status"] == condition["status"] {
        condition["lastTransitionTime"] = old["lastTransitionTime"].take();
    }
    *old = condition;
}
