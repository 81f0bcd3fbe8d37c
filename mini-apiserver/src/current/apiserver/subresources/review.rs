//! Handles reviews of identity and permissions. Every action is allowed.

use std::sync::Arc;

use apimachinery::apply::managed;
use apimachinery::{Cause, Status, decode};
use serde_json::{Value, json};

use super::super::auth;
use super::super::body::{self, Expected};
use super::super::call::Call;
use super::super::respond::{self, Response};
use super::super::server::Server;
use super::super::writer;

/// Answers POST of a review.
pub async fn create(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let resource = &call.target.resource;
    let expected = Expected::object(resource);
    let mut faults = Vec::new();
    let mut review = body::parse(call, &expected, &mut faults)?;
    body::check_kind(&review, &expected, &server.catalog())?;
    decode::conform(&resource.schema, &resource.ty, &mut review, &mut faults)
        .map_err(|error| expected.refuse(&error))?;
    match resource.kind.as_str() {
        "SelfSubjectReview" => {
            let user = auth::authenticate(server, &call.headers)?;
            review["metadata"] = json!({ "creationTimestamp": server.now().to_string() });
            review["status"] = json!({ "userInfo": user.to_value() });
        }
        "SelfSubjectRulesReview" => {
            let all = json!(["*"]);
            review["metadata"] = json!({});
            review["spec"] = json!({});
            review["status"] = json!({
                "resourceRules": [{ "verbs": all, "apiGroups": all, "resources": all }],
                "nonResourceRules": [{ "verbs": all, "nonResourceURLs": all }],
                "incomplete": false,
            });
        }
        "TokenReview" => {
            let writer = writer::of(server, call, "CreateOptions")?;
            managed::update(resource, &writer, None, &mut review);
            let token = review["spec"]["token"].as_str().unwrap_or_default();
            review["status"] = match auth::read_token(server, token) {
                Some(user) => json!({
                    "authenticated": true,
                    "user": user.to_value(),
                    "audiences": [server.config().issuer],
                }),
                None => json!({ "user": {}, "error": "invalid bearer token" }),
            };
        }
        _ => {
            let spec = &review["spec"];
            if spec["resourceAttributes"].is_null() == spec["nonResourceAttributes"].is_null() {
                let why = "exactly one of nonResourceAttributes or resourceAttributes must be \
                           specified";
                let cause =
                    Cause::invalid("spec.resourceAttributes", &spec["resourceAttributes"], why);
                return Err(Status::invalid_kind(&resource.group, "", "", &[cause]));
            }
            let writer = writer::of(server, call, "CreateOptions")?;
            managed::update(resource, &writer, None, &mut review);
            review["status"] = json!({ "allowed": true });
        }
    }
    review["kind"] = resource.kind.clone().into();
    review["apiVersion"] = Value::String(resource.api_version());
    Ok(respond::value(201, &review))
}
